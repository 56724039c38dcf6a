//go:build mutation

package main

import "understudy/sim/mutant"

var agingBugs = []mutant.Bug{
	{
		Name:    "retention believes every clock",
		Edits:   expr(inLog+"manager.go", "max(earliest.UnixMilli(), unknownMs)", "max(earliest.UnixMilli(), now.UnixMilli())"),
		Proves:  []string{"expired-early"},
		Because: "one machine that is weeks ahead empties all replicas",
	},
	{
		Name:    "a deleted topic keeps its entry among the hosted ones",
		Edits:   when(inReplication+"hosted.go", "len(p.byTopic[h.tp.Topic]) == 0", "false"),
		Proves:  []string{"left-behind"},
		Because: "a table grows with each topic",
	},
}

// leakBugs show that the census also finds entries without a name, files and znodes.
var leakBugs = []mutant.Bug{
	{
		Name:    "producers never expire",
		Edits:   when(inLog+"background.go", `due("producers", periods.ProducerExpirationCheck)`, "false"),
		Proves:  []string{"left-behind"},
		Because: "each log remembers all its producers",
	},
	{
		Name:    "deleted files stay",
		Edits:   expr(inLog+"background.go", "k.m.nowMs()", "int64(0)"),
		Proves:  []string{"left-behind"},
		Because: "retention frees no space",
	},
	{
		Name:    "a standby keeps its notes of deleted topics",
		Edits:   when("internal/streaming/standby/topics.go", "image.Current() && image.Topic(name) == nil && view.Topics[name] == nil", "false"),
		Proves:  []string{"left-behind"},
		Because: "the ensemble gets a znode for each topic that has ever existed",
	},
}
