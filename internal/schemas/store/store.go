package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/schemas/catalog"
)

const (
	// readPatience is how long a read waits for the brokers before it tries what is in memory.
	readPatience = time.Second
	// The pauses between attempts double from the first value to the second.
	pauseMin, pauseMax = 2 * time.Millisecond, 250 * time.Millisecond
)

// Config says where the catalog is stored.
type Config struct {
	Client *kgo.Client // the caller closes it after the store
	Topic  string
	Empty  *catalog.Catalog // has the formats
	Logger *slog.Logger

	Group        string // of other registries on the topic; "": none is known
	SearchGroups bool   // they may have another one
}

// Store is safe for concurrent use.
type Store struct {
	Config
	view atomic.Pointer[view] // nil until the topic has been read once

	stop    context.CancelFunc
	stopped chan struct{}
	wake    chan struct{} // holds one call for the reader; further ones are dropped
	mu      struct {
		sync.Mutex
		next         *round // has not begun
		failure      error  // of the last round
		failingSince time.Time
	}

	turn      chan struct{} // holds the one writer
	writer    link          // belongs to the holder of turn
	compacted location      // likewise; where the policy was last found right
	pending   atomic.Pointer[attempt]
}

// round is one attempt to read up to the end of the topic.
type round struct {
	done chan struct{}
	err  error
}

// Open returns immediately, and reads the topic in the background.
func Open(config Config) *Store {
	ctx, stop := context.WithCancel(context.Background())
	s := &Store{Config: config, stop: stop, stopped: make(chan struct{}), wake: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	s.mu.next, s.writer.client = &round{done: make(chan struct{})}, config.Client
	go s.run(ctx)
	return s
}

// Close ends the reading. Calls that wait for it return an error.
func (s *Store) Close() {
	s.stop()
	<-s.stopped
}

// run makes a round whenever a request waits for one, and repeats it after a failure that may pass.
func (s *Store) run(ctx context.Context) {
	defer close(s.stopped)
	r, pause := reader{Store: s, link: link{client: s.Client}}, pauseMin
	for ctx.Err() == nil {
		s.mu.Lock()
		current := s.mu.next
		s.mu.next = &round{done: make(chan struct{})}
		s.mu.Unlock()
		current.err = r.catchUp(ctx)
		s.noteOutcome(current.err)
		close(current.done)
		if current.err != nil {
			if pause = sleep(ctx, pause); !isFinal(current.err) {
				continue
			}
		} else {
			pause = pauseMin
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

func (s *Store) noteOutcome(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.failure == nil {
		s.mu.failingSince = time.Now()
	}
	s.mu.failure = err
}

// outage returns why the last round has failed, or nil, and for how long the rounds have failed.
func (s *Store) outage() (time.Duration, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.failure == nil {
		return 0, nil
	}
	return time.Since(s.mu.failingSince), s.mu.failure
}

// sleep returns the next pause.
func sleep(ctx context.Context, pause time.Duration) time.Duration {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return min(2*pause, pauseMax)
}

var errClosed = catalog.Errorf(catalog.StoreFailed, "The registry is shutting down.")

// Sync returns when the catalog has all writes that were acknowledged before the call.
func (s *Store) Sync(ctx context.Context) error {
	for {
		s.mu.Lock()
		next := s.mu.next
		s.mu.Unlock()
		select {
		case s.wake <- struct{}{}:
		default:
		}
		select {
		case <-next.done:
			if next.err == nil || isFinal(next.err) {
				return s.explain(next.err)
			}
		case <-ctx.Done():
			_, failure := s.outage()
			return s.timedOut(failure)
		case <-s.stopped:
			return errClosed
		}
	}
}

// Read calls a function with the current catalog. While the brokers are away, it uses the last one. But that cannot show
// that something does not exist, so after an error Read waits for them, and calls the function again.
func (s *Store) Read(ctx context.Context, read func(*catalog.Catalog) error) error {
	var err error
	failure := s.consult(ctx, func() bool {
		v := s.view.Load()
		v.RLock()
		defer v.RUnlock()
		err = read(v.catalog)
		return err == nil
	})
	return cmp.Or(failure, err)
}

// consult calls a function when the view is current, or when the brokers are away. In the latter case, unless the function
// has found its answer, consult waits for them and calls it again.
func (s *Store) consult(ctx context.Context, find func() (found bool)) error {
	if s.view.Load() != nil {
		failingFor, _ := s.outage()
		brief, cancel := context.WithTimeout(ctx, readPatience-failingFor)
		defer cancel()
		if current := s.Sync(brief) == nil; find() || current {
			return nil
		}
	}
	if err := s.Sync(ctx); err != nil {
		return err
	}
	find()
	return nil
}

func (s *Store) timedOut(cause error) error {
	return catalog.Errorf(catalog.StoreTimedOut, "The brokers did not answer in time for the topic %s: %v", s.Topic,
		cmp.Or(cause, errors.New("no answer")))
}

// explain turns a final error into an answer for clients.
func (s *Store) explain(err error) error {
	if refusal := new(catalog.Error); err == nil || errors.As(err, &refusal) {
		return err
	}
	return catalog.Errorf(catalog.StoreFailed, "The registry cannot use the topic %s: %v", s.Topic, err)
}

// finalError is a failure that an operator has to repair.
type finalError struct{ error }

func finalf(format string, values ...any) error { return finalError{fmt.Errorf(format, values...)} }
