//go:build mutation

package main

import "understudy/sim/mutant"

// coordinationBugs are ordered by the part of the product that they are in.
var coordinationBugs = []mutant.Bug{
	{
		Name: "a member acknowledges before the fsync",
		Edits: always(inEnsemble+"storage.go", "	if err := w.store(messages); err != nil {\n", "	if planted(BUG) {\n		w.answer(messages)\n	}\n	if err := w.store(messages); err != nil {\n",
			"		return false\n	}\n	w.answer(messages)\n", "		return false\n	}\n	if !planted(BUG) {\n		w.answer(messages)\n	}\n"),
		Caught:  []string{"durable-before-answer", "majority-durable", "log-kept", "hard-state-kept"},
		Because: "an entry counts as committed that a power loss takes from the majority",
	},
	{
		Name:    "frame not synced",
		Edits:   stmt(inWal+"log.go", "	if err := l.active.file.Sync(); err != nil {\n		return err\n	}\n", ""),
		Caught:  []string{"durable-before-answer", "majority-durable", "log-kept", "hard-state-kept", "start-refused"},
		Because: "the log writer's word is worth nothing",
	},
	{
		Name:    "failed fsync ignored",
		Edits:   stmt(inWal+"log.go", "	if err := l.active.file.Sync(); err != nil {\n		return err\n	}\n", "	_ = l.active.file.Sync()\n"),
		Caught:  []string{"durable-before-answer", "majority-durable", "log-kept", "hard-state-kept", "start-refused"},
		Because: "what an fsync that failed should have stored is not there, however often it is tried again",
	},
	{
		Name:    "hard state not stored",
		Edits:   stmt(inWal+"log.go", hardStateRecord, "	if cap(frame) <= 1<<20 {\n		l.buffer = frame\n	}\n"),
		Caught:  []string{"hard-state-kept", "durable-before-answer", "one-vote-per-term", "stopped-by-itself", "panic"},
		Because: "a member forgets its term and its vote",
	},
	{
		Name:    "vote not stored",
		Edits:   stmt(inWal+"log.go", hardStateRecord, "	frame = appendHardStateRecord(frame, l.hardState.term, 0, l.hardState.commit)\n	if cap(frame) <= 1<<20 {\n		l.buffer = frame\n	}\n"),
		Caught:  []string{"hard-state-kept", "durable-before-answer", "one-vote-per-term"},
		Because: "a member votes again after a restart",
	},
	{
		Name:    "vote alone is no reason to sync",
		Edits:   when(inWal+"log.go", "hs.vote != l.hardState.vote", "false"),
		Caught:  []string{"durable-before-answer", "hard-state-kept", "one-vote-per-term"},
		Because: "a vote in a term that is known already is only in memory",
	},
	{
		Name: "torn tail cut one frame too early",
		Edits: always(inWal+"open.go", "		if size == 0 {\n", "		if planted(BUG) && size == 0 && valid > 200 {\n			valid -= lastSize\n		}\n		if size == 0 {\n",
			"	for valid < len(data) {\n		at := valid\n", "	lastSize := 0\n	for valid < len(data) {\n		at := valid\n",
			"		valid += size\n", "		valid += size\n		lastSize = size\n"),
		Caught:  []string{"log-kept", "hard-state-kept", "start-refused", "stopped-by-itself", "majority-durable", "panic", "no-progress"},
		Because: "the last frame before the torn one was acknowledged",
	},
	{
		Name:    "a misdirected write looks like a torn one",
		Edits:   expr(inWal+"open.go", "l.sequence-1", "l.sequence"),
		Test:    "internal/coordination/wal.TestMisdirectedLastFrame",
		Because: "the last frame was acknowledged and is elsewhere",
	},
	{
		Name:    "checksum of log records not checked",
		Edits:   when(inWal+"format.go", "crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(data[4:])", "crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(data[4:]) && len(body) < 12"),
		Caught:  []string{"log-matching", "log-kept", "hard-state-kept", "identical-state", "stopped-by-itself", "start-refused", "panic", "no-progress"},
		Test:    "internal/coordination/wal.TestBitFlip",
		Because: "a flipped bit changes an entry, or the member stops for good",
	},
	{
		Name:    "new segment knows the commit index of what follows",
		Edits:   call(inWal+"log.go", "error", "l.roll(before)", "l.roll(l.hardState)"),
		Caught:  []string{"start-refused", "log-kept", "hard-state-kept"},
		Test:    "internal/coordination/wal.TestCrashBetweenRollAndFrame",
		Because: "a crash before the next frame leaves a commit index beyond the last entry",
	},
	{
		Name:    "found files not synced at start",
		Edits:   call(inWal+"open.go", "error", "errors.Join(l.syncFound(), l.recoverFiles())", "l.recoverFiles()"),
		Caught:  []string{"durable-before-answer", "majority-durable", "log-kept", "start-refused", "hard-state-kept"},
		Because: "a frame that was written before kill -9 counts, and the power takes it",
	},
	{
		Name:    "renamed files' directory not synced",
		Edits:   call(inWal+"identity.go", "error", "fsys.SyncDir(filepath.Dir(path))", "nil"),
		Caught:  []string{"durable-before-answer", "start-refused", "log-kept", "majority-durable", "hard-state-kept"},
		Because: "a snapshot loses its name after the log before it was removed",
	},
	{
		Name:    "snapshot that misses the last entry",
		Edits:   expr(inEnsemble+"apply.go", "wal.SnapshotID{Index: a.applied.Load(), Term: a.term.Load()}", "wal.SnapshotID{Index: a.applied.Load() + 1, Term: a.term.Load()}"),
		Caught:  []string{"snapshot-state", "identical-state", "start-refused", "stopped-by-itself", "panic", "log-kept"},
		Because: "a member that restores it never applies that entry",
	},
	{
		Name:    "snapshot with the zxid before the last",
		Edits:   always(inZnode+"snapshot.go", "lastZxid: m.lastZxid, raftTerm: m.raftTerm, version:", "lastZxid: plantedOr(BUG, m.lastZxid-1, m.lastZxid), raftTerm: m.raftTerm, version:"),
		Caught:  []string{"snapshot-state", "identical-state"},
		Because: "a member restored from it gives other zxids from then on",
	},
	{
		Name:    "snapshot without the forwarding table",
		Edits:   expr(inZnode+"snapshot.go", "maps.Clone(m.origins)", "map[MemberID]origin(nil)"),
		Caught:  []string{"snapshot-state", "identical-state"},
		Because: "forwarded requests are applied again",
	},
	{
		Name: "entries applied again after a restart",
		Edits: append(always(inEnsemble+"apply.go", "	case index <= applied:\n", "	case index <= applied && !planted(BUG):\n"),
			always(inEnsemble+"member.go", "Applied: id.Index,", "Applied: plantedOr(BUG, max(id.Index, 1)-1, id.Index),")...),
		Caught:  []string{"identical-state", "log-matching", "applied-twice", "panic", "stopped-by-itself", "start-refused"},
		Because: "the snapshot has them already",
	},
	{
		Name: "forwarded requests taken whatever their number",
		Edits: append(when(inZnode+"machine.go", "sequence == o.next", "true"),
			stmt(inZnode+"machine.go", "		o.next++\n", "		o.next = sequence + 1\n")...),
		Caught:  []string{"applied-twice", "fifo", "identical-result"},
		Because: "a member repeats requests whose outcome it does not know",
	},
	{
		Name:    "watch fired after the reply",
		Edits:   stmt(inServer+"subscriber.go", notifyAll, "	defer func() {\n		for i := range res.Events {\n			s.notify(&res.Events[i])\n		}\n	}()\n"),
		Caught:  []string{"watch-order", "watch-spurious"},
		Because: "a client sees its own write before the event of its watch",
	},
	{
		Name:    "watch fired with the next change",
		Edits:   stmt(inServer+"subscriber.go", notifyAll, "	if len(res.Events) > 1 {\n		for i := range res.Events[1:] {\n			s.notify(&res.Events[1+i])\n		}\n	}\n"),
		Caught:  []string{"watch-order", "watch-spurious"},
		Because: "an event is lost",
	},
	{
		Name:    "one-shot watch stays",
		Edits:   stmt(inWatch+"watch.go", "				t.setModes(r, r.modes&^once)\n", "				_ = once\n"),
		Caught:  []string{"watch-spurious"},
		Because: "it fires again",
	},
	{
		Name:    "recursive watches of ancestors not told",
		Edits:   when(inWatch+"watch.go", "t.recursive > 0", "t.recursive > 1000"),
		Caught:  []string{"watch-order", "watch-spurious"},
		Because: "changes below are not told",
	},
	{
		Name:    "setWatches compares with the wrong zxid",
		Edits:   when(inWatch+"watch.go", "!exists || mzxid > r.RelativeZxid", "!exists || mzxid >= r.RelativeZxid"),
		Caught:  []string{"watch-spurious"},
		Because: "a change that the client has seen is told as missed",
	},
	{
		Name:    "setWatches forgets children",
		Edits:   when(inWatch+"watch.go", "!exists || pzxid > r.RelativeZxid", "!exists || pzxid > r.RelativeZxid+1<<40"),
		Caught:  []string{"watch-lost"},
		Because: "a change while the connection was lost is never told",
	},
	{
		Name:    "installed snapshot leaves connections alone",
		Edits:   stmt(inEnsemble+"apply.go", "	if a.subscriber != nil {\n		a.subscriber.Reset()\n	}\n", ""),
		Test:    "internal/coordination/ensemble.TestBehindTheLogCatchesUp",
		Because: "what happened before the snapshot is not told, and reads look at the old tree",
	},
	{
		Name: "session expired by a follower",
		Edits: append(stmt(inEnsemble+"expiry.go", "		s.m.events.Put(func(l *loop) { l.proposer.proposeDecisions(term, requests) })\n", "		for _, r := range requests {\n			s.m.Submit(r, nil)\n		}\n"),
			stmt(inEnsemble+"loop.go", "		l.m.sessions.resign()\n", "")...),
		Caught:  []string{"expiry-by-leader-only"},
		Because: "a former leader hears nothing of sessions that are well",
	},
	{
		Name:    "expiry whatever the session's generation",
		Edits:   when(inZnode+"apply_session.go", "s == nil || s.generation != r.Generation", "s == nil"),
		Caught:  []string{"session-expired-early"},
		Because: "the session has moved to another connection since",
	},
	{
		Name:    "lost connection held against the next one",
		Edits:   when(inZnode+"apply_session.go", "before == nil || before.generation != r.Generation || before.lost", "before == nil || before.lost"),
		Caught:  []string{"connection-lost-stale"},
		Because: "the client has reconnected in time",
	},
	{
		Name:    "members do not report who is alive",
		Edits:   always(inEnsemble+"expiry.go", "	if !s.m.carrier.Send(view.leader,", "	if (!planted(BUG) || len(seen) > 100) && !s.m.carrier.Send(view.leader,"),
		Caught:  []string{"session-expired-early", "no-progress"},
		Because: "the leader does not learn of clients at other members, and expires their sessions",
	},
	{
		Name:    "timeout half as long",
		Edits:   expr(inSession+"session.go", "int64(e.seen+e.Timeout)", "int64(e.seen+e.Timeout/2)"),
		Caught:  []string{"session-expired-early"},
		Because: "clients ping in time and are given up",
	},
	{
		Name:    "grace not waited for",
		Edits:   stmt(inSession+"session.go", "	e.fastEnd = c.clockTime(now) + length\n", "	e.fastEnd = c.clockTime(now)\n"),
		Caught:  []string{"session-expired-early"},
		Because: "a client that reconnects immediately finds its session expired",
	},
	{
		Name:    "no session ever expires",
		Edits:   when(inEnsemble+"expiry.go", "len(requests) > 0", "len(requests) > 100"),
		Caught:  []string{"session-lives-on"},
		Because: "the ephemerals of the dead stay",
	},
	{
		Name:    "ephemerals outlive their session",
		Edits:   stmt(inZnode+"apply_session.go", "		m.performDelete(e.id, e.path)\n", "		if e == gone[0] {\n			m.performDelete(e.id, e.path)\n		}\n"),
		Caught:  []string{"tree-model", "panic"},
		Because: "they are to live exactly as long",
	},
	{
		Name:    "stamps follow the wall clock back",
		Edits:   expr(inEnsemble+"proposer.go", "max(p.lastStamp, p.wall(p.now).UnixMilli())", "p.wall(p.now).UnixMilli()"),
		Caught:  []string{"stamp-backwards"},
		Because: "times in Stat go back",
	},
	{
		Name:    "sync without asking the leader",
		Edits:   stmt(inEnsemble+"barriers.go", "	b.first = b.context + 1\n	b.ask()\n", "	b.first = b.context + 1\n	b.applier.put(applyItem{barriers: b.asked})\n	b.asked = nil\n"),
		Caught:  []string{"sync-read"},
		Because: "an outdated member does not know that it is outdated",
	},
	{
		Name:    "sync answered by an answer to a former life",
		Edits:   expr(inEnsemble+"loop.go", "c.random.Uint64() >> 1", "uint64(0)"),
		Test:    "internal/coordination/ensemble.TestBarrierIsNotAnsweredForAnEarlierProcess",
		Because: "that answer is older than the sync",
	},
	{
		Name:    "a failed sync counts as successful",
		Edits:   stmt(inServer+"requests.go", "	if !ok {\n		return errors.New(\"sync: no quorum\")\n	}\n", "	_ = ok\n"),
		Caught:  []string{"sync-read"},
		Test:    "internal/coordination/zkserver.TestSyncWithoutALeaderIsNotAnswered",
		Because: "a member without a quorum says that it has everything",
	},
	{
		Name:    "reads do not wait for the session's writes",
		Edits:   when(inServer+"requests.go", "c.mu.queue.Len() == 0", "true"),
		Caught:  []string{"reply-order"},
		Because: "answers come out of turn",
	},
	{
		Name:    "writes of a connection that was replaced",
		Edits:   when(inZnode+"apply_op.go", "s.generation != r.Generation", "false"),
		Caught:  []string{"ended-session-acts", "fifo"},
		Because: "a write of the former connection comes after those of the new one",
	},
	{
		Name:    "session given to anybody",
		Edits:   when(inZnode+"apply_session.go", "before == nil || !bytes.Equal(before.password, r.Password)", "before == nil"),
		Caught:  []string{"session-stolen"},
		Because: "ids of sessions are no secret",
	},
	{
		Name:    "sequence numbers without the deleted children",
		Edits:   always(inZnode+"check.go", "path, parent.counter)", "path, plantedOr(BUG, parent.numChildren, parent.counter))"),
		Caught:  []string{"tree-model"},
		Because: "a name is given twice",
	},
	{
		Name:    "child of an ephemeral node",
		Edits:   when(inZnode+"check.go", "parent.ephemeral", "false"),
		Caught:  []string{"tree-model"},
		Because: "it outlives its parent",
	},
	{
		Name:    "node with children deleted",
		Edits:   when(inZnode+"check.go", "node.numChildren > 0", "node.numChildren > 1"),
		Caught:  []string{"tree-model", "panic"},
		Because: "its children have no parent",
	},
	{
		Name:    "pending requests are kept after a snapshot",
		Edits:   when(inEnsemble+"forward.go", "f.mu.first < next && f.mu.queue.Len() > 0", "false"),
		Caught:  []string{"no-progress", "session-lives-on"},
		Test:    "internal/coordination/ensemble.TestSnapshotDropsTheRequestsThatItIncludes",
		Because: "they are never applied here again, and later ones are skipped",
	},
}

// Texts that several mutations replace.
const (
	hardStateRecord = "	frame = appendHardStateRecord(frame, l.hardState.term, l.hardState.vote, l.hardState.commit)\n	if cap(frame) <= 1<<20 {\n		l.buffer = frame\n	}\n"
	notifyAll       = "	for i := range res.Events {\n		s.notify(&res.Events[i])\n	}\n"
)
