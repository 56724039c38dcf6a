//go:build mutation

package main

import "understudy/sim/mutant"

// These bugs show themselves after restarts of everything, after restored backups, and when a question
// about a transaction fails.
var accidentBugs = []mutant.Bug{
	{
		Name:    "a new coordinator keeps the offsets of deleted topics",
		Edits:   when(inGroup+"requests.go", "!outlives(&offset, tp, topics)", "true"),
		Caught:  []string{"offset-outlives-topic"},
		Because: "the first records of the next topic of that name are skipped",
	},
	{
		Name:    "a batch overtakes one whose transaction could not be verified",
		Edits:   when(inLog+"producers.go", "t.overtakes(batch)", "false"),
		Caught:  []string{"order"},
		Because: "the earlier one is refused for ever",
	},
	{
		Name:    "nobody notices that the ensemble has forgotten something",
		Edits:   always(inBroker+"disk_and_ensemble.go", "	if older {\n", "	if older && !planted(BUG) {\n"),
		Caught:  anything,
		Because: "replicas that were behind may lead, and logs that differ look the same",
	},
	{
		Name:    "a stop is recorded before the election that it waits for",
		Edits:   when(inBroker+"stamp.go", "len(s.unsettled) > 0", "false"),
		Caught:  []string{"suspect-forgotten"},
		Because: "the broker is no longer suspect, and its short log may lead",
	},
	{
		Name:    "partitions that are not known yet need no marker",
		Edits:   when(inBroker+"transactions.go", "!image.Deleted(tp)", "false"),
		Because: "the next transaction decides about the records of this one; one in thousands of runs shows it",
	},
}
