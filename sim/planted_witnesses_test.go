//go:build mutation

package main

import "understudy/sim/mutant"

var machineBugs = []mutant.Bug{
	{
		Name:    "a witness reports without a proof",
		Edits:   when(inHealth+"reports.go", "m.mayReport(now, p.Epoch)", "true"),
		Proves:  []string{"futile-failover"},
		Because: "a broker that was only paused cannot return",
	},
}

var guaranteeBugs = []mutant.Bug{
	{
		Name:    "a broker has no standing",
		Edits:   stmt(inHealth+"standing.go", "m.out.Status = status", "m.out.Status.Lease = status.Lease"),
		Proves:  []string{"acks-1-lost"},
		Because: "it acknowledges for as long as it is cut off",
	},
	{
		Name:    "a leader that is ahead still waits for its followers",
		Edits:   when(inReplication+"admit.go", "r.Ahead()", "false"),
		Proves:  []string{"acks-1-paced"},
		Because: "producers with acks=1 get no further than the saturated link",
	},
	{
		Name:    "witnesses are four times slower",
		Edits:   stmt(inHealth+"detector.go", "d.waited += interval", "d.waited += interval / 4"),
		Proves:  []string{"writes-pause"},
		Because: "a dead machine stops writes for more than a second",
	},
}
