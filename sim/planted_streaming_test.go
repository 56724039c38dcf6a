//go:build mutation

package main

import "understudy/sim/mutant"

// broken are the invariants that a lost, duplicated or misplaced record can break. Which one it is
// depends on the check that sees it first.
var broken = []string{"ack-order", "committed-lost", "hw-beyond-isr", "log-matching",
	"order", "duplicate", "hw-beyond-commit", "ack-uncommitted", "commit-lost",
	"commit-unreplicated", "reader-goes-on", "epoch-cache", "producer-state", "latest-goes-back", "generation-goes-back", "poll-skip",
	"transaction-torn", "transaction-early", "transaction-hangs", "transaction-offset", "last-stable-offset", "read-committed"}

// streamingBugs are ordered by the part of the product that they are in.
var streamingBugs = []mutant.Bug{
	// The high watermark and the in-sync set.
	{
		Name:    "high watermark one too high",
		Edits:   stmt(inPartition+"replica.go", "	r.highWatermark = candidate\n", "	r.highWatermark = min(candidate+1, r.logEnd)\n"),
		Caught:  broken,
		Because: "a record counts as committed that a member of the ISR does not have",
	},
	{
		Name:    "high watermark of the leader alone",
		Edits:   when(inPartition+"replica.go", "slices.Contains(maximal, follower.id) || joining()", "false"),
		Caught:  broken,
		Because: "acknowledged before it is replicated",
	},
	{
		Name: "high watermark ignores members that seem dead",
		Edits: when(inPartition+"replica.go", "slices.Contains(maximal, follower.id) || joining()",
			"slices.Contains(maximal, follower.id) && env.Alive(follower.id) || joining()"),
		Caught:  broken,
		Test:    "internal/streaming/partition.TestHighWatermarkWaitsForMembersThatSeemDead",
		Because: "a member of the ISR may be elected, alive or not as this broker sees it",
	},
	{
		Name:    "high watermark moves back",
		Edits:   when(inPartition+"replica.go", "candidate <= r.highWatermark", "candidate == r.highWatermark"),
		Caught:  []string{"hw-goes-back", "latest-goes-back", "panic"},
		Because: "records that were readable no longer are",
	},
	{
		Name:    "high watermark moves below min ISR",
		Edits:   when(inPartition+"replica.go", "r.role != Leader || len(r.isr.committed) < r.effectiveMinISR(env.MinISR)", "r.role != Leader"),
		Caught:  []string{"below-min-isr"},
		Because: "min.insync.replicas is the number of replicas that must have an acknowledged record",
	},
	{
		Name:    "high watermark ignores a follower that is about to join",
		Edits:   when(inPartition+"isr.go", "s.pending == expand", "false"),
		Caught:  broken,
		Test:    "internal/streaming/partition.TestHighWatermarkWaitsForMembersThatSeemDead",
		Because: "the controller may count on the new member before the leader knows",
	},
	{
		Name:    "a shrink counts before the controller has it",
		Edits:   when(inPartition+"isr.go", "s.pending == expand", "s.pending != noChange"),
		Caught:  broken,
		Because: "the controller may still elect the broker that was to leave",
	},
	{
		Name: "follower joins below the start of the epoch",
		Edits: when(inPartition+"isr.go",
			"follower.logEnd < r.highWatermark || follower.logEnd < r.epochStartOffset || !env.Alive(follower.id)", "!env.Alive(follower.id)"),
		Caught:  broken,
		Because: "it lacks committed records",
	},
	{
		Name: "a change that was refused counts",
		Edits: stmt(inPartition+"isr.go", "		r.isr.revert()\n		return r.advanceHighWatermark(env), nil\n",
			"		r.isr.commit(r.isr.proposed)\n		return r.advanceHighWatermark(env), nil\n"),
		Caught:  append([]string{"isr-by-controller"}, broken...),
		Because: "only the controller changes the ISR",
	},
	{
		Name:    "acknowledgement across leaderships",
		Edits:   when(inPartition+"acks.go", "r.role != Leader || head.epoch < r.ledSince", "r.role != Leader && head.epoch < r.ledSince"),
		Caught:  broken,
		Test:    "internal/streaming/partition.TestWaitingAppendsDoNotSurviveAFollowersTerm",
		Because: "another record may have the offset by then",
	},
	{
		Name:    "acknowledgement one too early",
		Edits:   when(inPartition+"acks.go", "r.highWatermark < head.required", "r.highWatermark+1 < head.required"),
		Caught:  broken,
		Because: "the last record is not committed",
	},
	{
		Name:    "no divergence check",
		Edits:   when(inPartition+"decide.go", "lookup.Epoch < lastFetched || lookup.End < offset", "false"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Because: "a follower continues after records that its leader never had",
	},
	{
		Name:    "divergence by epoch alone",
		Edits:   when(inPartition+"decide.go", "lookup.Epoch < lastFetched || lookup.End < offset", "lookup.Epoch < lastFetched"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Because: "a follower may have more of an epoch than its leader",
	},
	{
		Name: "fenced leader epochs are served",
		Edits: when(inPartition+"decide.go", "requested == cluster.NoLeaderEpoch || requested == current",
			"requested == cluster.NoLeaderEpoch || requested <= current"),
		Caught:  append([]string{"epoch-fence"}, broken...),
		Because: "who asks for an old leader must not be answered by a new one",
	},
	{
		Name: "epochs to come are served",
		Edits: when(inPartition+"decide.go", "requested == cluster.NoLeaderEpoch || requested == current",
			"requested == cluster.NoLeaderEpoch || requested >= current"),
		Caught:  append([]string{"epoch-fence"}, broken...),
		Because: "a leader has not heard that it is replaced",
	},
	// Roles, fetching, the right to lead, fsync.
	{
		Name:    "truncation by high watermark instead of epoch",
		Edits:   when(inReplication+"roles.go", "h.log.EndsWithoutEpoch()", "true"),
		Caught:  broken,
		Because: "a follower's high watermark lags, so it truncates committed records (KIP-101)",
	},
	{
		Name:    "truncation one too short",
		Edits:   expr(inReplication+"follower.go", "cluster.Offset(part.DivergingEpoch.EndOffset)", "cluster.Offset(part.DivergingEpoch.EndOffset) + 1"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Because: "one record of another history stays",
	},
	{
		Name:    "stale leader continues to acknowledge",
		Edits:   when(inReplication+"right.go", "r.losses.Load() > h.confirmedLoss.Load()", "false"),
		Caught:  []string{"ack-without-right"},
		Test:    "internal/streaming/replication.TestLostSessionSuspendsLeadership",
		Because: "a broker without a session may have been replaced",
	},
	{
		Name:    "paused leader continues to acknowledge",
		Edits:   when(inReplication+"right.go", "r.pauses.Load() > r.pausesOver.Load()", "false"),
		Caught:  []string{"ack-without-right"},
		Because: "another broker may have been elected during the pause",
	},
	{
		Name:    "an old LeaderAndIsr gives the right back",
		Edits:   when(inReplication+"right.go", "brokerEpoch > r.brokerEpoch", "true"),
		Test:    "internal/streaming/replication.TestLostSessionSuspendsLeadership",
		Because: "a broker leads between the loss of its session and its next registration",
	},
	{
		Name:    "requests to an earlier incarnation are taken",
		Edits:   when(inReplication+"control.go", "brokerEpoch != cluster.UnknownBrokerEpoch && brokerEpoch < own", "false"),
		Test:    "internal/streaming/replication.TestControlValidation",
		Because: "a second line of defence since brokers keep a controller's connections in order",
	},
	{
		Name: "late fetch answer of an earlier epoch is appended",
		Edits: when(inReplication+"follower.go",
			"f.replica.Role() != partition.Follower || f.replica.LeaderEpoch() != f.epoch || f.moved", "f.replica.Role() != partition.Follower"),
		Test:    "internal/streaming/replication.TestLateFetchResponseChangesNoLog",
		Because: "a second line of defence: the fetcher drops the partition with the role",
	},
	{
		Name:    "no epoch noted by a new leader",
		Edits:   call(inReplication+"roles.go", "error", "h.log.AssignEpoch(epoch, end)", "nil"),
		Caught:  []string{"epoch-cache"},
		Because: "without the start of an epoch that has no record, a later leader cannot find where logs diverge",
	},
	{
		Name:    "follower fetches before its fsync",
		Edits:   when("internal/streaming/fetcher/disk.go", "state.replica.Durable()", "false"),
		Caught:  broken,
		Test:    "internal/streaming/replication.TestDurableAcknowledgements",
		Because: "its fetch says that it has what goes with the power",
	},
	{
		Name:    "acknowledgement before the fsync",
		Edits:   expr(inPartition+"replica.go", "min(candidate, r.synced)", "candidate"),
		Caught:  broken,
		Test:    "internal/streaming/replication.TestDurableAcknowledgements",
		Because: "with flush.messages=1 nothing that was acknowledged goes with the power",
	},
	// The log.
	{
		Name:    "lost producer snapshot",
		Edits:   stmt(inLog+"producerstate.go", "				from = max(from, newest)\n", "				from = max(from, newest)\n				ps.table.Clear()\n"),
		Caught:  append([]string{"producer-forgotten"}, broken...),
		Because: "a retry is not recognised after a restart",
	},
	{
		Name:    "transaction indexes are believed",
		Edits:   when(inLog+"txnaudit.go", "err == nil && len(wrong) > 0", "err == nil && len(wrong) < 0"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Test:    "internal/streaming/commitlog.TestBatchesOutvoteTheTransactionIndex",
		Because: "after a wrong byte or a deleted file, consumers get aborted records, miss committed ones, or get errors for ever",
	},
	{
		Name: "only a producer's last batch is known",
		Edits: when(inLog+"producers/table.go", "earlier.lastSequence == batch.LastSequence() && earlier.firstSequence() == batch.BaseSequence()",
			"earlier.lastSequence == known.lastSequence() && earlier.lastSequence == batch.LastSequence() && earlier.firstSequence() == batch.BaseSequence()"),
		Caught:  append([]string{"producer-forgotten"}, broken...),
		Test:    "internal/streaming/commitlog.TestIdempotence",
		Because: "a producer has five batches in flight",
	},
	{
		Name: "sequences are not checked",
		Edits: when(inLog+"producers/table.go",
			"last == record.NoSequence && first == 0 || last != record.NoSequence && first == record.AddSequence(last, 1)", "true"),
		Caught:  broken,
		Because: "a late batch is stored before an earlier one",
	},
	{
		Name:    "epochs survive a truncation",
		Edits:   when(inLog+"epochs.go", "keep > 0 && c.entries[keep-1].start >= end", "false"),
		Caught:  append([]string{"no-convergence", "panic", "read"}, broken...),
		Because: "what an old epoch's end was is told of other records",
	},
	{
		Name:    "epochs are cut one too early",
		Edits:   when(inLog+"epochs.go", "keep > 0 && c.entries[keep-1].start >= end", "keep > 0 && c.entries[keep-1].start >= end-1"),
		Caught:  append([]string{"no-convergence", "panic", "read"}, broken...),
		Because: "the last record's epoch is forgotten",
	},
	{
		Name: "the end of an epoch is its start",
		Edits: stmt(inLog+"epochs.go", "	return c.entries[above-1].epoch, c.entries[above].start\n",
			"	return c.entries[above-1].epoch, c.entries[above-1].start\n"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Because: "followers truncate committed records",
	},
	{
		Name:    "flush without fsync",
		Edits:   call(inLog+"location.go", "error", "syncCached(h.files, &s.log)", "nil"),
		Caught:  append([]string{"recovery", "read", "no-convergence", "disk", "panic"}, broken...),
		Because: "records below the recovery point must be on the disk",
	},
	{
		Name: "a truncation leaves the producers",
		Edits: stmt(inLog+"truncate.go",
			"	if err := w.reloadProducers(end); err != nil {\n		return w.location.fail(err)\n	}\n	return nil\n", "	return nil\n"),
		Caught:  append([]string{"producer-forgotten"}, broken...),
		Because: "a retry is answered with the offset of another record",
	},
	// The controller.
	{
		Name: "ISR change without its epoch check",
		Edits: append(when(inController+"alter.go", "r.expected < cached.PartitionEpoch", "false"),
			when(inController+"alter.go", "r.next.LeaderEpoch < cached.LeaderEpoch", "false")...),
		Caught:  append([]string{"state-node", "isr-by-controller", "no-convergence"}, broken...),
		Test:    "internal/streaming/controller.TestAlterPartitionChecks",
		Because: "a late request restores a former member of the ISR, or an old leader",
	},
	{
		Name:    "ISR change without its partition epoch check",
		Edits:   when(inController+"alter.go", "r.expected < cached.PartitionEpoch", "false"),
		Caught:  append([]string{"state-node", "isr-by-controller", "no-convergence"}, broken...),
		Test:    "internal/streaming/controller.TestAlterPartitionChecks",
		Because: "a late request restores a broker that has left the ISR since",
	},
	{
		Name:    "leader elected outside of the ISR",
		Edits:   when(inController+"elect.go", "!mayServe && why == unclean", "true"),
		Caught:  append([]string{"state-node"}, broken...),
		Because: "it lacks committed records",
	},
	{
		Name:    "an election keeps its epoch",
		Edits:   stmt(inController+"elect.go", "next = ledBy(p.state, leader)", "if next = ledBy(p.state, leader); leader != p.state.Leader { next.LeaderEpoch-- }"),
		Caught:  append([]string{"state-node", "one-leader-per-epoch"}, broken...),
		Because: "two leaders write in one epoch",
	},
	{
		Name:    "an emptied ISR loses its last members",
		Edits:   expr(inController+"elect.go", "ledBy(p.state, cluster.NoBroker)", "ledBy(cluster.PartitionState{LeaderEpoch: p.state.LeaderEpoch}, cluster.NoBroker)"),
		Caught:  []string{"state-node", "panic"},
		Because: "no replica could lead again without losing records",
	},
	{
		Name:    "controller writes without its fence",
		Edits:   when("internal/streaming/registry/store.go", "fence != nil && ops[i].IsWrite()", "false"),
		Caught:  []string{"isr-by-controller"},
		Test:    "internal/streaming/registry.TestRegistryOnAnEnsemble",
		Because: "a controller that has been replaced changes the state",
	},
	{
		Name:    "bounced brokers are not noticed at a controller failover",
		Edits:   when(inController+"eligible.go", "b != nil && p.state.Predates(b.Epoch) && slices.Contains(p.state.ISR, id)", "false"),
		Caught:  broken,
		Test:    "internal/streaming/controller.TestRestartBeforeALateWrite",
		Because: "a leader leads on in the same epoch with a shorter log; the first bug that this simulator found",
	},
	// Groups and fetch sessions.
	{
		Name:    "offset commit answered before it is replicated",
		Edits:   expr(inHost+"shard.go", "config.Acks", "int16(1)"),
		Caught:  []string{"commit-unreplicated", "commit-lost", "transaction-early"},
		Because: "it is lost with the coordinator",
	},
	{
		Name:    "a commit of another generation is taken",
		Edits:   when(inGroup+"classic/offsets.go", "r.Generation != g.generation", "false"),
		Caught:  []string{"stale-commit"},
		Test:    "internal/streaming/group/classic.TestCommits",
		Because: "its partitions may belong to another member",
	},
	{
		Name:    "a generation is not counted on",
		Edits:   stmt(inGroup+"classic/rebalance.go", "	g.generation++\n", ""),
		Caught:  []string{"double-owner", "stale-commit", "no-convergence"},
		Because: "two sets of members go by one generation",
	},
	{
		Name:    "offsets are not loaded",
		Edits:   stmt(inGroup+"commits.go", "	c.table.Put(c.tp, offset)\n", "	_ = offset\n"),
		Caught:  []string{"commit-lost"},
		Because: "a group loses its state after a change of coordinators",
	},
	{
		Name:    "loading ends before the end",
		Edits:   when(inHost+"load.go", "after >= end", "true"),
		Caught:  []string{"commit-lost", "generation-goes-back", "double-owner", "stale-commit", "transaction-offset"},
		Because: "the latest commits are missing",
	},
	{
		Name:    "tombstones are not loaded",
		Edits:   stmt(inGroup+"image.go", "		c.table.Remove(c.tp)\n", ""),
		Caught:  []string{"commit-lost"},
		Test:    "internal/streaming/group.TestFailedCommitsAndDeletes",
		Because: "a deleted offset returns",
	},
	{
		Name:    "reloaded offsets get an expiry",
		Edits:   when(inGroup+"records/records.go", "value.Version != offsetValueWithExpiry", "false"),
		Caught:  []string{"commit-lost", "transaction-offset"},
		Because: "a bug that this simulator found: they were dropped after a change of coordinators",
	},
	{
		Name:    "heartbeats do not count",
		Edits:   stmt(inGroup+"classic/member.go", "	g.extendSession(g.members.byID[r.MemberID], now)\n", ""),
		Caught:  []string{"member-expelled", "no-convergence"},
		Test:    "internal/streaming/group/classic.TestSessionExpiry",
		Because: "members that are alive are expelled",
	},
	{
		Name:    "dead members are kept",
		Edits:   when(inGroup+"classic/member.go", "!due(m.deadline, now) || g.members.byID[m.id] != m", "true"),
		Caught:  []string{"no-progress"},
		Because: "the timer is due again immediately: the process spins, in one step of this world",
	},
	{
		Name:    "fetch sessions forget where their client is",
		Edits:   stmt("internal/streaming/replication/session.go", "				known.set(asked)\n", "				_ = asked\n"),
		Caught:  append([]string{"no-convergence", "epoch-fence"}, broken...),
		Because: "a follower is not counted on, or a reader gets the same records repeatedly",
	},
	{
		Name: "fetch sessions keep the high watermark to themselves",
		Edits: when("internal/streaming/replication/serve.go", "!f.incremental || hasData || changed || result.Diverging != nil",
			"!f.incremental || hasData || result.Diverging != nil"),
		Caught:  append([]string{"no-convergence"}, broken...),
		Because: "followers learn it late, with the next records: their readers do not see the last ones",
	},
	// The coordinator's tree, as far as this world has it.
	{
		Name:    "session ends and its ephemerals stay",
		Edits:   stmt("internal/coordination/znode/apply_session.go", "		m.performDelete(e.id, e.path)\n", "		_ = e\n"),
		Caught:  []string{"session-life", "panic"},
		Because: "a dead broker would stay registered forever",
	},
}

// noteBugs are about epoch begin notes: leaders that were killed before they appended a record.
var noteBugs = []mutant.Bug{
	{
		Name:    "the controller ignores epoch begin notes",
		Edits:   when(inController+"inquiry.go", "begin.within(end)", "false"),
		Caught:  broken,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "a log with a newer record that no other replica has is elected over the last leader's committed records",
	},
	{
		Name:    "leaders write no epoch begin notes",
		Edits:   call(inReplication+"epochbegin.go", "error", "h.log.NoteEpochBegin(p.begin, h.durable.Load())", "nil"),
		Caught:  broken,
		Test:    "internal/streaming/replication.TestEpochBeginIsSaved",
		Because: "records that they committed without one of their own are lost; this simulator found that bug",
	},
	{
		Name:    "an epoch begin note counts for every log",
		Edits:   when(inController+"inquiry.go", "end.epoch == b.before && end.offset >= b.start", "true"),
		Caught:  broken,
		Test:    "internal/streaming/controller.TestRestarts",
		Because: "a longer log with other records, or a shorter one, counts as the last leader's",
	},
}

// storageBugs are in the code after a failed disk, a deletion of records, or a change of configuration.
var storageBugs = []mutant.Bug{
	{
		Name:    "a follower refuses a batch that begins before its start",
		Edits:   when(inLog+"append.go", "l.published.logStart == end && first.BaseOffset() < end && first.LastOffset() >= end", "false"),
		Caught:  []string{"no-convergence"},
		Because: "a replica never joins after a deletion within a batch",
	},
	{
		Name:    "idle replicas on a failed disk take roles",
		Edits:   call(inReplication+"roles.go", "error", "h.usableLocked()", "nil"),
		Caught:  []string{"no-convergence", "transaction-hangs", "log-matching"},
		Test:    "internal/streaming/replication.TestIdlePartitionsOfAFailedDirectoryAreOffline",
		Because: "the controller does not learn that they are offline",
	},
	{
		Name:    "the controller takes no notice of failed disks",
		Edits:   when(inController+"brokers.go", "answer.ErrorCode == kerr.KafkaStorageError.Code && !known", "false"),
		Caught:  []string{"no-convergence", "transaction-hangs", "read-committed"},
		Test:    "internal/streaming/controller.TestElectionsAreExplained",
		Because: "no other leader is elected",
	},
	{
		Name:    "appends wait on a failed disk",
		Edits:   stmt(inReplication+"log_dir.go", "		h.releaseAllLocked(kerr.KafkaStorageError, effects)\n", ""),
		Caught:  []string{"waits-for-disk"},
		Test:    "internal/streaming/replication.TestIdlePartitionsOfAFailedDirectoryAreOffline",
		Because: "their producers learn late that there is another leader",
	},
	{
		Name:    "a coordinator on a failed disk stays",
		Edits:   when(inReplication+"log_dir.go", "change != nil && leads", "false"),
		Caught:  []string{"coordinates-without-disk"},
		Test:    "internal/streaming/replication.TestCoordinatorOnAFailedDiskResigns",
		Because: "members of its groups stay with it",
	},
	{
		Name:    "a configuration that changes during hosting is lost",
		Edits:   when(inReplication+"control.go", "m.configs.announced.Load() != announced", "false"),
		Caught:  []string{"no-convergence"},
		Test:    "internal/streaming/replication.TestConfigChangeDuringHostingIsNotLost",
		Because: "the replica keeps the old one",
	},
	{
		Name:    "a deleted replica is hosted late",
		Edits:   stmt(inReplication+"stop.go", "		m.control.forgetUnreadLocked(tp)\n", ""),
		Caught:  []string{"no-convergence", "log-matching"},
		Test:    "internal/streaming/replication.TestADeletedReplicaIsNotHostedLate",
		Because: "its log is in the way of the next topic of that name",
	},
	{
		Name:    "checkpointed high watermark beyond the log's end",
		Edits:   expr(inLog+"load.go", "min(max(highWatermark, p.start), p.end)", "max(highWatermark, p.start)"),
		Test:    "internal/streaming/commitlog.TestLostTail",
		Because: "a log that lost its end says that it is committed",
	},
	{
		Name:    "a sync of another generation is answered",
		Edits:   when(inGroup+"classic/rebalance.go", "r.Generation != g.generation", "false"),
		Caught:  []string{"stale-generation"},
		Because: "it gets the partitions of another generation",
	},
	{
		Name:    "the recovery point stays where a log is cut",
		Edits:   when(inLog+"truncate.go", "offset >= w.recoveryPoint", "true"),
		Test:    "internal/streaming/commitlog.TestTruncationLowersTheCleanedOffset",
		Because: "records that are written there next are not checked after a crash",
	},
	{
		Name:    "producers not replayed after the snapshot",
		Edits:   when(inLog+"producerstate.go", "from >= end", "from >= 0"),
		Test:    "internal/streaming/commitlog.TestWindowSurvives",
		Because: "a retry is not recognised after a restart",
	},
}
