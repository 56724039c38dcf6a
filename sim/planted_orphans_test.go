//go:build mutation

package main

import "understudy/sim/mutant"

var orphanBugs = []mutant.Bug{
	{
		Name:    "every transaction that no coordinator claims is aborted",
		Edits:   when(inTxn+"leaders/orphans.go", "claim.Outcome == lifecycle.Committed", "false"),
		Proves:  []string{"orphan-outcome"},
		Because: "a lost marker hides committed records",
	},
}
