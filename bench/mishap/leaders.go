package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const lookEvery = 250 * time.Millisecond

// leaders is the history of each partition's leaders, as far as the brokers were seen to know them.
type leaders struct {
	mu    sync.Mutex
	terms map[topicPartition][]term // by rising epoch
}

type topicPartition struct {
	topic     string
	partition int
}

// firstLeader follows schedule.assignment.
func (tp topicPartition) firstLeader() rig.Server { return rig.Broker(tp.partition + 1) }

type term struct {
	leader rig.Server
	epoch  int32
	seen   time.Time
}

// watchLeaders looks at each broker's view until the context ends, because a leader may move and return.
func watchLeaders(ctx context.Context, brokers fleet.Nodes) *leaders {
	l := &leaders{terms: map[topicPartition][]term{}}
	for _, node := range brokers {
		go func() {
			for fleet.Sleep(ctx, lookEvery) == nil {
				if view, err := trial.View(ctx, node); err == nil { // it may be down
					l.note(view)
				}
			}
		}()
	}
	return l
}

func (l *leaders) note(view *kmsg.MetadataResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, topic := range view.Topics {
		for _, p := range topic.Partitions {
			tp := topicPartition{*topic.Topic, int(p.Partition)}
			if terms := l.terms[tp]; p.Leader >= 0 && (terms == nil || terms[len(terms)-1].epoch < p.LeaderEpoch) {
				l.terms[tp] = append(terms, term{rig.Broker(int(p.Leader)), p.LeaderEpoch, time.Now()})
			}
		}
	}
}

// moved reports whether another broker than the first replica has led a partition.
func (l *leaders) moved(tp topicPartition) bool { return len(l.changes(tp)) > 0 }

// at returns the leader of a partition at an instant.
func (l *leaders) at(tp topicPartition, instant time.Time) rig.Server {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range slices.Backward(l.terms[tp]) {
		if t.seen.Before(instant) {
			return t.leader
		}
	}
	return tp.firstLeader()
}

// changeMargin covers how late a new leader is seen here, and how long a client needs to find it.
const changeMargin = 2 * lookEvery

// changes returns when a partition has got another leader.
func (l *leaders) changes(tp topicPartition) (spans []span) {
	l.mu.Lock()
	defer l.mu.Unlock()
	leader := tp.firstLeader()
	for _, t := range l.terms[tp] {
		if t.leader != leader {
			leader, spans = t.leader, append(spans, span{t.seen.Add(-changeMargin), t.seen.Add(changeMargin)})
		}
	}
	return spans
}
