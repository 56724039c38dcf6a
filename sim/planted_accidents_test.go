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
		Test:    "internal/streaming/group.TestOffsetsBelongToATopicID",
		Because: "the first records of the next topic of that name are skipped",
	},
	{
		Name:    "a batch overtakes one whose transaction could not be verified",
		Edits:   when(inReplication+"order.go", "!log.Producers().Knows(part.Sequenced.ProducerID())", "false"),
		Caught:  []string{"order"},
		Test:    "internal/streaming/replication.TestRefusedBatchIsNotOvertaken",
		Because: "the earlier one is refused for ever",
	},
	{
		Name:    "nobody notices that the ensemble has forgotten something",
		Edits:   always(inBroker+"registration/disk_and_ensemble.go", "	if older {\n", "	if older && !planted(BUG) {\n"),
		Test:    "internal/streaming/broker.TestLostEnsemble",
		Because: "topics begin without their old records, and a single replica uses its epochs again",
	},
	{
		Name:    "a restarted member of the ISR is trusted",
		Edits:   when(inController+"eligible.go", "b.FirstEpoch == 0 || state.Predates(b.FirstEpoch)", "false"),
		Caught:  broken,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "its log may be short, or the ISR that of a backup",
	},
	{
		Name: "a state without a leader vouches for newer processes",
		Edits: always(inController+"eligible.go", "return next.Leader < 0 || continues",
			"return next.Leader < 0 && !planted(BUG) || continues"),
		Test:    "internal/streaming/controller.TestNewSessionIsNoRestart",
		Because: "a restarted broker passes for the old process after its second session",
	},
	{
		Name:    "a leader commits while a replica outside the ISR is eligible",
		Edits:   when(inPartition+"replica.go", "r.eligible.Any()", "false"),
		Test:    "internal/streaming/partition.TestNothingIsCommittedWhileAReplicaIsEligible",
		Because: "after a change of min.insync.replicas, that replica is elected without the records",
	},
	{
		Name:    "an eligible replica need not show its records",
		Edits:   when(inController+"outside_isr.go", "q.ends[id].offset >= list.MinEnd", "true"),
		Test:    "internal/streaming/controller.TestEligibleReplicaLeads",
		Because: "it may have lost power, and Kafka would wait for the leader",
	},
	{
		Name:    "missing replicas are not waited for",
		Edits:   when(inController+"inquiry.go", "absent && q.now.Sub(p.inquiry.since) < wait", "false"),
		Caught:  broken,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "one of them may have the furthest log",
	},
	{
		Name:    "committed records are truncated without a copy",
		Edits:   when(inLog+"truncatedcopies.go", "t.From < committed", "false"),
		Test:    "internal/streaming/broker.TestCommittedRecordsAreKeptAside",
		Because: "nobody can get them back, or learns of the loss",
	},
	{
		Name:    "a log forgets the epochs of deleted records",
		Edits:   stmt(inLog+"epochs.go", "c.history.extend(c.entries, start)", "_ = start"),
		Test:    "internal/streaming/replication.TestLateReplicaBelowTheLeadersStart",
		Because: "a late replica deletes the only copy of committed records, as if they had expired",
	},
	{
		Name: "an entry of the ensemble lacks its last byte",
		Edits: always(inZnode+"batch.go", "		before = b.Requests[i].Auth\n	}\n	return dst\n",
			"		before = b.Requests[i].Auth\n	}\n	return plantedOr(BUG, dst[:len(dst)-1], dst)\n"),
		Caught:  []string{"entry-codec"},
		Because: "no member can apply it",
	},
	{
		Name:    "a new partition's folder is not made",
		Edits:   call(inLog+"manager.go", "error", "m.config.FS.MkdirAll(l.location.path())", "nil"),
		Caught:  []string{"disk"},
		Because: "a good disk is given up",
	},
	{
		Name:    "an empty copy of an empty log doubts itself for ever",
		Edits:   when(inReplication+"follower.go", "next.Offset == 0 && part.HighWatermark == 0", "false"),
		Test:    "internal/streaming/broker.TestEmptyCopyOfAnEmptyLogLacksNothing",
		Because: "an empty partition waits for an operator after the next restart",
	},
	{
		Name:    "partitions that are not known yet need no marker",
		Edits:   when("internal/streaming/txn/leaders/markers.go", "!image.Deleted(tp)", "false"),
		Test:    "internal/streaming/txn/leaders.TestMarkersAreOwedToUnknownPartitions",
		Because: "the next transaction decides about the records of this one; one in thousands of runs shows it",
	},
}
