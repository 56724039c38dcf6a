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
		Name:    "work explains no delay",
		Edits:   when(inHealth+"sickness.go", "traffic >= busyRate", "false"),
		Proves:  []string{"false-alarm"},
		Because: "a hot partition would move from broker to broker",
	},
}
