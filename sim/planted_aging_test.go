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
	{
		Name:    "the simulator does not run the check for Kafka 4",
		Edits:   stmt(inBroker+"upgrade/offsets.go", "runner.Go(k.check.run)", "runner.Loop(k.check.run)"),
		Proves:  []string{"out-of-sight"},
		Because: "no census measures what it keeps",
	},
}

// leakBugs show that the census also finds entries without a name, files and znodes.
var leakBugs = []mutant.Bug{
	{
		Name:    "a group without a record is never forgotten",
		Edits:   when(inGroup+"kafka4/simple.go", "len(s.groups[group]) == 0", "false"),
		Proves:  []string{"left-behind"},
		Because: "each replica of __consumer_offsets remembers the names of expired groups",
	},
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
