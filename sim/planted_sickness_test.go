//go:build mutation

package main

import "understudy/sim/mutant"

var sicknessBugs = []mutant.Bug{
	{
		Name:    "a sick controller keeps its role",
		Edits:   when(inHealth+"monitor.go", "m.sickController(&b) && !m.isSick()", "false"),
		Proves:  []string{"sick-broker-stays"},
		Because: "every change of an ISR crosses its link",
	},
	{
		Name:    "a follower that is only slow is spared",
		Edits:   when(inController+"sick.go", "!onlySlow", "true"),
		Proves:  []string{"slow-follower-expelled"},
		Because: "Kafka could elect it after the next failure",
	},
}

var falseAlarmBugs = []mutant.Bug{
	{
		Name:    "a broker is not compared with its peers",
		Edits:   when(inHealth+"sickness.go", "contrast*other.slowSeconds(similar) <= marks", "true"),
		Proves:  []string{"false-alarm"},
		Because: "in an overloaded cluster, the brokers would be sick in turns",
	},
}
