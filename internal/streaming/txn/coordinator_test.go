package txn

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn/lifecycle"
)

// slowLog is a partition of __transaction_state. While it is slow, writes complete only with finish.
type slowLog struct {
	batches []record.Batch
	damaged int // the number of a batch that cannot be read; -1: none
	slow    atomic.Bool
	writing []func(error)
}

func (l *slowLog) Append(_ cluster.TopicPartition, data []byte, _ uint64, _ int16, _ time.Duration, done func(error)) {
	batch := record.Batch(slices.Clone(data))
	batch.SetBaseOffset(l.end())
	l.batches = append(l.batches, batch)
	if l.writing = append(l.writing, done); !l.slow.Load() {
		l.finish()
	}
}

func (l *slowLog) finish() {
	done := l.writing
	l.writing = nil
	for _, one := range done {
		one(nil)
	}
}

func (l *slowLog) end() cluster.Offset {
	if len(l.batches) == 0 {
		return 0
	}
	return l.batches[len(l.batches)-1].NextOffset()
}

func (l *slowLog) Read(_ cluster.TopicPartition, from cluster.Offset, _ int, _ []byte) ([]byte, cluster.Offset, cluster.Offset, error) {
	for i, batch := range l.batches {
		if batch.LastOffset() < from {
			continue
		}
		if i == l.damaged {
			return nil, from, l.end(), &host.LostError{Next: batch.NextOffset(), Err: errors.New("damaged")}
		}
		return batch, batch.NextOffset(), l.end(), nil
	}
	return nil, from, l.end(), nil
}

func (l *slowLog) MayLead(cluster.TopicPartition) bool { return true }
func (l *slowLog) Paused() time.Duration               { return 0 }

// stage is a coordinator on a log, in a bubble of package synctest.
type stage struct {
	*Coordinator
	lastID int64
	leader markerLeader
}

// markerLeader leads all partitions, unless it is away, and counts the markers that it writes.
type markerLeader struct {
	away    atomic.Bool
	written atomic.Int32
}

func (l *markerLeader) LeaderOf(cluster.TopicPartition) (cluster.BrokerID, bool) {
	if l.away.Load() {
		return cluster.NoBroker, true
	}
	return 1, true
}

func (l *markerLeader) WriteMarkers(_ context.Context, _ cluster.BrokerID, markers []Marker, done func([]MarkerResult, error)) {
	var results []MarkerResult
	for _, m := range markers {
		l.written.Add(int32(len(m.Partitions)))
		results = append(results, MarkerResult{Errs: make([]*kerr.Error, len(m.Partitions))})
	}
	done(results, nil)
}

func newStage(t *testing.T, log *slowLog) *stage {
	s := &stage{}
	markers := NewMarkerWriter(&s.leader, background.New(), slog.New(slog.DiscardHandler))
	t.Cleanup(markers.Close)
	s.Coordinator = New(Config{
		Markers: markers,
		Log:     log, Partitions: func() int32 { return 1 }, MaxTimeout: time.Hour, Expiration: time.Hour, ExpirationInterval: time.Hour,
		LoadBufferBytes: 1 << 20, WriteTimeout: time.Second, MessageMaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(s.Close)
	s.OnElection(0, 1)
	synctest.Wait()
	return s
}

type initResult struct {
	producer lifecycle.Producer
	err      error
}

// initialise sends an InitProducerId. The result arrives when the request is answered.
func (s *stage) initialise() <-chan initResult {
	answer := make(chan initResult, 1)
	s.InitProducerID("tx", time.Minute, lifecycle.Producer{ID: -1, Epoch: -1}, func(done func(int64, error)) {
		s.lastID++
		done(s.lastID, nil)
	}, func(p lifecycle.Producer, err error) { answer <- initResult{p, err} })
	return answer
}

func (s *stage) mustInitialise(t *testing.T) lifecycle.Producer {
	t.Helper()
	select {
	case result := <-s.initialise():
		if result.err != nil {
			t.Fatal(result.err)
		}
		return result.producer
	default:
		t.Fatal("no answer")
	}
	return lifecycle.Producer{}
}

// An application starts again while its transactional id expires. It gets a new producer.
func TestInitialisedWhileExpiring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{damaged: -1}
		s := newStage(t, log)
		first := s.mustInitialise(t)
		log.slow.Store(true)
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		waiting := s.initialise()
		log.slow.Store(false)
		log.finish()
		select {
		case result := <-waiting:
			if result.err != nil || result.producer.ID == first.ID {
				t.Errorf("got %v, %v after producer %v", result.producer, result.err, first)
			}
		default:
			t.Error("no answer")
		}
	})
}

// The broker ceases to be the coordinator while it aborts the transaction of an earlier producer.
func TestInitialisedWhileResigning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{damaged: -1}
		s := newStage(t, log)
		s.AddPartitions("tx", s.mustInitialise(t), []cluster.TopicPartition{{Topic: "t"}}, func(code *kerr.Error) {
			if code != nil {
				t.Error(code)
			}
		})
		log.slow.Store(true)
		waiting := s.initialise()
		s.OnResignation(0, 2)
		log.finish()
		select {
		case result := <-waiting:
			if !errors.Is(result.err, kerr.NotCoordinator) {
				t.Errorf("got %v, %v", result.producer, result.err)
			}
		default:
			t.Error("no answer")
		}
	})
}

// The log has lost a record of the id. Its producer may have used any epoch since the one before, so
// the next producer has another id. The ids of the partition can be used.
func TestRecordsAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{damaged: -1}
		first := newStage(t, log).mustInitialise(t)
		newStage(t, log).mustInitialise(t)
		log.damaged = 1
		s := newStage(t, log)
		s.lastID = 100
		var code *kerr.Error
		s.AddPartitions("tx", first, []cluster.TopicPartition{{Topic: "t"}}, func(c *kerr.Error) { code = c })
		if !errors.Is(code, kerr.ProducerFenced) {
			t.Errorf("the earlier producer got %v", code)
		}
		if next := s.mustInitialise(t); next.ID != 101 || next.Epoch != 0 {
			t.Errorf("the next producer is %v", next)
		}
		if again := s.mustInitialise(t); again.ID != 101 || again.Epoch != 1 {
			t.Errorf("the one after it is %v", again)
		}
	})
}

// A broker is elected again while a marker waits for a leader. It loads the transaction and sends the
// marker. A second one, from its earlier term, could end the producer's next transaction.
func TestMarkersOfAnEarlierTermAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, &slowLog{damaged: -1})
		s.leader.away.Store(true)
		producer := s.mustInitialise(t)
		s.AddPartitions("tx", producer, []cluster.TopicPartition{{Topic: "t"}}, func(*kerr.Error) {})
		s.End("tx", producer, true, false, nil, func(lifecycle.Producer, error) {})
		s.OnResignation(0, 2)
		s.OnElection(0, 3)
		synctest.Wait()
		s.leader.away.Store(false)
		time.Sleep(time.Second)
		if state, _, _ := s.Describe("tx"); state.Status != lifecycle.CompleteCommit || s.leader.written.Load() != 1 {
			t.Errorf("the transaction is %v, after %d markers", state.Status, s.leader.written.Load())
		}
	})
}
