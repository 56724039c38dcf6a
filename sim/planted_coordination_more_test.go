//go:build mutation

package main

import "understudy/sim/mutant"

// anyStateBug are the invariants that a bug in central code can break.
var anyStateBug = []string{"tree-model", "identical-state", "snapshot-state", "log-kept", "hard-state-kept", "start-refused", "stopped-by-itself",
	"panic", "no-progress", "no-convergence", "watch-order", "watch-lost", "read-content", "sync-read", "fifo", "acknowledged-lost",
	"zxid-epoch", "session-expired-early", "reply-order", "applied-twice", "identical-result",
	"ended-session-acts", "ended-session-served", "log-matching", "zxid-monotone"}

// These bugs are what a careless change could do.
var moreCoordinationBugs = []mutant.Bug{
	// The tree.
	{
		Name:    "pzxid not noted",
		Edits:   stmt(inZnode+"tree.go", "	binary.LittleEndian.PutUint64(record[atPzxid:], uint64(zxid))\n", "	_ = zxid\n"),
		Caught:  anyStateBug,
		Because: "child watches that were missed are found by it",
	},
	{
		Name:    "a create does not count in its parent",
		Edits:   expr(inZnode+"apply_op.go", "nextCounter(m.tree.counter(parent))", "m.tree.counter(parent)"),
		Caught:  anyStateBug,
		Because: "cversion does not grow, and sequential names are used twice",
	},
	{
		Name:    "setData does not count",
		Edits:   stmt(inZnode+"apply_op.go", "	n.version++\n", ""),
		Caught:  anyStateBug,
		Because: "conditional writes succeed that must not",
	},
	{
		Name: "mzxid of a change is that of the one before",
		Edits: stmt(inZnode+"apply_op.go", "	n.data, n.mzxid, n.mtime = c.data, m.result.Zxid, timeMs\n",
			"	n.data, n.mzxid, n.mtime = c.data, m.result.Zxid-1, timeMs\n"),
		Caught:  anyStateBug,
		Because: "data watches that were missed are found by it",
	},
	{
		Name: "multi is not atomic",
		Edits: stmt(inZnode+"apply_op.go", "			m.endReply(appendFailedMulti(m.beginReply(), len(operations), i, code))\n",
			"			for j := range m.changes {\n				m.perform(&m.changes[j], timeMs)\n			}\n			m.endReply(appendFailedMulti(m.beginReply(), len(operations), i, code))\n"),
		Caught:  anyStateBug,
		Because: "the operations before the failed one take effect",
	},
	{
		Name: "a multi does not see what it creates",
		Edits: stmt(inZnode+"check.go",
			"		c.pending[path] = view{exists: true, ephemeral: r.Flags.Ephemeral(), dataBytes: len(r.Data), acl: acl}\n", ""),
		Caught:  anyStateBug,
		Because: "a create and a set of the same node in one multi",
	},
	{
		Name:    "a multi does not see what it deletes",
		Edits:   stmt(inZnode+"check.go", "		c.pending[path] = view{}\n", ""),
		Caught:  anyStateBug,
		Because: "a delete and a create of the same node in one multi",
	},
	{
		Name:    "a multi does not count what it sets",
		Edits:   stmt(inZnode+"check.go", "		node.version++\n		c.pending[path] = node\n", "		c.pending[path] = node\n"),
		Caught:  anyStateBug,
		Because: "its second conditional write is refused, or one that must be is not",
	},
	{
		Name: "delete does not look at the version",
		Edits: always(inZnode+"check.go", "	case version != jute.AnyVersion && version != node.version:\n",
			"	case version != jute.AnyVersion && version != node.version && !planted(BUG):\n"),
		Caught:  anyStateBug,
		Because: "another client has changed it since",
	},
	{
		Name: "check does not look at the version",
		Edits: always(inZnode+"check.go", "		return change{}, jute.BadVersion\n	}\n	return change{op: jute.OpCheck, path: path}, jute.OK\n",
			"		if !planted(BUG) {\n			return change{}, jute.BadVersion\n		}\n	}\n	return change{op: jute.OpCheck, path: path}, jute.OK\n"),
		Caught:  anyStateBug,
		Because: "fences of controllers are checks in multis",
	},
	{
		Name:    "a re-attached session keeps its generation",
		Edits:   expr(inZnode+"apply_session.go", "before.generation + 1", "before.generation"),
		Caught:  anyStateBug,
		Because: "requests sent earlier on the connection count",
	},
	{
		Name:    "a new leader's zxids continue in the old epoch",
		Edits:   stmt(inZnode+"machine.go", "		m.lastZxid = (m.lastZxid>>32 + 1) << 32\n", ""),
		Caught:  anyStateBug,
		Because: "their upper half is the epoch, and Kafka's controllers and tools look at it",
	},
	{
		Name:    "ephemerals of a restored snapshot have no session",
		Edits:   stmt(inZnode+"import.go", "		m.sessions.addEphemeral(n.owner, id)\n", "		_ = id\n"),
		Caught:  anyStateBug,
		Because: "they outlive their session on one member",
	},
	// Watches.
	{
		Name:    "a lasting watch fires once",
		Edits:   stmt(inWatch+"watch.go", "				t.setModes(r, r.modes&^once)\n", "				t.setModes(r, 0)\n"),
		Caught:  anyStateBug,
		Because: "a persistent watch at a path with a one-shot one goes with it",
	},
	{
		Name: "child watches of a deleted node are not told",
		Edits: always(inWatch+"watch.go", "		dst = t.fireAbove(dst, path)\n		return t.fireAt(dst, path, modeChild|modePersistent)\n",
			"		dst = t.fireAbove(dst, path)\n		if planted(BUG) {\n			return dst\n		}\n		return t.fireAt(dst, path, modeChild|modePersistent)\n"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/watch.TestFire",
		Because: "its client waits for a node that was deleted",
	},
	{
		Name:    "watches are lost with the connection",
		Edits:   stmt(inWatch+"watch.go", "				t.Add(kind, path, w)\n", "				_ = kind\n"),
		Caught:  anyStateBug,
		Because: "setWatches reports missed changes, and must keep the other watches",
	},
	{
		Name:    "setWatches forgets who waits for a node",
		Edits:   always(inWatch+"watch.go", "		return jute.EventCreated, exists\n", "		return jute.EventCreated, exists && !planted(BUG)\n"),
		Caught:  anyStateBug,
		Because: "it was created while the connection was lost",
	},
	{
		Name:    "setWatches forgets deletions",
		Edits:   when(inWatch+"watch.go", "!exists || mzxid > r.RelativeZxid", "exists && mzxid > r.RelativeZxid"),
		Caught:  anyStateBug,
		Because: "a deleted node has no zxid",
	},
	{
		Name:    "exists of a missing node leaves no watch",
		Edits:   when(inServer+"requests.go", "registration.Kind != watch.None", "registration.Kind != watch.None && code == jute.OK"),
		Caught:  anyStateBug,
		Because: "its client waits for the node",
	},
	{
		Name:    "the end of a session leaves its connection",
		Edits:   when(inServer+"subscriber.go", "other != nil && other != c", "false"),
		Caught:  anyStateBug,
		Because: "its client thinks that it has a session",
	},
	// Sessions' clock.
	{
		Name:    "a leader that was paused blames the clients",
		Edits:   when(inSession+"session.go", "late > c.config.Lateness", "false"),
		Caught:  append([]string{"session-expired-early"}, anyStateBug...),
		Test:    "internal/coordination/session.TestPauseBeforeTheFirstLook",
		Because: "it heard no client during the pause",
	},
	{
		Name:    "a new leader looks at every bucket since its process started",
		Edits:   expr(inSession+"session.go", "int64(now / config.Bucket)", "0"),
		Caught:  []string{"no-progress"},
		Because: "the election timeout passes in the meantime, and the next leader does the same",
	},
	{
		Name:    "a new leader counts from its own start",
		Edits:   expr(inSession+"session.go", "&entry{Session: s, put: now, seen: now}", "&entry{Session: s, put: now}"),
		Caught:  append([]string{"session-expired-early"}, anyStateBug...),
		Because: "sessions get their full timeout from it",
	},
	{
		Name:    "an expiry is decided in the next bucket",
		Edits:   always(inSession+"session.go", "	if bucket < c.next {\n", "	if planted(BUG) {\n		bucket--\n	}\n	if bucket < c.next {\n"),
		Caught:  append([]string{"session-expired-early"}, anyStateBug...),
		Because: "a session dies before its timeout",
	},
	// The log.
	{
		Name:    "an overwritten log keeps an entry too many",
		Edits:   expr(inWal+"log.go", "int(index - l.mu.base.index - 1)", "min(int(index-l.mu.base.index), len(l.mu.positions))"),
		Caught:  append([]string{"log-matching"}, anyStateBug...),
		Because: "it is of another leader",
	},
	{
		Name:    "a single entry is no reason to sync",
		Edits:   when(inWal+"log.go", "len(w.Entries) > 0", "len(w.Entries) > 1"),
		Caught:  append([]string{"durable-before-answer", "majority-durable", "log-matching"}, anyStateBug...),
		Because: "it is not even written",
	},
	{
		Name:    "a new log file's name is not synced",
		Edits:   call(inWal+"log.go", "error", "l.fs.SyncDir(filepath.Dir(path))", "nil"),
		Caught:  append([]string{"durable-before-answer", "majority-durable"}, anyStateBug...),
		Because: "the power takes all that is in it",
	},
	{
		Name:    "a snapshot is not synced before it has its name",
		Edits:   call(inWal+"identity.go", "error", "f.Sync()", "nil"),
		Caught:  append([]string{"durable-before-answer", "majority-durable"}, anyStateBug...),
		Because: "the log below it is removed",
	},
	{
		Name:    "the segment before the first one needed goes, too",
		Edits:   when(inWal+"log.go", "l.mu.segments[0].number < lowest", "l.mu.segments[0].number <= lowest && len(l.mu.segments) > 1"),
		Caught:  append([]string{"durable-before-answer", "majority-durable"}, anyStateBug...),
		Because: "it has entries that are kept",
	},
	{
		Name:    "a segment does not say which entries it continues",
		Edits:   stmt(inWal+"log.go", "	frame = appendPositionRecord(frame, recordBase, last.index, last.term)\n", "	_ = last\n"),
		Caught:  append([]string{"durable-before-answer", "majority-durable"}, anyStateBug...),
		Because: "without the earlier segments, the position of its entries is unknown",
	},
	// Forwarding.
	{
		Name:    "a snapshot drops one request too few",
		Edits:   when(inEnsemble+"forward.go", "f.mu.first < next && f.mu.queue.Len() > 0", "f.mu.first+1 < next && f.mu.queue.Len() > 0"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/ensemble.TestSnapshotDropsTheRequestsThatItIncludes",
		Because: "it was applied, and waits forever",
	},
	{
		Name:    "a member serves before it has caught up",
		Edits:   when(inEnsemble+"barriers.go", "context < b.first || context > b.context", "false"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/ensemble.TestBarrierIsNotAnsweredForAnEarlierProcess",
		Because: "an answer to an earlier question says less",
	},
	{
		Name:    "requests of an earlier incarnation of a member are taken",
		Edits:   when(inZnode+"machine.go", "b.Incarnation < o.incarnation", "false"),
		Test:    "internal/coordination/znode.TestForwardedRequestsAreAppliedOnce",
		Because: "they come after those of the present one",
	},
	{
		Name:    "a received snapshot of another history is joined to the log",
		Edits:   when(inWal+"open.go", "id.Index > last.index || err != nil || term != id.Term", "id.Index > last.index || err != nil"),
		Test:    "internal/coordination/wal.TestSnapshotOfAnotherHistory",
		Because: "the entries after it are another leader's",
	},
	{
		Name:    "requests forwarded too early are not repeated",
		Edits:   stmt(inEnsemble+"apply.go", "				l.cursor.back()\n", ""),
		Test:    "internal/coordination/ensemble.TestGapSendsRequestsAgain",
		Because: "a request waits forever",
	},
	{
		Name:    "a member uses answers to its earlier incarnation",
		Edits:   when(inEnsemble+"apply.go", "b.Origin == m.config.ID && b.Incarnation == m.forward.incarnation", "b.Origin == m.config.ID"),
		Test:    "internal/coordination/ensemble.TestRequestOfAnEarlierProcessAnswersNone",
		Because: "a client gets the outcome of another request",
	},
	{
		Name:    "an empty directory votes",
		Edits:   when(inEnsemble+"recovery.go", "mark == nil && !r.members.alone() && r.log.Blank()", "false"),
		Caught:  append([]string{"one-vote-per-term", "one-leader-per-term", "majority-durable", "second-ensemble"}, anyStateBug...),
		Because: "it forgot whom it voted for and what it acknowledged",
	},
	{
		Name:    "a replaced disk looks like a first start",
		Edits:   when(inEnsemble+"blank.go", "a.ensemble != 0 || a.state == stateRecovering", "false"),
		Caught:  append([]string{"one-vote-per-term", "one-leader-per-term", "majority-durable"}, anyStateBug...),
		Test:    "internal/coordination/ensemble.TestReplacedDiskDoesNotVote",
		Because: "the others have the ensemble's state",
	},
	{
		Name:    "a member of another ensemble is let in",
		Edits:   when(inEnsemble+"greeting.go", "h.Ensemble != mine", "false"),
		Caught:  []string{"ensembles-mix"},
		Because: "it has the same numbers, and other entries",
	},
	{
		Name:    "a snapshot does not bring the ensemble's id",
		Edits:   call(inEnsemble+"snapshot.go", "error", `s.m.join(a.ensemble, ".joined")`, "error(nil)"),
		Caught:  anyStateBug,
		Because: "the entry that names the ensemble is before the end of the snapshot",
	},
	{
		Name:    "a member with a slow clock keeps its incarnation",
		Edits:   when(inEnsemble+"forward.go", "known <= f.incarnation", "true"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/ensemble.TestRaisedIncarnationsDiffer",
		Because: "its requests are skipped as those of an earlier process",
	},
	{
		Name:    "a larger incarnation is just the next one",
		Edits:   expr(inEnsemble+"forward.go", "1 + started%(1<<40)", "1"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/ensemble.TestRaisedIncarnationsDiffer",
		Because: "an earlier process may have taken it",
	},
	{
		Name:    "a leader with a hung disk stays",
		Edits:   stmt(inEnsemble+"hungdisk.go", "	d.handOver()\n", ""),
		Caught:  append([]string{"hung-leader"}, anyStateBug...),
		Test:    "internal/coordination/ensemble.TestLeaderWithAHungDiskGivesWay",
		Because: "nothing that it proposes is answered",
	},
	{
		Name:    "a member with a hung disk campaigns",
		Edits:   when(inEnsemble+"loop.go", "l.rules().votes && !l.disk.hung()", "l.rules().votes"),
		Test:    "internal/coordination/ensemble.TestMemberWithAHungDiskIsNotElected",
		Because: "the others would elect it",
	},
	{
		Name:    "the log is compacted while a snapshot is sent",
		Edits:   expr(inEnsemble+"snapshot.go", "min(index, s.followersHave.Load())", "index"),
		Caught:  []string{"snapshot-again"},
		Because: "the entries after it have been removed when it arrives",
	},
}
