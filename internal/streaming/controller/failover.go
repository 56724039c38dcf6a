package controller

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// A step continues with next when the ensemble has answered its operations. After a failed one, nothing follows.
type step func(next func())

// inOrder takes steps one after the other.
func inOrder(steps ...step) {
	if len(steps) > 0 {
		steps[0](func() { inOrder(steps[1:]...) })
	}
}

// takeover is the failover of a new controller, with the results of its steps so far.
type takeover struct {
	*Core
	// deposed is the broker epoch of a dead controller, or 0. Its registration may exist for some time
	// after its process.
	deposed cluster.BrokerEpoch
	began   time.Time

	brokerNodes, deleted []string      // sorted
	notifications        []registry.Op // deletes them

	hint   Hint
	served map[cluster.BrokerID]bool // electEarly has looked up their topics
}

// failover reads the cluster's state, and takes over (Kafka: KafkaController.onControllerFailover). Then it continues
// what earlier controllers have begun. The partitions of failed brokers do not wait for that: see early.go.
func (c *Core) failover(deposed cluster.BrokerEpoch, hint Hint) {
	t := &takeover{Core: c, deposed: deposed, began: c.now, hint: hint, served: map[cluster.BrokerID]bool{}}
	c.partial = true
	inOrder(
		t.listZnodes,
		t.readBrokers,
		t.electEarly,
		t.pause,
		t.readTheRest,
		t.endReading,
		func(next func()) { c.topicNodes.addIDs(c.topicNames(), next) },
		func(next func()) { c.deletions.mark(t.deleted, next) },
		t.electAndAnnounce,
		t.renewEligible,
		c.reassignments.read,
		c.reassignments.takeOver,
		c.requested.readPreferred,
		func(func()) {
			c.relief.watch()
			c.deletions.advance()
		},
	)
}

// listZnodes lists the brokers and the requests that are stored in znodes, and sets the watches.
func (t *takeover) listZnodes(next func()) {
	t.execute([]registry.Op{
		{Kind: registry.OpChildren, Path: registry.PathBrokerIDs, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathDeleteTopics, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathLogDirEvents, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathISRChanges, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathPreferredElection, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathReassignPartitions, Watch: true},
		{Kind: registry.OpGet, Path: registry.PathDeletedEpochs},
	}, func(results []registry.OpResult) {
		t.brokerNodes = results[0].Children
		t.deleted = results[1].Children
		t.notifications = append(children(registry.PathLogDirEvents, results[2]), children(registry.PathISRChanges, results[3])...)
		t.deletedEpochs = registry.DecodeDeletedEpochs(results[6].Data)
		next()
	})
}

func children(parent string, listing registry.OpResult) []registry.Op {
	var ops []registry.Op
	for _, name := range listing.Children {
		ops = append(ops, registry.Op{Kind: registry.OpDelete, Path: parent + "/" + name, Version: registry.AnyVersion})
	}
	return ops
}

// readBrokers adds the brokers to the model. It immediately sends all brokers the list of brokers
// and the controller, because they ignore a LeaderAndIsr with a leader that they do not know.
func (t *takeover) readBrokers(next func()) {
	ops, ids := brokerReads(t.brokerNodes)
	t.execute(ops, func(results []registry.OpResult) {
		found := t.membership.decode(ids, results)
		for _, id := range ids {
			if broker, ok := found[id]; ok {
				t.adopt(broker)
			}
		}
		t.tellAllBrokers()
		t.flush()
		next()
	})
}

func (t *takeover) adopt(info cluster.Broker) {
	t.addBroker(info, t.now)
	t.changeChannel(ChannelChange{Broker: info})
	b := t.brokers[info.ID]
	if b.Epoch == t.deposed {
		b.refusing = true
		t.membership.logLost(b, "refused")
	} else if b.unresponsive != nil {
		t.membership.logLost(b, string(b.unresponsive.Cause()))
	}
}

// readTheRest lists the topics, and reads all that the model lacks.
func (t *takeover) readTheRest(next func()) {
	t.execute([]registry.Op{{Kind: registry.OpChildren, Path: registry.PathTopics, Watch: true}}, func(results []registry.OpResult) {
		inChunks(t, t.topicNodes.compare(results[0].Children), t.readTopics, func() {
			var parts []*partition
			t.eachPartition(func(p *partition) { parts = append(parts, p) })
			inChunks(t, parts, t.readStates, next)
		})
	})
}

// inChunks reads a list, with a pause after each chunk.
func inChunks[T any](t *takeover, list []T, read func([]T, func()), done func()) {
	if len(list) == 0 {
		done()
		return
	}
	size := min(t.states.chunk, len(list))
	read(list[:size], func() {
		t.pause(func() { inChunks(t, list[size:], read, done) })
	})
}

// readTopics adds the named topics that the model lacks. It also reads their settings, so that no election has to.
func (t *takeover) readTopics(names []string, next func()) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return t.topics[name] != nil })
	t.execute(slices.Concat(topicReads(names), ruleReads(names)), func(results []registry.OpResult) {
		for i, name := range names {
			if found := t.topicNodes.decode(name, &results[i]); found != nil {
				t.elections.decodeRules(found, &results[len(names)+i])
			}
		}
		next()
	})
}

// readStates reads the states that the model lacks.
func (t *takeover) readStates(parts []*partition, next func()) {
	parts = filterPartitions(parts, func(p *partition) bool { return !p.known })
	t.execute(stateReads(parts), func(results []registry.OpResult) {
		for i, p := range parts {
			if results[i].Err != nil {
				continue
			}
			state, err := t.states.decodeState(p.tp, &results[i])
			if err != nil {
				t.log(slog.LevelError, "ignoring an unreadable partition state", "topic", p.tp.Topic, "partition", p.tp.Partition, "error", err)
				continue
			}
			p.state = state
			p.known = true
		}
		next()
	})
}

// endReading deletes the notifications of changes. They are older than all states that were read.
func (t *takeover) endReading(next func()) {
	t.partial = false
	t.log(slog.LevelInfo, "controller state read", "brokers", len(t.brokers), "topics", len(t.topics), "took", t.now.Sub(t.began))
	t.executeIgnoring(t.notifications, next)
}

// electAndAnnounce elects the missing leaders, and tells each broker about all its partitions.
func (t *takeover) electAndAnnounce(next func()) {
	var parts []*partition
	t.eachPartition(func(p *partition) {
		if p.topic.deletion == nil {
			parts = append(parts, p)
		}
	})
	t.elect(parts, func() {
		for _, id := range t.brokerIDs() {
			t.tellMetadata(id, true)
		}
		t.inquiries.ask()
		t.flush()
		next()
	})
}

// elect adjusts those of the partitions that need it, and queues the roles of the others.
func (t *takeover) elect(parts []*partition, next func()) {
	since := t.now
	missing := map[cluster.BrokerID]bool{}
	for _, p := range parts {
		t.note(p)
		hasLeader := p.known && p.state.Leader >= 0
		if hasLeader && !p.announced && !t.leaderOnline(p) {
			missing[p.state.Leader] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		if _, seen := t.ours[id]; !seen { // its registration ended before this controller was elected
			t.log(slog.LevelInfo, "broker lost", "broker", id, "brokerEpoch", cluster.UnknownBrokerEpoch, "evidence", "session",
				"at", t.now.UTC().Format(time.RFC3339Nano))
		}
	}
	unsettled := filterPartitions(parts, t.needsAdjusting)
	t.membership.lingerAbsent(unsettled)
	t.membership.reviewReprieves()
	t.elections.adjust(unsettled, "controller failover", func(electedFrom map[cluster.BrokerID]int) {
		for _, id := range slices.Sorted(maps.Keys(missing)) {
			t.log(slog.LevelInfo, "partitions elected", "broker", id, "partitions", electedFrom[id], "took", t.now.Sub(since))
		}
		t.flush()
		for _, p := range parts {
			if !p.announced {
				p.announced = true
				t.tellLeader(p.assignment.Replicas, p, false)
			}
		}
		next()
	})
}

// renewEligible writes this controller's epoch into the states that the next one would doubt otherwise
// (cluster.PartitionState.DoubtEligible). It decides nothing, so all else stays, also AsOf. A leader learns the new partition
// epoch from the answer to its next request.
func (t *takeover) renewEligible(next func()) {
	var parts []*partition
	var ops []registry.Op
	epoch := t.states.epoch
	t.eachPartition(func(p *partition) {
		state := p.state
		usable := state.Eligible.Any() && state.Eligible.MinEnd != cluster.NoOffset
		if !usable || state.Leader == cluster.NoBroker || state.ControllerEpoch >= epoch {
			return
		}
		state.ControllerEpoch = epoch
		parts = append(parts, p)
		ops = append(ops, registry.Op{
			Kind: registry.OpSet, Path: registry.StatePath(p.tp),
			Data: registry.EncodePartitionState(&state), Version: int32(state.PartitionEpoch),
		})
	})
	if len(ops) == 0 {
		next()
		return
	}
	t.execute(ops, func(results []registry.OpResult) {
		for i, p := range parts {
			if results[i].Err == nil { // otherwise the next change reads the state again
				p.state.ControllerEpoch = epoch
				p.state.PartitionEpoch = cluster.PartitionEpoch(results[i].Version)
			}
		}
		next()
	})
}

func filterPartitions(parts []*partition, keep func(*partition) bool) []*partition {
	var out []*partition
	for _, p := range parts {
		if keep(p) {
			out = append(out, p)
		}
	}
	return out
}
