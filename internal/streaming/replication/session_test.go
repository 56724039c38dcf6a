package replication

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// sessionClient is a follower, as its leader sees it: broker 2 fetches from broker 1 in a session.
// It counts the records, and has no log.
type sessionClient struct {
	t         testing.TB
	c         *testCluster
	id, epoch int32
	parts     map[int32]*clientPart
	changed   map[*clientPart]bool // the next request names them
}

type clientPart struct {
	tp            cluster.TopicPartition
	epoch         cluster.LeaderEpoch
	offset        cluster.Offset
	highWatermark cluster.Offset
}

func newSessionClient(c *testCluster, partitions int32) *sessionClient {
	s := &sessionClient{t: c.t, c: c, parts: map[int32]*clientPart{}, changed: map[*clientPart]bool{}}
	for number := range partitions {
		p := &clientPart{tp: cluster.TopicPartition{Topic: "t", Partition: number}}
		c.elect(p.tp, 1, ids(1, 2), 1)
		s.parts[number], s.changed[p] = p, true
	}
	return s
}

// open returns the session's next fetch.
func (s *sessionClient) open() *sessionFetch {
	s.t.Helper()
	request := kmsg.NewPtrFetchRequest()
	request.SessionID, request.SessionEpoch, request.ReplicaState.Epoch = s.id, s.epoch, 200
	topic := kmsg.FetchRequestTopic{Topic: "t"}
	for p := range s.changed {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.CurrentLeaderEpoch, part.FetchOffset = p.tp.Partition, int32(p.epoch), int64(p.offset)
		part.LastFetchedEpoch, part.PartitionMaxBytes = -1, 1<<20
		topic.Partitions = append(topic.Partitions, part)
	}
	clear(s.changed)
	request.Topics = append(request.Topics, topic)
	fetch, err := s.c.brokers[1].sessions.open(12, request, true, time.Unix(1000, 0)) // no time for reviews
	if err != nil {
		s.t.Error(err)
		return &sessionFetch{}
	}
	s.id = fetch.SessionID()
	s.epoch++
	return fetch
}

// start sends the next fetch.
func (s *sessionClient) start(maxWait time.Duration) <-chan []FetchResult {
	s.t.Helper()
	return s.send(s.open(), maxWait)
}

func (s *sessionClient) send(fetch *sessionFetch, maxWait time.Duration) <-chan []FetchResult {
	request := FetchRequest{Caller: Follower, Replica: 2, ReplicaEpoch: 200, MaxWait: maxWait, MinBytes: 1, MaxBytes: 1 << 20, LeaderOnly: true}
	fetch.request(&request, func(*FetchPart) error { return nil })
	done := make(chan []FetchResult, 1)
	s.c.brokers[1].manager.Fetch(request, func(results []FetchResult) {
		done <- slices.DeleteFunc(results, func(result FetchResult) bool { return !fetch.hasNews(result.Session, &result) })
	})
	return done
}

// take returns the partitions in a response.
func (s *sessionClient) take(done <-chan []FetchResult) map[int32]FetchResult {
	s.t.Helper()
	got := map[int32]FetchResult{}
	select {
	case results := <-done:
		for _, result := range results {
			p := s.parts[result.Session.Part.TP.Partition]
			if _, twice := got[p.tp.Partition]; twice {
				s.t.Errorf("%v is in the response twice", p.tp)
			}
			got[p.tp.Partition] = result
			if result.Err != nil {
				continue
			}
			p.highWatermark = result.HighWatermark
			if result.Slice != nil {
				if result.Slice.FirstOffset() != p.offset {
					s.t.Errorf("%v: records from %d, asked from %d", p.tp, result.Slice.FirstOffset(), p.offset)
				}
				p.offset = result.Slice.NextOffset()
				s.changed[p] = true
				_ = result.Slice.Close()
			}
		}
	case <-time.After(10 * time.Second):
		s.t.Fatal("the fetch was never answered")
	}
	return got
}

// fetchUntilQuiet fetches until every partition is quiet.
func (s *sessionClient) fetchUntilQuiet() {
	s.t.Helper()
	for range 10 {
		s.take(s.start(0))
		if len(s.changed) == 0 && waitersOf(s.c.brokers[1].manager) == len(s.parts) {
			return
		}
	}
	s.t.Fatal("the session does not fall quiet")
}

func waitersOf(m *Manager) (count int) {
	for _, h := range m.partitions.all() {
		h.mu.Lock()
		for w := h.waiters.head; w != nil; w = w.next {
			count++
		}
		h.mu.Unlock()
	}
	return count
}

// A quiet partition is in no request, and an append to it wakes the fetch that waits.
func TestQuietPartitionIsWokenByAppend(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 20)
	if got := s.take(s.start(0)); len(got) != 20 {
		t.Fatalf("the first answer has %d partitions", len(got))
	}
	s.fetchUntilQuiet()
	done := s.start(time.Minute)
	appended := c.produce(1, s.parts[3].tp, AcksAll, "x")
	if got := s.take(done); len(got) != 1 || s.parts[3].offset != 1 {
		t.Fatalf("answer %v, next offset %d", got, s.parts[3].offset)
	}
	s.take(s.start(0)) // tells the leader the new offset
	if result := c.await(appended); result.Err != nil {
		t.Fatal(result.Err)
	}
	s.fetchUntilQuiet()
	if s.parts[3].highWatermark != 1 {
		t.Errorf("high watermark %d", s.parts[3].highWatermark)
	}
}

// A partition that is woken while no fetch waits is in the next fetch, although it does not name
// it.
func TestQuietPartitionIsWokenBetweenFetches(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 3)
	s.fetchUntilQuiet()
	appended := c.produce(1, s.parts[1].tp, AcksAll, "x")
	if got := s.take(s.start(time.Minute)); len(got) != 1 || s.parts[1].offset != 1 {
		t.Fatalf("%v", got)
	}
	s.take(s.start(0))
	if result := c.await(appended); result.Err != nil {
		t.Fatal(result.Err)
	}
}

func TestQuietPartitionIsWokenByNewEpoch(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 3)
	s.fetchUntilQuiet()
	done := s.start(time.Minute)
	c.elect(s.parts[2].tp, 1, ids(1, 2), 1)
	if got := s.take(done); len(got) != 1 || !errors.Is(got[2].Err, kerr.FencedLeaderEpoch) {
		t.Fatalf("%+v", got)
	}
	s.parts[2].epoch = 1
	s.changed[s.parts[2]] = true
	s.fetchUntilQuiet()
}

// A follower drops a response that arrives after it has changed the epoch. On an idle partition, no
// later event would bring it the high watermark of that response.
func TestNewEpochGetsTheHighWatermarkAgain(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 3)
	s.fetchUntilQuiet()
	c.elect(s.parts[2].tp, 1, ids(1, 2), 1)
	s.parts[2].epoch = 1
	s.changed[s.parts[2]] = true
	got := s.take(s.start(0))
	if result, sent := got[2]; len(got) != 1 || !sent || result.Err != nil {
		t.Fatalf("%+v", got)
	}
}

// A request may name a partition that is quiet, with another offset: it is fetched once.
func TestQuietPartitionNamedAgain(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 2)
	s.fetchUntilQuiet()
	appended := c.produce(1, s.parts[0].tp, AcksAll, "x", "y")
	s.take(s.start(time.Minute))
	s.fetchUntilQuiet()
	if result := c.await(appended); result.Err != nil {
		t.Fatal(result.Err)
	}
	s.parts[0].offset = 0
	s.changed[s.parts[0]] = true
	if got := s.take(s.start(time.Minute)); len(got) != 1 || s.parts[0].offset != 2 {
		t.Fatalf("%+v, next offset %d", got, s.parts[0].offset)
	}
}

// A partition is woken after the next request has named it, and before that fetch begins. The fetch
// finds no news there, and must wait for the next event.
func TestPartitionWokenBeforeItsFetchDoesNotEndTheWait(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 2)
	s.fetchUntilQuiet()
	s.changed[s.parts[0]] = true
	next := s.open()
	effects := takeEffects()
	h := c.brokers[1].manager.partitions.get(s.parts[0].tp)
	h.mu.Lock()
	h.waiters.wakeSessions(effects)
	h.mu.Unlock()
	effects.run()
	done := s.send(next, time.Minute)
	c.produce(1, s.parts[0].tp, AcksLeader, "x")
	if got := s.take(done); len(got) != 1 || s.parts[0].offset != 1 {
		t.Fatalf("%+v, next offset %d", got, s.parts[0].offset)
	}
}

func TestEndedSessionLeavesNoWaiters(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, 5)
	s.fetchUntilQuiet()
	s.changed[s.parts[1]] = true
	late := s.open()
	c.brokers[1].sessions.remove(s.id)
	s.take(s.send(late, 0)) // no partition may become quiet now
	if count := waitersOf(c.brokers[1].manager); count != 0 {
		t.Fatalf("%d waiters are left", count)
	}
}

// The producers' acks=all depend on the session alone, so a lost wake-up leaves a producer waiting.
// In the end the client has all records and high watermarks.
func TestSessionMissesNothing(t *testing.T) {
	const partitions, producers, appends = 50, 4, 150
	c := newTestCluster(t, 1, nil)
	s := newSessionClient(c, partitions)
	stop := make(chan struct{})
	var fetching, producing sync.WaitGroup
	fetching.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				s.take(s.start(20 * time.Millisecond))
			}
		}
	})
	for producer := range producers {
		producing.Go(func() {
			for i := range appends {
				number := int32((i*7 + producer*13) % partitions)
				tp := cluster.TopicPartition{Topic: "t", Partition: number}
				select {
				case result := <-c.produce(1, tp, AcksAll, fmt.Sprint(i)):
					if result.Err != nil {
						t.Errorf("%v: %v", tp, result.Err)
					}
				case <-time.After(20 * time.Second):
					t.Errorf("%v: never acknowledged", tp)
					return
				}
			}
		})
	}
	producing.Wait()
	close(stop)
	fetching.Wait()
	s.fetchUntilQuiet()
	total := cluster.Offset(0)
	for number, p := range s.parts {
		end := c.describe(1, p.tp)
		if p.offset != end.LogEnd || p.highWatermark != end.HighWatermark || end.HighWatermark != end.LogEnd {
			t.Errorf("partition %d: fetched to %d, told high watermark %d; leader %+v", number, p.offset, p.highWatermark, end)
		}
		total += p.offset
	}
	if total != producers*appends {
		t.Errorf("%d records of %d", total, producers*appends)
	}
}

// BenchmarkIdleSession measures the cost of an idle follower's fetch, by the session's partitions.
func BenchmarkIdleSession(b *testing.B) {
	for _, partitions := range []int32{10, 1000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			c := newTestCluster(b, 1, nil)
			s := newSessionClient(c, partitions)
			s.fetchUntilQuiet()
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				s.take(s.start(0))
			}
		})
	}
}
