package fetcher

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// heldLeader lets a test be the reader of a connection.
type heldLeader struct {
	peers.Connection
	requests chan func(kmsg.Response, error)
}

func (l heldLeader) Start(_ kmsg.Request, done func(kmsg.Response, error)) { l.requests <- done }
func (heldLeader) Received() int64                                         { return 0 }

func answerWith(code int16) *kmsg.FetchResponse {
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: code}}}}}
}

type countingSink struct{ taken, outOfRange int }

func (*countingSink) Position() Position { return Position{} }

func (s *countingSink) Take(Fetched) (Position, error) {
	s.taken++
	return Position{Offset: cluster.Offset(s.taken)}, nil
}

func (s *countingSink) OutOfRange(_ context.Context, from Position, _ peers.Partition) (Position, error) {
	s.outOfRange++
	return from, nil
}

func TestTheReaderContinuesUntilSomethingHasToWait(t *testing.T) {
	for _, end := range []string{"out of range", "stop", "timeout"} {
		synctest.Test(t, func(t *testing.T) {
			leader, sink := heldLeader{requests: make(chan func(kmsg.Response, error), 1)}, &countingSink{}
			f := &fetcher{
				Config: &Config{Runner: background.New(), Prompt: true, Timeout: time.Minute, CheckEvery: time.Second},
				logger: slog.New(slog.DiscardHandler), wake: queue.NewSignal(), parts: map[cluster.TopicPartition]*fetchState{}, client: leader,
				set: &Set{},
			}
			f.add(Order{Sink: sink}, Position{})
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error)
			go func() { ended <- f.fetch(ctx) }()
			for range 3 { // longer than the timeout of one request
				time.Sleep(40 * time.Second)
				if (<-leader.requests)(answerWith(0), nil); len(leader.requests) != 1 {
					t.Fatalf("%s: the reader has not sent the next request", end)
				}
			}
			answer, outOfRange := <-leader.requests, 0
			switch end {
			case "out of range":
				outOfRange++
				answer(answerWith(kerr.OffsetOutOfRange.Code), nil)
			case "stop":
				stop()
			}
			if err := <-ended; (err == nil) != (outOfRange > 0) {
				t.Errorf("%s: %v", end, err)
			}
			if answer(answerWith(0), nil); *sink != (countingSink{3, outOfRange}) || len(leader.requests) > 0 {
				t.Errorf("%s: the sink has %+v, and %d requests follow", end, *sink, len(leader.requests))
			}
		})
	}
}
