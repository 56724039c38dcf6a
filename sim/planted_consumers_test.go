//go:build mutation

package main

import "understudy/sim/mutant"

const inCompaction = "internal/streaming/compaction/"

// consumerBugs are in groups of the consumer protocol.
var consumerBugs = []mutant.Bug{
	{
		Name:    "a partition is assigned before its owner has given it up",
		Edits:   when(inGroup+"consumer/target.go", "g.owners[one] == m || g.owners[one] == nil && !g.journal.releasing(one)", "true"),
		Caught:  []string{"double-owner"},
		Test:    "internal/streaming/group/consumer.TestPartitionsMoveWhenTheirOwnerHasGivenThemUp",
		Because: "two consumers process the same records",
	},
	{
		Name:    "a consumer's assignment is answered before it is written",
		Edits:   stmt(inGroup+"consumer/journal.go", "		j.waiting = append(j.waiting, answer{to, body, refuse})\n", "		out.Reply(to, body)\n"),
		Test:    "internal/streaming/group.TestEmptyGroupsChangeTheirProtocol",
		Caught:  []string{"double-owner", "member-expelled", "stale-commit"},
		Because: "the next coordinator does not know the member",
	},
	{
		Name:    "a commit of an earlier member epoch is taken",
		Edits:   when(inGroup+"consumer/offsets.go", "r.Generation == m.epoch", "true"),
		Test:    "internal/streaming/group/consumer.TestCommitsNeedTheMembersEpoch",
		Because: "the offset of the partition's next owner goes back; it takes a commit that is late by a rebalance",
	},
	{
		Name:    "a restored group forgets what its members must give up",
		Edits:   expr(inGroup+"consumer/image.go", "fromTopics(i.current.Revoking)", "partitions(nil)"),
		Caught:  []string{"double-owner", "stale-commit"},
		Test:    "internal/streaming/group/consumer.TestRandomGroups",
		Because: "another member gets a partition that is still in use",
	},
}

// compactionBugs are in the compaction of a topic with transactions.
var compactionBugs = []mutant.Bug{
	{
		Name:    "the newest record of a key is removed",
		Edits:   when(inCompaction+"filter.go", "r.Offset >= newest", "r.Offset > newest"),
		Caught:  ofCompaction,
		Because: "the key's row is lost",
	},
	{
		Name:    "tombstones are removed by the first cleaning",
		Edits:   when(inCompaction+"filter.go", "met && horizonMs <= f.NowMs", "true"),
		Caught:  ofCompaction,
		Test:    "internal/streaming/compaction.TestTombstoneRemainsUntilItsHorizon",
		Because: "readers that have seen the row do not learn that it was deleted",
	},
	{
		Name:    "an aborted record replaces a committed one",
		Edits:   call(inCompaction+"reading.go", "bool", "r.transactions.data(batch)", "false"),
		Caught:  ofCompaction,
		Test:    "internal/streaming/compaction.TestCleaningKeepsTheTable",
		Because: "the key's row is lost",
	},
	{
		Name: "cleaning forgets which transactions were aborted",
		Edits: append(call(inCompaction+"filter.go", "bool", "f.transactions.data(batch)", "false"),
			stmt(inLog+"replacement.go", "			r.kept = append(r.kept, entry)\n", "")...),
		Caught:  ofCompaction,
		Test:    "internal/streaming/compaction.TestCleaningKeepsTheTable",
		Because: "readers of committed records see the records of aborted transactions",
	},
	{
		Name:    "a paused coordinator answers with old offsets",
		Edits:   call("internal/streaming/statemachine/host/host.go", "bool", "!h.config.Log.MayLead(s.tp)", "false"),
		Caught:  []string{"transaction-offset"},
		Test:    "internal/streaming/group.TestAPausedCoordinatorAnswersNothing",
		Because: "another one may have newer ones",
	},
}

// ofCompaction are the invariants of logs and their readers.
var ofCompaction = []string{"read-committed", "read", "committed-lost", "log-matching", "reader-goes-on", "last-stable-offset", "producer-state"}
