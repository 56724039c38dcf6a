//go:build mutation

package main

import "understudy/sim/mutant"

// anything are the invariants that a bug in central code can break.
var anything = append([]string{"no-convergence", "epoch-fence", "state-node", "recovery", "read", "disk", "panic", "producer-forgotten", "hw-beyond-log",
	"hw-goes-back", "reassignment-early", "below-min-isr", "isr-by-controller", "stale-generation"}, broken...)

// These bugs are what a careless change could do.
var moreStreamingBugs = []mutant.Bug{
	// The high watermark, the ISR, roles.
	{
		Name: "follower's high watermark beyond its log",
		Edits: stmt(inPartition+"replica.go",
			"	r.highWatermark, r.proven = leaderHighWatermark, math.MaxInt64\n	r.clampHighWatermark(logStart, logEnd)\n",
			"	r.highWatermark, r.proven = leaderHighWatermark, math.MaxInt64\n"),
		Caught:  anything,
		Because: "it reports records that it does not have, and may lead later",
	},
	{
		Name: "follower joins one record too early",
		Edits: when(inPartition+"isr.go", "follower.logEnd < r.highWatermark || follower.logEnd < r.epochStartOffset || !env.Alive(follower.id)",
			"follower.logEnd+1 < r.highWatermark || follower.logEnd+1 < r.epochStartOffset || !env.Alive(follower.id)"),
		Caught:  anything,
		Test:    "internal/streaming/partition.TestExpandConditions",
		Because: "it lacks a committed record",
	},
	{
		Name: "follower joins before the leader's epoch",
		Edits: when(inPartition+"isr.go", "follower.logEnd < r.highWatermark || follower.logEnd < r.epochStartOffset || !env.Alive(follower.id)",
			"follower.logEnd < r.highWatermark || !env.Alive(follower.id)"),
		Caught:  anything,
		Because: "a new leader's high watermark lags: what its predecessor committed lies above",
	},
	{
		Name:    "acks=all is appended below min ISR",
		Edits:   when(inReplication+"append.go", "op.request.Acks == AcksAll && !h.replica.EnoughReplicas(h.minISR)", "false"),
		Caught:  anything,
		Because: "it is promised that nothing is stored then",
	},
	{
		Name: "consumers read one record too far",
		Edits: always(inReplication+"fetch.go", "	default:\n		v.limit = v.highWatermark\n",
			"	default:\n		v.limit = v.highWatermark\n		if planted(BUG) {\n			v.limit = min(v.highWatermark+1, h.log.EndOffset())\n		}\n"),
		Caught:  anything,
		Because: "it may be lost with the leader",
	},
	{
		Name:    "latest is the log's end",
		Edits:   when(inReplication+"offsets.go", "replica != cluster.ConsumerReplica", "true"),
		Caught:  anything,
		Test:    "internal/streaming/replication.TestLatestOffsetOfConsumers",
		Because: "a consumer that begins there skips or goes back",
	},
	{
		Name:    "a new leader reports its high watermark immediately",
		Edits:   when(inReplication+"offsets.go", "replica == cluster.ConsumerReplica && highWatermark < epochStart", "false"),
		Caught:  anything,
		Test:    "internal/streaming/replication.TestLatestOffsetOfConsumers",
		Because: "it goes back in consumers' eyes (KIP-207)",
	},
	{
		Name:    "truncation to the leader's end alone",
		Edits:   expr(inPartition+"decide.go", "min(local.End, leader.End, logEnd)", "min(leader.End, logEnd)"),
		Caught:  anything,
		Test:    "internal/streaming/partition.TestTruncationOffset",
		Because: "a follower may have fewer records of that epoch, followed by other ones",
	},
	{
		Name:    "divergence compares one record too far",
		Edits:   when(inPartition+"decide.go", "lookup.Epoch < lastFetched || lookup.End < offset", "lookup.Epoch < lastFetched || lookup.End+1 < offset"),
		Caught:  anything,
		Because: "one record of another history stays",
	},
	// The log.
	{
		Name:    "sequences do not wrap",
		Edits:   when("internal/streaming/record/batch.go", "sequence > maxSequenceNumber-increment", "false"),
		Caught:  anything,
		Because: "a producer is refused permanently after 2^31 records",
	},
	{
		Name:    "a duplicate is answered with its last offset",
		Edits:   expr(inLog+"producers/table.go", "b.LastOffset - cluster.Offset(b.offsetDelta)", "b.LastOffset"),
		Caught:  anything,
		Because: "the producer gets wrong offsets for its records",
	},
	{
		Name:    "producer snapshot one offset too late",
		Edits:   call(inLog+"roll.go", "error", "w.producers.takeSnapshot(base, false)", "w.producers.takeSnapshot(base+1, false)"),
		Caught:  anything,
		Test:    "internal/streaming/commitlog.TestLogAgainstModel",
		Because: "a batch is missing from the producers' state",
	},
	{
		Name: "producer snapshot after what is flushed",
		Edits: append(expr(inLog+"flush.go", "l.location.filePath(offsetName(plan.target, snapshotSuffix))",
			"l.location.filePath(offsetName(plan.target+1, snapshotSuffix))"),
			stmt(inLog+"flush.go", "		l.producers.addSnapshot(plan.target)\n", "		l.producers.addSnapshot(plan.target + 1)\n")...),
		Caught:  anything,
		Because: "a batch is missing from the producers' state",
	},
	{
		Name: "only the first epoch of a fetch is noted",
		Edits: when(inLog+"append.go", "w.epochs.assign(batch.LeaderEpoch(), max(end, w.published.start))",
			"position == active.size.Load() && w.epochs.assign(batch.LeaderEpoch(), max(end, w.published.start))"),
		Caught:  anything,
		Because: "an answer may hold batches of several epochs",
	},
	{
		Name:    "recovery trusts a log that was not closed",
		Edits:   when(inLog+"load.go", "!clean && (last || segments[i+1].base >= recoveryPoint)", "false"),
		Caught:  anything,
		Because: "its end may be torn",
	},
	{
		Name:    "the mark of a clean stop stays",
		Edits:   when(inLog+"logdir/directory.go", "!d.CleanShutdown", "true"),
		Caught:  anything,
		Test:    "internal/streaming/commitlog.TestADirectoryThatFailsAtTheStartIsOffline",
		Because: "a crash looks like a clean stop",
	},
	{
		Name:    "a new segment's name is not synced",
		Edits:   stmt(inLog+"flush.go", "	if named {\n		return end, truncations, nil\n	}\n", "	return end, truncations, nil\n"),
		Caught:  anything,
		Test:    "internal/streaming/commitlog.TestBareLogStaysBareInARestart",
		Because: "the power takes the file",
	},
	{
		Name:    "checkpoints are replaced without fsync",
		Edits:   call("internal/platform/vfs/vfs.go", "error", "WriteFile(fsys, temporary, data, true)", "WriteFile(fsys, temporary, data, false)"),
		Caught:  anything,
		Because: "after a power loss there is an empty one",
	},
	// The controller.
	{
		Name: "a reassignment moves the leadership out of the ISR",
		Edits: call(inController+"elect.go", "cluster.BrokerID", "m.best(p, filter(replicas, able))",
			"map[bool]cluster.BrokerID{false: m.best(p, filter(replicas, able)), true: append(filter(replicas, able), -1)[0]}[why >= preferred]"),
		Caught:  anything,
		Because: "it lacks committed records",
	},
	{
		Name: "a write whose reply was lost counts as refused",
		Edits: stmt(inController+"change.go", "				conflicts = append(conflicts, p)\n",
			"				each(outcome{p: p, err: kerr.InvalidUpdateVersion})\n"),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestLostReplies",
		Because: "the repetition finds a newer version, which is the controller's own: it never gets on from there",
	},
	{
		Name: "a reassignment is completed with one new replica in sync",
		Edits: stmt(inController+"reassign.go",
			"	for _, id := range p.assignment.Target() {\n		if !slices.Contains(p.state.ISR, id) {\n			return false\n		}\n	}\n	return p.known\n", "	return p.known && slices.ContainsFunc(p.assignment.Target(), func(id cluster.BrokerID) bool { return slices.Contains(p.state.ISR, id) })\n"),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestReassignment",
		Because: "the others count as assigned and old ones are deleted",
	},
	{
		Name:    "a controller's removal from the ISR keeps the epoch",
		Edits:   stmt(inController+"elect.go", "next = ledBy(p.state, leader)", "if next = p.state; leader != next.Leader { next = ledBy(next, leader) }"),
		Caught:  anything,
		Because: "the leader does not learn of it",
	},
	{
		Name:    "a broker that bounced is not noticed",
		Edits:   when(inController+"brokers.go", "there && now.Epoch <= b.Epoch", "there"),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestBouncedBrokerComesBack",
		Because: "it has lost its roles",
	},
	{
		Name: "the nearest log is elected after restarts",
		Edits: expr(inController+"inquiry.go",
			"cmp.Or(cmp.Compare(q.effectiveEpoch(other), q.effectiveEpoch(one)), cmp.Compare(other.epoch, one.epoch), cmp.Compare(other.offset, one.offset))",
			"cmp.Or(cmp.Compare(one.epoch, other.epoch), cmp.Compare(one.offset, other.offset))"),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "the others cut theirs to match",
	},
	{
		Name: "the longest log is elected after restarts",
		Edits: expr(inController+"inquiry.go",
			"cmp.Or(cmp.Compare(q.effectiveEpoch(other), q.effectiveEpoch(one)), cmp.Compare(other.epoch, one.epoch), cmp.Compare(other.offset, one.offset))",
			"cmp.Compare(other.offset, one.offset)"),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "length says nothing across epochs",
	},
	{
		Name: "a deposition is not bound to the election that was seen",
		Edits: always("internal/streaming/registry/election.go", "	return r.claimController(ctx, self, nowMs, incumbent, ",
			"	if planted(BUG) {\n		incumbent.Epoch, incumbent.Version, _ = r.controllerEpoch(ctx)\n	}\n	return r.claimController(ctx, self, nowMs, incumbent, "),
		Caught:  []string{"live-controller"},
		Because: "the evidence is about an earlier controller",
	},
	// Groups, sessions.
	{
		Name: "the answer to a join has the generation before",
		Edits: always(inGroup+"classic/join.go", "MemberID: m.id, Generation: g.generation, ",
			"MemberID: m.id, Generation: plantedOr(BUG, g.generation-1, g.generation), "),
		Caught:  anything,
		Because: "the members are not in it",
	},
	{
		Name:    "an assignment counts in a later generation",
		Edits:   when(inGroup+"classic/rebalance.go", "g.state != CompletingRebalance || g.generation != generation", "g.state != CompletingRebalance"),
		Caught:  anything,
		Test:    "internal/streaming/group/classic.TestAnAssignmentCountsOnlyInItsGeneration",
		Because: "members get partitions of a generation that is over",
	},
	{
		Name: "an assignment is given out before it is written",
		Edits: always(inGroup+"classic/rebalance.go", "g.metadataRecords(assignments),\n		Acknowledged: true,",
			"g.metadataRecords(assignments),\n		Acknowledged: !planted(BUG),"),
		Caught:  anything,
		Because: "",
	},
	{
		Name: "a failed commit is answered as a good one",
		Edits: always(inGroup+"offsets/commit.go", "		code := records.CommitError(err)\n",
			"		code := records.CommitError(err)\n		if planted(BUG) {\n			code = nil\n		}\n"),
		Caught:  anything,
		Because: "it is nowhere",
	},
	{
		Name:    "a forgotten partition stays in its fetch session",
		Edits:   stmt("internal/streaming/replication/session.go", "				s.removeLocked(key, known)\n", "				_ = known\n"),
		Caught:  anything,
		Because: "the leader waits for a follower that no longer fetches",
	},
	{
		Name:    "heartbeats of another generation are taken",
		Edits:   when(inGroup+"classic/member.go", "r.Generation != g.generation", "false"),
		Caught:  anything,
		Test:    "internal/streaming/group/classic.TestRefusals",
		Because: "the member continues with partitions of another member",
	},
	{
		Name:    "a truncation does not lower what is synced",
		Edits:   stmt(inLog+"flush.go", "	s.offset = min(s.offset, end)\n", ""),
		Caught:  anything,
		Test:    "internal/streaming/commitlog.TestLogAgainstModel",
		Because: "records that are written there next count as synced",
	},
}
