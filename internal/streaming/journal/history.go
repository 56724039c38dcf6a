package journal

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// history finds the elections of a partition without a visit to all changes. It has them by topic, oldest first.
type history map[string][]mention

// mention is a change that names some partitions of a topic.
type mention struct {
	wave   int // its place in the list of waves
	change *Change
	spans  Spans
}

func historyOf(waves []Wave) history {
	h := history{}
	for w := range waves {
		for c := range waves[w].Changes {
			change := &waves[w].Changes[c]
			for topic, spans := range change.Partitions { // any order: each topic has its own list
				h[topic] = append(h[topic], mention{w, change, spans})
			}
		}
	}
	return h
}

// last returns the first change of the last wave that names a partition, or nil.
func (h history) last(tp cluster.TopicPartition) (found *mention) {
	mentions := h[tp.Topic]
	for i := range slices.Backward(mentions) {
		if found != nil && mentions[i].wave != found.wave {
			break
		}
		if mentions[i].spans.Contains(tp.Partition) {
			found = &mentions[i]
		}
	}
	return found
}

// sequel returns a partition's next decision after some wave, or the zero value.
type sequel func(cluster.TopicPartition) Decision

func (h history) after(wave int) sequel {
	return func(tp cluster.TopicPartition) Decision {
		for _, m := range h[tp.Topic] {
			if m.wave > wave && m.spans.Contains(tp.Partition) {
				return m.change.Decision
			}
		}
		return Decision{}
	}
}
