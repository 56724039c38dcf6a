package fetcher

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// buildLocked builds the next request. It names all partitions that are ready if the leader is to
// open a session, otherwise those that have changed.
func (f *fetcher) buildLocked() *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	version := int16(fetchVersion)
	if f.nameless > 0 {
		version = fetchVersionWithoutID
	}
	// The session of a leader before Kafka 3.1 knows topics by name. It cannot exchange one for its successor.
	// And no session answers for an idle partition that it has already, although a new reader may wait for that.
	renew := slices.ContainsFunc(f.forgotten, func(old *fetchState) bool {
		again := f.parts[old.TP]
		return again != nil && (again.TopicID != old.TopicID || again.replica == nil)
	})
	if version != f.version || renew {
		f.version, f.sessionEpoch = version, 0
	}
	request.SetVersion(version)
	request.ReplicaID = int32(f.ReplicaID)
	if version == fetchVersion { // kmsg would write this tag in the older one, too, and Apache's broker then hangs up
		request.ReplicaState.ID = request.ReplicaID
		if f.BrokerEpoch != nil {
			request.ReplicaState.Epoch = int64(f.BrokerEpoch())
		}
	}
	request.MaxWaitMillis = int32(f.chooseWaitLocked().Milliseconds())
	request.MinBytes = f.MinBytes
	request.MaxBytes = f.TotalMaxBytes - f.forgone
	request.SessionID, request.SessionEpoch = f.sessionID, f.sessionEpoch
	if f.Sessionless {
		request.SessionEpoch = -1
	}

	builder := fetchBuilder{f: f, request: request}
	if f.sessionEpoch == 0 {
		for _, state := range f.allLocked() {
			state.session = false
			if state.retryAt.IsZero() {
				builder.add(state)
			}
		}
	} else {
		for _, forgotten := range f.forgotten {
			// A leader first adds partitions and then forgets others (FetchSession.update). It
			// would permanently forget a partition that this request adds again in a newer leader
			// epoch.
			if again := f.parts[forgotten.TP]; again != nil && again.retryAt.IsZero() {
				continue
			}
			builder.forget(forgotten.TP, forgotten.TopicID)
		}
		for _, state := range f.changed {
			switch {
			case state.removed:
			case !state.retryAt.IsZero():
				if state.session {
					state.session = false
					builder.forget(state.TP, state.TopicID)
				}
			case !state.session || state.sent != state.next || state.sentStart != state.savedStart:
				builder.add(state)
			}
		}
	}
	for _, state := range f.changed {
		state.listed = false
	}
	clear(f.changed)
	f.changed, f.forgotten = f.changed[:0], f.forgotten[:0]
	f.urgent = false
	if f.saving { // a DeleteRecords may wait for the request after this one
		request.MaxWaitMillis = min(request.MaxWaitMillis, int32(shortFetchWait.Milliseconds()))
	}
	return request
}

// shortWaitPerPart lengthens shortFetchWait for a large session. In a wave of elections, each request makes the leader look
// at thousands of partitions, which must not take the time that it needs for their new roles.
const shortWaitPerPart = 8 * time.Microsecond

// chooseWaitLocked returns how long the leader may hold the next request, and sets its grace.
func (f *fetcher) chooseWaitLocked() time.Duration {
	now, wait := f.Runner.Now(), f.MaxWait
	if f.asked = now; f.urgent {
		f.grown = now
	}
	switch {
	case len(f.parts) >= manyPartitions && now.Sub(f.grown) < shortFetchPeriod:
		wait, f.grace = min(wait, max(shortFetchWait, time.Duration(len(f.parts))*shortWaitPerPart)), longPreemptGrace
	case len(f.parts) >= hugeSession:
		wait, f.grace = min(wait, hugeWait), longPreemptGrace
	default:
		f.grace = preemptGrace
	}
	// The leader answers by the time that a delayed partition is to be tried again. So it joins the
	// next request, and does not interrupt this one.
	if retry := f.nextRetryLocked(); !retry.IsZero() {
		wait = min(wait, max(retry.Sub(now), 0)+time.Millisecond)
	}
	return wait
}

// allLocked returns the partitions by topic and number.
func (f *fetcher) allLocked() []*fetchState {
	return slices.SortedFunc(maps.Values(f.parts), func(a, b *fetchState) int { return a.TP.Compare(b.TP) })
}

// topicKey has the id, because a deleted topic can still be fetched next to its successor.
type topicKey struct {
	topic string
	id    cluster.TopicID
}

// fetchBuilder groups partitions by topic.
type fetchBuilder struct {
	f         *fetcher
	request   *kmsg.FetchRequest
	topics    map[topicKey]int // index into request.Topics
	forgotten map[topicKey]int // index into request.ForgottenTopics
}

func (b *fetchBuilder) add(state *fetchState) {
	tp := state.TP
	key := topicKey{topic: tp.Topic, id: state.TopicID}
	at, found := b.topics[key]
	if !found {
		if b.topics == nil {
			b.topics = map[topicKey]int{}
		}
		at = len(b.request.Topics)
		b.topics[key] = at
		b.request.Topics = append(b.request.Topics, kmsg.FetchRequestTopic{Topic: tp.Topic, TopicID: state.TopicID})
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = tp.Partition
	part.CurrentLeaderEpoch = int32(state.Epoch)
	part.FetchOffset = int64(state.next.Offset)
	part.LastFetchedEpoch = int32(state.next.LastEpoch)
	part.LogStartOffset = int64(b.f.acknowledgeStartLocked(state))
	part.PartitionMaxBytes = b.f.PartitionMaxBytes
	topic := &b.request.Topics[at]
	topic.Partitions = append(topic.Partitions, part)
	state.sent, state.session = state.next, true
}

func (b *fetchBuilder) forget(tp cluster.TopicPartition, id cluster.TopicID) {
	key := topicKey{topic: tp.Topic, id: id}
	if at, found := b.forgotten[key]; found {
		topic := &b.request.ForgottenTopics[at]
		topic.Partitions = append(topic.Partitions, tp.Partition)
		return
	}
	if b.forgotten == nil {
		b.forgotten = map[topicKey]int{}
	}
	b.forgotten[key] = len(b.request.ForgottenTopics)
	topic := kmsg.FetchRequestForgottenTopic{Topic: tp.Topic, TopicID: id, Partitions: []int32{tp.Partition}}
	b.request.ForgottenTopics = append(b.request.ForgottenTopics, topic)
}
