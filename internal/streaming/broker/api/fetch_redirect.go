package api

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// If metadata arrive while librdkafka 2.16 moves to or from a follower, it can read from one broker and believe that it is at
// the leader. No error makes it leave then. Only the name of a preferred replica does.

// redirectEvery is for how many responses with refusals one names other replicas instead. The errors in between let the
// client ask for metadata, which this broker may lack.
const redirectEvery = 3

func refusedAsNotLeader(p fetched) bool { return errors.Is(p.result.Err, kerr.NotLeaderForPartition) }

// redirectIfStuck is for a consumer with a rack.
func (f *fetch) redirectIfStuck(included []fetched) {
	if slices.ContainsFunc(included, refusedAsNotLeader) && f.request.CountRefusal()%redirectEvery == 0 {
		f.redirect(included)
	}
}

func (f *fetch) redirect(included []fetched) {
	for i := range included {
		p := &included[i]
		if !refusedAsNotLeader(*p) {
			continue
		}
		state, known := f.image.Partition(cluster.TopicPartition{Topic: f.topic(p.partition), Partition: p.partition.Part.TP.Partition})
		if !known {
			continue
		}
		for _, id := range append([]cluster.BrokerID{state.Leader}, state.ISR...) {
			if _, listed := f.image.Endpoint(id, f.request.Listener); listed && id != f.h.id {
				p.result = noRecords(nil)
				p.result.NearReader = &id
				break
			}
		}
	}
}
