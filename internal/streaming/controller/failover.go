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

	brokerNodes, topicNodeNames, deleted []string
	notifications                        []registry.Op // deletes them
}

// failover reads the cluster's state in three batches, and takes over (Kafka:
// KafkaController.onControllerFailover). Then it continues what earlier controllers have begun.
func (c *Core) failover(deposed cluster.BrokerEpoch) {
	t := &takeover{Core: c, deposed: deposed, began: c.now}
	inOrder(
		t.listZnodes,
		t.readBrokersAndTopics,
		t.readStates,
		func(next func()) { c.topicNodes.addIDs(t.topicNodeNames, next) },
		func(next func()) { c.deletions.mark(t.deleted, next) },
		func(next func()) { c.elections.learnRules(t.topicNodeNames, next) },
		t.electAndAnnounce,
		t.renewEligible,
		c.reassignments.read,
		c.reassignments.takeOver,
		c.requested.readPreferred,
		func(func()) { c.deletions.advance() },
	)
}

// listZnodes lists brokers, topics and the requests that are stored in znodes, and sets the watches.
func (t *takeover) listZnodes(next func()) {
	t.execute([]registry.Op{
		{Kind: registry.OpChildren, Path: registry.PathBrokerIDs, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathTopics, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathDeleteTopics, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathLogDirEvents, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathISRChanges, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathPreferredElection, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathReassignPartitions, Watch: true},
		{Kind: registry.OpGet, Path: registry.PathDeletedEpochs},
	}, func(results []registry.OpResult) {
		t.deletedEpochs = registry.DecodeDeletedEpochs(results[7].Data)
		t.brokerNodes = results[0].Children
		t.topicNodeNames = results[1].Children
		t.deleted = results[2].Children
		t.notifications = append(children(registry.PathLogDirEvents, results[3]), children(registry.PathISRChanges, results[4])...)
		next()
	})
}

func (t *takeover) readBrokersAndTopics(next func()) {
	brokerOps, ids := brokerReads(t.brokerNodes)
	t.execute(slices.Concat(brokerOps, topicReads(t.topicNodeNames)), func(results []registry.OpResult) {
		t.adopt(ids, t.topicNodeNames, results, t.deposed)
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

// adopt adds brokers and topics to the model. It immediately sends all brokers the list of brokers
// and the controller, because they ignore a LeaderAndIsr with a leader that they do not know.
func (c *Core) adopt(ids []cluster.BrokerID, names []string, results []registry.OpResult, deposed cluster.BrokerEpoch) {
	found := c.membership.decode(ids, results)
	for _, id := range ids {
		if broker, ok := found[id]; ok {
			c.addBroker(broker, c.now)
			c.changeChannel(ChannelChange{Broker: broker})
			if broker.Epoch == deposed {
				c.brokers[id].refusing = true
				c.membership.logLost(c.brokers[id], "refused")
			} else if found := c.brokers[id].unresponsive; found != nil {
				c.membership.logLost(c.brokers[id], string(found.Cause()))
			}
		}
	}
	c.tellAllBrokers()
	c.flush()
	for i, name := range names {
		c.topicNodes.decode(name, &results[len(ids)+i])
	}
}

// readStates reads the partitions' states. It also deletes the notifications of changes, which have
// become superfluous.
func (t *takeover) readStates(next func()) {
	var parts []*partition
	ops := t.notifications
	t.eachPartition(func(p *partition) {
		parts = append(parts, p)
		ops = append(ops, registry.Op{Kind: registry.OpGet, Path: registry.StatePath(p.tp)})
	})
	t.execute(ops, func(results []registry.OpResult) {
		for i, p := range parts {
			result := &results[len(t.notifications)+i]
			if result.Err != nil {
				continue
			}
			state, err := t.states.decodeState(p.tp, result)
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

// electAndAnnounce elects the missing leaders, and tells each broker about all its partitions.
func (t *takeover) electAndAnnounce(next func()) {
	t.log(slog.LevelInfo, "controller state read", "brokers", len(t.brokers), "topics", len(t.topics), "took", t.now.Sub(t.began))
	var parts []*partition
	since := t.now
	missing := map[cluster.BrokerID]bool{}
	t.eachPartition(func(p *partition) {
		if p.topic.deletion == nil {
			t.note(p)
			parts = append(parts, p)
			if p.known && p.state.Leader >= 0 && !t.leaderOnline(p) {
				missing[p.state.Leader] = true
			}
		}
	})
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		if !t.registered(id) { // its registration ended before this controller was elected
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
				t.tellLeader(p.assignment.Replicas, p, false)
			}
		}
		for _, id := range t.brokerIDs() {
			t.tellMetadata(id, true)
		}
		t.inquiries.ask()
		t.flush()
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
