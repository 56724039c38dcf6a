package broker

import (
	"context"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/standby/plan"
)

// usableWait limits each wait of AwaitUsable. A partition can need an operator, who needs a broker that has started.
const usableWait = 5 * time.Second

// AwaitUsable waits until a client's first request succeeds without a retry. After a restart, that takes longer than
// Start: leaders have to be elected, followers have to join the ISRs, and coordinators have to load their state.
// It does not wait for a partition with a replica that is down, because that broker may be started next.
// It returns false if it has given up.
func (b *Broker) AwaitUsable(ctx context.Context) bool {
	whole := true // all partitions that this broker leads have their replicas
	for topic := range b.metadata.Image().Topics() {
		for number := range topic.Partitions {
			tp := cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)}
			committed := cluster.Offset(-1)
			settled := func() bool {
				image := b.metadata.Image()
				p, known := image.Partition(tp)
				if known && lacksReplica(image, &p) {
					whole = whole && p.Leader != b.id
					return true
				}
				return !known || image.Alive(p.Leader) && (p.Leader != b.id || b.leadsFully(tp, &p, &committed))
			}
			if !b.awaitStep(ctx, tp.String(), settled) {
				return false
			}
		}
	}
	if !whole { // a coordinator may wait for its followers
		return true
	}
	return b.awaitStep(ctx, "groups and transactions", func() bool { return !b.groups.Loading() && !b.transactions.Loading() })
}

// lacksReplica ignores p.Offline, which can still name a broker that has just started.
func lacksReplica(image *metadata.Image, p *metadata.Partition) bool {
	return slices.ContainsFunc(p.Replicas, func(id cluster.BrokerID) bool { return !image.Alive(id) })
}

// leadsFully reports whether this leader accepts acks=all, and has committed the records that it began with.
// The first call as the leader stores their end in goal.
func (b *Broker) leadsFully(tp cluster.TopicPartition, p *metadata.Partition, goal *cluster.Offset) bool {
	replica, hosted := b.replicas.Describe(tp)
	log := b.logs.Get(tp)
	if !hosted || log == nil || !replica.IsLeader || replica.LeaderEpoch < p.LeaderEpoch {
		return false
	}
	if *goal < 0 {
		*goal = replica.LogEnd
	}
	minimum := int(log.Config().MinInsyncReplicas)
	return len(replica.ISR) >= min(minimum, len(replica.Replicas)) && replica.HighWatermark >= *goal
}

// awaitStep polls, because no single event announces a change of the metadata, of a replica and of a coordinator.
func (b *Broker) awaitStep(ctx context.Context, what string, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			return false
		}
		if time.Since(began) > usableWait {
			b.logger.Warn(`started, but clients may have to wait; "understudy doctor" says why`, "for", what, "waited", usableWait)
			return false
		}
	}
	return true
}

// Role returns the role of the broker's cluster. Only an active one takes writes.
func (b *Broker) Role() plan.Role { return b.standby.Role() }
