//go:build mutation

package main

import "understudy/sim/mutant"

// These bugs show themselves when a log moves to another directory, or a disk fills.
var diskBugs = []mutant.Bug{
	{
		Name:    "a move switches to a copy that is not synced",
		Edits:   stmt(inLog+"future.go", "return f.failed(target.Sync())", "return nil"),
		Test:    "internal/streaming/commitlog.TestMoveSurvivesACrashAtEveryStep",
		Because: "a power loss takes records that were flushed in the old directory",
	},
	{
		Name:    "a move switches to a copy of truncated records",
		Edits:   when(inLog+"future.go", "c.edits == s.edits.Load()", "true"),
		Test:    "internal/streaming/commitlog.TestMoveSurvivesACrashAtEveryStep",
		Because: "the replica gets records back that its leader does not have",
	},
	{
		Name:    "a move leaves two logs after a crash",
		Edits:   when(inLog+"duplicates.go", "!m.isLeftOver(d, tp, mark)", "true"),
		Caught:  []string{"recovery"},
		Test:    "internal/streaming/commitlog.TestMoveSurvivesACrashAtEveryStep",
		Because: "a broker that was killed during the switch does not start",
	},
	{
		Name:    "a start removes a moved log's twin before the new name is synced",
		Edits:   call(inLog+"duplicates.go", "error", "d.FS.SyncDir(d.Path)", "nil"),
		Caught:  []string{"committed-lost"},
		Test:    "internal/streaming/commitlog.TestMoveSurvivesACrashAtEveryStep",
		Because: "a power loss leaves the replica without a log",
	},
	{
		Name:    "a refusal counts although an earlier request had no answer",
		Edits:   when(inPartition+"isr.go", "r.isr.pending == expand && r.isr.inDoubt", "false"),
		Caught:  []string{"hw-beyond-isr"},
		Test:    "internal/streaming/replication.TestUnansweredExpansionIsFenced",
		Because: "the earlier request adds a replica to the ISR that the high watermark has left behind",
	},
	{
		Name:    "the reserve is open to followers",
		Edits:   when(inLog+"logdir/space.go", "left >= reserve/2", "left >= 0"),
		Test:    "internal/streaming/commitlog.TestWritersStopOneAfterTheOther",
		Because: "no room is left for commits and the markers of transactions",
	},
	{
		Name:    "the reserve never counts as free again",
		Edits:   when(inLog+"logdir/space.go", "usable < max(reserve, 1)", "s.full.Load() || usable < max(reserve, 1)"),
		Caught:  []string{"no-convergence", "transaction-hangs"},
		Because: "a broker refuses producers until it is restarted",
	},
}
