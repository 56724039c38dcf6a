//go:build mutation

package main

import "understudy/sim/mutant"

var tieringBugs = []mutant.Bug{
	{
		Name:    "a copy is finished although the store has refused it",
		Edits:   when(inTiering+"copy.go", "err != nil || sealed.Changed()", "sealed.Changed()"),
		Caught:  []string{"local-delete-early"},
		Because: "local segments go while the store lacks their records",
	},
	{
		Name:    "full followers stop the list of copies",
		Edits:   when(inReplication+"fulldisk.go", "cluster.RulesOf(h.tp.Topic).UsesReserve", "false"),
		Caught:  []string{"tier-backlog"},
		Because: "after a long outage of the store, the disks stay full",
	},
	{
		Name:    "the list of copies is not synced",
		Edits:   when(inReplication+"durable.go", "cluster.RulesOf(h.tp.Topic).Fsync", "false"),
		Caught:  []string{"local-delete-early"},
		Because: "after a power loss, no broker finds the copies of deleted segments",
	},
	{
		Name:    "a start takes the local start for the log start",
		Edits:   stmt(inLog+"load.go", "l.findLogStart()", ""),
		Caught:  []string{"retention-early"},
		Because: "the broker deletes all remote records when it leads",
	},
	{
		Name:    "copied segments count twice towards retention",
		Edits:   expr(inTiering+"catalog/retention.go", "r.LocalBytesFrom(uncopied)", "r.LocalBytesFrom(0)"),
		Caught:  []string{"retention-early"},
		Because: "the log keeps less than retention.bytes",
	},
	{
		Name:    "a copy counts whatever its lineage",
		Edits:   expr(inTiering+"catalog/lineage.go", "l.shared(s)", "s.Next()"),
		Test:    "internal/streaming/tiering/catalog.TestCopiesOfLostRecords",
		Because: "after an unclean election, lost records replace those of the new leader",
	},
	{
		Name:    "a fetch with remote records holds back the local ones",
		Edits:   expr(inReplication+"fetch.go", "max(request.MinBytes, 1)", "1 << 20"),
		Caught:  []string{"waits-for-store"},
		Because: "a slow store delays the consumers of other partitions",
	},
	{
		Name:    "copying ends with its first failure",
		Edits:   when(inTiering+"copy.go", "!p.log.Config().Tiered", "!p.log.Config().Tiered || len(p.failedCopies) > 0"),
		Caught:  []string{"tier-backlog"},
		Because: "the disks fill after an outage of the store",
	},
}
