package streaming

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/watch"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// Operators restore copies from some seconds ago: a broker's disk, or the state of the ensemble.

// restoreDisk replaces a broker's disk by a copy that is being made now, or by an empty one. As after a loss
// of power, the broker lacks records that it had stored, so it returns when no leader counts on it. It may be the
// last one in sync.
func (b *broker) restoreDisk(age time.Duration, empty bool) {
	w := b.w
	if !b.up || w.config.durable || w.config.topics {
		return // with the log of a deleted topic, an operator has to remove it, as in Kafka
	}
	older, session := b.disk.Clone(), b.savedOnDisk
	if empty {
		older, session = vfs.NewMem(), nil
	}
	w.After(age, func() {
		if !b.up || w.Calm || b.deadDir != "" || !w.check.survivesElsewhere(b) || w.check.mayBeChosen(b) {
			return
		}
		w.Trace("restore", "the disk of broker %d as it was %v ago (empty %v)", b.id, age, empty)
		b.kill(false)
		b.disk, b.savedOnDisk, b.lostData, b.powerLost = older, session, true, max(b.epoch, b.formerEpoch)
	})
}

// backup is the state of the ensemble at some time.
type backup struct {
	tree     []byte
	sessions map[jute.SessionID]*zkSession
	order    []jute.SessionID
	epoch    cluster.ControllerEpoch
	states   map[*partitionTruth][]cluster.PartitionState
}

// restoreEnsemble copies the state of the ensemble, and restores the copy after a while, when all brokers are
// down.
func (w *world) restoreEnsemble(age time.Duration) {
	if w.config.topics || w.config.moves {
		return // the copy would lack topics, or have replicas elsewhere
	}
	copied := w.ensemble.copy()
	w.After(age, func() {
		if w.Calm || w.check.fragile() || slices.ContainsFunc(w.check.parts, func(p *partitionTruth) bool { return len(copied.states[p]) == 0 }) {
			return
		}
		w.Trace("restore", "the ensemble as it was %v ago", age)
		for _, b := range w.brokers {
			if b.registered && !b.paused && w.OneIn(2) {
				b.closeLogs()
			}
			b.kill(false)
		}
		w.ensemble.restore(copied)
		w.check.returned(copied)
		w.changes.forget()
		w.restartClients()
	})
}

// restartClients has clients forget the leaders that they know. As in Kafka, they ignore older epochs.
func (w *world) restartClients() {
	w.network.restarted = w.network.conns
	for _, c := range w.clients {
		c.leaders = leaders{leader: cluster.NoBroker, epoch: cluster.NoLeaderEpoch, id: c.id}
		c.readTo = cluster.NoLeaderEpoch
	}
	for _, m := range w.members {
		if m.alive {
			m.rejoin(0)
		}
	}
}

func (c *ensemble) copy() *backup {
	var tree bytes.Buffer
	snapshot := c.machine.Freeze()
	defer snapshot.Close()
	if _, err := snapshot.WriteTo(&tree); err != nil {
		c.w.Fail("identical-state", "snapshot: %v", err)
	}
	copied := &backup{
		tree: tree.Bytes(), sessions: map[jute.SessionID]*zkSession{}, order: slices.Clone(c.order),
		epoch: c.w.check.epoch, states: map[*partitionTruth][]cluster.PartitionState{},
	}
	for id, s := range c.sessions {
		copied.sessions[id] = &zkSession{id: id, broker: s.broker, timeout: s.timeout, watches: watch.New[jute.SessionID]()}
	}
	for _, p := range c.w.check.parts {
		copied.states[p] = slices.Clone(p.states) // another copy may be restored before this one
	}
	return copied
}

// restore continues with an older state. The sessions in it end after their timeout.
func (c *ensemble) restore(copied *backup) {
	for _, machine := range []**znode.Machine{&c.machine, &c.twin} {
		restored, err := znode.Restore(bytes.NewReader(copied.tree))
		if err != nil {
			c.w.Fail("identical-state", "restore: %v", err)
		}
		*machine = restored
	}
	c.sessions, c.order = maps.Clone(copied.sessions), copied.order
	for _, s := range c.sessions {
		s.heard = c.w.Now()
	}
}

// returned begins to count epochs and versions as the copy does. Records stay.
func (c *checker) returned(copied *backup) {
	c.epoch = copied.epoch
	c.groups.office = cluster.NoLeaderEpoch
	for _, b := range c.w.brokers {
		b.epoch, b.formerEpoch, b.powerLost, b.lostEpoch = cluster.UnknownBrokerEpoch, cluster.UnknownBrokerEpoch, cluster.UnknownBrokerEpoch, 0
	}
	for _, p := range c.parts {
		p.states, p.outdated, p.leaderlessSince = copied.states[p], true, c.w.Now()
		p.leaders, p.moving = map[cluster.LeaderEpoch]cluster.BrokerID{}, false
		maps.DeleteFunc(p.chains, func(at place, chain uint64) bool { // an epoch without a trace can be used again
			return !slices.ContainsFunc(p.mirrors, func(m *mirror) bool {
				return m != nil && int(at.offset) < len(m.entries) && m.entries[at.offset].chain == chain
			})
		})
		c.assignmentWritten(p.tp.Topic, registry.TopicPath(p.tp.Topic))
	}
}
