package streaming

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/replication"
	"understudy/sim/engine"
)

// Faults of storage that a broker survives: one of its log directories fails, or its disks hang.
// And what administrators do to logs: they delete records and change configurations.

// drawStorage decides which of these a run has.
func (c *config) drawStorage(rng *rand.Rand) {
	c.dirs = 1
	if rng.IntN(3) == 0 {
		c.dirs = 2
	}
	c.reconfigures = rng.IntN(3) == 0
	// The members of groups, which begin at committed offsets, have no deletions.
	if c.trims = c.members == 0 && rng.IntN(2) == 0; c.trims {
		c.brokers, c.moves = max(c.brokers, c.factor+1), true // replicas that join afterwards
	}
}

func (c *config) drawStorageActions(rng *rand.Rand) (all []engine.Action) {
	every := func(low, high int, kind string, who int) {
		for at := time.Second; at < c.duration; at += time.Duration(low+rng.IntN(high-low)) * time.Millisecond {
			all = append(all, engine.Action{At: at, Kind: kind, Who: who, Seed: rng.Uint64(), Flag: rng.IntN(2) == 0})
			a := &all[len(all)-1]
			switch kind {
			case actDir, actHang:
				a.Who, a.For = 1+rng.IntN(c.brokers), time.Duration(20+rng.IntN(1500))*time.Millisecond
			case actTrim:
				a.Who = rng.IntN(c.partitions)
			}
		}
	}
	if c.dirs > 1 {
		every(1000, 6000, actDir, 0)
	}
	if c.pauses && rng.IntN(3) == 0 {
		every(1000, 6000, actHang, 0)
	}
	if c.trims {
		every(100, 1500, actTrim, 0)
	}
	if c.reconfigures {
		every(50, 1500, actConfig, 0)
	}
	return all
}

// logDirs are the log directories of every broker.
func (c *config) logDirs() []string { return []string{"/logs", "/more"}[:c.dirs] }

// failDir chooses the log directory that fails: one of broker Who or, half of the time, the one in which a
// coordinator keeps the members' group. Chance alone hardly ever hits that one.
func (w *world) failDir(a engine.Action) {
	if a.Seed%2 == 0 && len(w.members) > 0 && w.members[0].coordinator > 0 {
		b, home := w.brokers[w.members[0].coordinator-1], w.check.groups.home(memberGroup)
		if b.logs != nil && home != nil && home.logOf(b) != nil {
			b.failDir(home.logOf(b).Dir(), a.Flag)
			return
		}
	}
	dirs := w.config.logDirs()
	w.broker(a).failDir(dirs[a.Rand().IntN(len(dirs))], a.Flag)
}

// failDir makes the disk of a log directory fail. Nothing in it can be read or written until an
// operator repairs it and restarts the broker.
func (b *broker) failDir(dir string, forLong bool) {
	if !b.up || b.deadDir != "" || b.failed || b.corrupted {
		return
	}
	b.deadDir = dir
	b.w.Trace("disk", "broker %d: %s is dead", b.id, b.deadDir)
	if !forLong {
		b.w.After(b.w.Between(200*time.Millisecond, 4*time.Second), b.repairDir)
	}
}

func (b *broker) repairDir() {
	if b.deadDir == "" {
		return
	}
	repaired := b.deadDir
	b.w.Trace("disk", "broker %d: %s is repaired", b.id, repaired)
	b.deadDir = ""
	b.kill(false)
	b.removeReplacedLogs(repaired)
}

// removeReplacedLogs removes logs from a repaired disk that were hosted again in another directory
// since. The broker asks for that before it starts.
func (b *broker) removeReplacedLogs(repaired string) {
	logs, err := b.disk.List(repaired)
	if err != nil {
		b.w.Fail("recovery", "broker %d: %v", b.id, err)
		return
	}
	for _, log := range logs {
		for _, dir := range b.w.config.logDirs() {
			if _, err := b.disk.Stat(dir + "/" + log.Name()); dir == repaired || !log.IsDir() || err != nil {
				continue
			}
			b.w.Trace("disk", "broker %d: %s/%s is removed", b.id, repaired, log.Name())
			if err := errors.Join(b.disk.RemoveAll(repaired+"/"+log.Name()), b.disk.SyncDir(repaired)); err != nil {
				b.w.Fail("recovery", "broker %d: %v", b.id, err)
			}
		}
	}
}

// repairWhereNeeded repairs disks after the last fault, but only those that a partition cannot do
// without.
func (w *world) repairWhereNeeded() {
	for _, b := range w.brokers {
		if b.deadDir != "" && slices.ContainsFunc(w.check.parts, func(p *partitionTruth) bool {
			return !p.gone && slices.Contains(p.replicas, b.id) && (p.deleting || p.moving || p.state() == nil || p.state().Leader < 0 || len(p.state().ISR) < w.config.minISR)
		}) {
			b.repairDir()
		}
	}
	w.After(2*time.Second, w.repairWhereNeeded)
}

// dead is the outcome of an operation on a dead disk. The checker can still look at it.
func (b *broker) dead(op vfs.Operation, name string) error {
	if b.deadDir == "" || !b.inStep && !b.opening || name != b.deadDir && !strings.HasPrefix(name, b.deadDir+"/") {
		return nil
	}
	b.diskFault.met = true
	return &fs.PathError{Op: string(op), Path: name, Err: errDeadDisk}
}

var errDeadDisk = errors.New("no such device")

// offline reports whether a broker's replica of a partition is, or may be, in a failed directory.
func (b *broker) offline(tp cluster.TopicPartition) bool {
	if b.logs == nil {
		return false
	}
	if log := b.logs.Get(tp); log != nil {
		return log.Failed() != nil
	}
	return b.logs.Directories().MayBeOffline(tp) != nil
}

// dirOffline follows up the failure of one directory of several, as the broker does.
func (b *broker) dirOffline(dir string) {
	b.rep.LogDirFailed(dir)
	b.closedDir, b.closedDirAt = dir, b.w.Now()
	b.w.check.dirClosed(b)
	if b.bound { // otherwise the controller sends all partitions after the registration
		b.loops.Go(func() { b.serving.ReportLogDirFailure(dir) })
	}
}

// hang makes every operation of the broker's disks wait, and everything that waits for them. Only
// the session continues.
func (b *broker) hang(d time.Duration) {
	if !b.up || b.paused {
		return
	}
	b.pause(d)
	incarnation, until := b.incarnation, b.w.Now()+d
	var ping func()
	ping = func() {
		if s := b.w.ensemble.sessions[b.session]; s != nil && b.incarnation == incarnation && b.w.Now() < until {
			s.heard = b.w.Now()
			b.w.After(b.w.config.sessionTimeout/4, ping)
		}
	}
	ping()
}

// trim deletes records of a partition up to an offset, most often within a batch. What a producer
// may still send again stays: a replica that joins later would not know it.
func (w *world) trim(p *partitionTruth, rng *rand.Rand) {
	state := p.state()
	if state == nil || state.Leader < 1 || p.deleting || !w.config.trims {
		return
	}
	bound := len(p.ledger)
	seen := map[int]bool{}
	for at := len(p.ledger) - 1; at >= 0; at-- {
		if owner := ownerOf(p.ledger[at].value); !seen[owner] {
			seen[owner], bound = true, min(bound, at)
		}
	}
	for _, c := range w.clients {
		if c.tp != p.tp || len(c.window) == 0 {
			continue
		}
		if at := slices.IndexFunc(p.ledger, func(e entry) bool { return e.value == c.window[0].values[0] }); at >= 0 {
			bound = min(bound, at)
		}
	}
	b := w.brokers[state.Leader-1]
	if bound <= p.trimmed || !b.registered || b.paused {
		return
	}
	p.trimmed += 1 + rng.IntN(bound-p.trimmed)
	w.Trace("trim", "%v before %d", p, p.trimmed)
	b.deleteRecords(p.tp, p.trimmed)
}

func (b *broker) deleteRecords(tp cluster.TopicPartition, before int) {
	parts := []replication.DeleteRecordsPart{{TP: tp, Before: cluster.Offset(before)}}
	b.step(func() { b.rep.DeleteRecords(parts, 500*time.Millisecond, func([]replication.DeleteRecordsResult) {}) })
}

// readTopicConfig is a broker's read of a topic's configuration.
func (b *broker) readTopicConfig(topic string) (commitlog.LogConfig, error) {
	w := b.w
	stored, err := b.serving.TopicLog(topic)
	if err == nil && w.Now() < b.noConfigUntil && !w.Calm {
		err = errTimeout
	}
	config := w.topicConfig(topic)
	config.FileDeleteDelayMs = stored.FileDeleteDelayMs // see settingKey
	return config, err
}

// disturbRoles is called when a broker gets a LeaderAndIsr, before it reads the configurations of
// topics. They change meanwhile, or cannot be read for a while.
func (b *broker) disturbRoles() {
	w := b.w
	if !w.config.reconfigures || w.Calm {
		return
	}
	switch w.Rand.IntN(8) {
	case 0:
		b.noConfigUntil = w.Now() + w.Between(0, 2*time.Second)
	case 1:
		w.After(w.Between(0, 5*time.Millisecond), w.changes.configureAll)
	}
}
