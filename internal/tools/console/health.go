package console

import (
	"context"
	"time"

	"understudy/internal/tools/admin"
)

// health is what doctor reads of the brokers.
type health struct {
	*admin.ClusterState
	topics  map[string]int64 // bytes of all replicas
	brokers map[int32]int64
	logs    map[string]map[int32]int64 // bytes of the largest replica of each partition, by topic
}

func newHealth(state *admin.ClusterState) *health {
	h := &health{state, map[string]int64{}, map[int32]int64{}, map[string]map[int32]int64{}}
	for _, dir := range state.Directories {
		for topic, partitions := range dir.Topics {
			logs := h.logs[topic]
			if logs == nil {
				logs = make(map[int32]int64, len(partitions))
				h.logs[topic] = logs
			}
			for number, p := range partitions {
				h.topics[topic] += p.Size
				h.brokers[dir.Broker] += p.Size
				logs[number] = max(logs[number], p.Size)
			}
		}
	}
	return h
}

func (v *viewer) readHealth(ctx context.Context, _ *health) (*health, error) {
	client, err := v.clientOf(ctx, &v.bulk)
	if err != nil {
		return nil, err
	}
	state, err := admin.ReadBrokers(ctx, client)
	if err != nil {
		return nil, err
	}
	return newHealth(state), nil
}

func (v *viewer) healthTTL(last *health) time.Duration {
	return max(5*time.Second, v.ensemble.pace.ttl(partitionsIn(last.ClusterState), thoroughTTL))
}

// probeTTL is the time between two attempts to reach each broker.
const probeTTL = 2 * time.Second

// probe has the running brokers that did not answer.
type probe struct {
	at     time.Time
	failed map[int32]error // in the last attempt
	silent map[int32]error // in the last two attempts: a broker that has just died is still listed as running
}

func (v *viewer) readProbe(ctx context.Context, last *probe) (*probe, error) {
	running, err := v.liveBrokers.get(ctx)
	if err != nil {
		return nil, err
	}
	client, err := v.quick.client(ctx, running)
	if err != nil {
		return nil, err
	}
	p := &probe{failed: running.Probe(ctx, client), at: time.Now(), silent: map[int32]error{}}
	for id, err := range p.failed {
		if last != nil && last.failed[id] != nil {
			p.silent[id] = err
		}
	}
	return p, nil
}

// silentBrokers returns nothing if the last probe is outdated.
func (v *viewer) silentBrokers() map[int32]error {
	if p, err := v.probe.peek(); err == nil && time.Since(p.at) < staleAfter {
		return p.silent
	}
	return nil
}

// reachable returns topics without the leaders that do not answer, so that a page does not wait for them.
func (v *viewer) reachable(topics ...admin.Topic) []admin.Topic {
	return admin.WithoutLeaders(topics, v.silentBrokers())
}

// topicBytes returns the size of all replicas of a topic, or -1 if that is not known. h may be nil.
func (h *health) topicBytes(topic string) int64 {
	if h == nil || h.logs[topic] == nil {
		return -1
	}
	return h.topics[topic]
}

// logBytes is like topicBytes for the largest replica of a partition.
func (h *health) logBytes(topic string, partition int32) int64 {
	if h != nil {
		if size, found := h.logs[topic][partition]; found {
			return size
		}
	}
	return -1
}
