package console

import (
	"context"
	"maps"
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

func readHealth(ctx context.Context, client *admin.Client) (*health, error) {
	state, err := admin.ReadBrokers(ctx, client)
	if err != nil {
		return nil, err
	}
	h := &health{state, map[string]int64{}, map[int32]int64{}, map[string]map[int32]int64{}}
	for _, dir := range state.Directories {
		for _, p := range dir.Replicas {
			logs := h.logs[p.Topic]
			if logs == nil {
				logs = map[int32]int64{}
				h.logs[p.Topic] = logs
			}
			h.topics[p.Topic] += p.Size
			logs[p.Partition] = max(logs[p.Partition], p.Size)
		}
		h.brokers[dir.Broker] += dir.Size()
	}
	return h, nil
}

// probe has the running brokers that did not answer.
type probe struct {
	at     time.Time
	failed map[int32]error // in the last attempt
	silent map[int32]error // in the last two attempts: a broker that has just died is still listed as running
}

func (p probe) next(failed map[int32]error) probe {
	silent := maps.Clone(failed)
	maps.DeleteFunc(silent, func(id int32, _ error) bool { return p.failed[id] == nil })
	return probe{time.Now(), failed, silent}
}

// silentBrokers returns nothing if the last probe is outdated.
func (s *snapshot) silentBrokers() map[int32]error {
	if s.errs[probePart] == nil && time.Since(s.probe.at) < staleAfter {
		return s.probe.silent
	}
	return nil
}

// reachable returns topics without the leaders that do not answer, so that a page does not wait for them.
func (s *snapshot) reachable(topics ...admin.Topic) []admin.Topic {
	return admin.WithoutLeaders(topics, s.silentBrokers())
}

// topicBytes returns the size of all replicas of a topic, or -1 if that is not known. h may be nil.
func (h *health) topicBytes(topic string) int64 {
	if h == nil || h.logs[topic] == nil {
		return -1
	}
	return h.topics[topic]
}

// tiers returns nil for a topic without tiered storage. h may be nil.
func (h *health) tiers(topic string) admin.TopicTiers {
	if h == nil {
		return nil
	}
	return h.Tiers[topic]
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
