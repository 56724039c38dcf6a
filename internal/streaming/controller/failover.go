package controller

import (
	"log/slog"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// failover reads the cluster's state in three batches, and takes over (Kafka:
// KafkaController.onControllerFailover). The first batch lists brokers, topics and requests that
// are stored in znodes. The second reads brokers and topics, and the third the partitions' states.
// deposed is the broker epoch of a dead controller, or 0. Its registration may exist for some time
// after its process.
func (c *Core) failover(deposed cluster.BrokerEpoch) {
	since := c.now
	c.execute([]registry.Op{
		{Kind: registry.OpChildren, Path: registry.PathBrokerIDs, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathTopics, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathDeleteTopics, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathLogDirEvents, Watch: true},
		{Kind: registry.OpChildren, Path: registry.PathISRChanges, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathPreferredElection, Watch: true},
		{Kind: registry.OpExists, Path: registry.PathReassignPartitions, Watch: true},
	}, func(results []registry.OpResult) {
		names, deleted := results[1].Children, results[2].Children
		brokerOps, ids := brokerReads(results[0].Children)
		notes := append(children(registry.PathLogDirEvents, results[3]), children(registry.PathISRChanges, results[4])...)
		c.execute(slices.Concat(brokerOps, topicReads(names)), func(results []registry.OpResult) {
			c.adopt(ids, names, results, deposed)
			c.readStates(notes, func() {
				c.topicNodes.addIDs(names, func() {
					c.deletions.mark(deleted, func() {
						c.log(slog.LevelInfo, "controller state read", "brokers", len(c.brokers), "topics", len(c.topics), "took", c.now.Sub(since))
						c.takeOver()
					})
				})
			})
		})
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
			c.addBroker(broker)
			c.changeChannel(ChannelChange{Broker: broker})
			if broker.Epoch == deposed {
				c.brokers[id].suspected = true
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
func (c *Core) readStates(notes []registry.Op, then func()) {
	var parts []*partition
	ops := notes
	c.eachPartition(func(p *partition) {
		parts = append(parts, p)
		ops = append(ops, registry.Op{Kind: registry.OpGet, Path: registry.StatePath(p.tp)})
	})
	c.execute(ops, func(results []registry.OpResult) {
		for i, p := range parts {
			result := &results[len(notes)+i]
			if result.Err != nil {
				continue
			}
			state, err := decodeState(p.tp, result)
			if err != nil {
				c.log(slog.LevelError, "ignoring an unreadable partition state", "topic", p.tp.Topic, "partition", p.tp.Partition, "error", err)
				continue
			}
			p.state, p.known = state, true
			p.status = statusOffline
			if c.leaderOnline(p) {
				p.status = statusOnline
			}
		}
		then()
	})
}

// takeOver elects the missing leaders, and tells each broker about all its partitions. Then it
// continues what earlier controllers have begun.
func (c *Core) takeOver() {
	var parts []*partition
	since := c.now
	missing := map[cluster.BrokerID]bool{}
	c.eachPartition(func(p *partition) {
		if p.topic.deletion == nil {
			parts = append(parts, p)
			if p.known && p.state.Leader >= 0 && !c.leaderOnline(p) {
				missing[p.state.Leader] = true
			}
		}
	})
	for _, id := range sortedIDs(missing) {
		if !c.registered(id) { // its registration ended before this controller was elected
			c.log(slog.LevelInfo, "broker lost", "broker", id, "brokerEpoch", cluster.UnknownBrokerEpoch, "evidence", "session",
				"at", c.now.UTC().Format(time.RFC3339Nano))
		}
	}
	unsettled := filterPartitions(parts, c.needsAdjusting)
	c.elections.adjust(unsettled, "controller failover", func(electedFrom map[cluster.BrokerID]int) {
		for _, id := range sortedIDs(missing) {
			c.log(slog.LevelInfo, "partitions elected", "broker", id, "partitions", electedFrom[id], "took", c.now.Sub(since))
		}
		c.flush()
		for _, p := range parts {
			if p.known {
				c.tellLeader(p.assignment.Replicas, p, false)
			}
		}
		for _, id := range c.brokerIDs() {
			c.tellMetadata(id, true)
		}
		c.inquiries.ask()
		c.flush()
		c.reassignments.read(func() {
			c.reassignments.resume(nil, func() {
				c.requested.readPreferred(func() {
					c.deletions.advance()
				})
			})
		})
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

func sortedIDs(set map[cluster.BrokerID]bool) []cluster.BrokerID {
	ids := make([]cluster.BrokerID, 0, len(set))
	for id := range set {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}
