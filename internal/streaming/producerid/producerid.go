// Package producerid assigns the ids of idempotent producers. The controller allocates them to
// brokers in blocks (AllocateProducerIds). A broker requests the next block when the current one is
// nearly used up, so that producers do not wait for it. Unused ids of a block are lost when the
// process ends; there are enough, because ids have 63 bits.
package producerid

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
)

// Block is a range of ids: Start up to, not including, Start+Count.
type Block struct {
	Start int64
	Count int32
}

// Allocate asks the controller for a block.
type Allocate func(ctx context.Context) (Block, error)

const (
	retryFirst = 10 * time.Millisecond
	retryMax   = 500 * time.Millisecond
)

// Manager assigns ids. Its methods may be called from any goroutine.
type Manager struct {
	allocate Allocate
	logger   *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc
	wait     sync.WaitGroup

	mu struct {
		sync.Mutex
		next, end int64 // of the current block; next == end: used up
		size      int32 // of the current block
		ahead     *Block
		highest   int64 // end of the last block received; the next one must not start below it
		fetching  bool
		arrived   chan struct{} // closed when a block arrives
	}
}

// New returns a manager without a block. It requests the first one when the first id is needed.
func New(allocate Allocate, logger *slog.Logger) *Manager {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	m := &Manager{allocate: allocate, logger: logger}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.mu.arrived = make(chan struct{})
	return m
}

// TryNext returns an id if one is available. Otherwise, it requests a block and does not wait.
func (m *Manager) TryNext() (id int64, ok bool) {
	id, _, ok = m.take()
	return id, ok
}

// Next returns an id. It waits for a block until ctx ends. Then the error is
// COORDINATOR_LOAD_IN_PROGRESS, on which clients retry (Kafka returns it immediately).
func (m *Manager) Next(ctx context.Context) (int64, error) {
	for {
		id, arrived, ok := m.take()
		if ok {
			return id, nil
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return 0, fmt.Errorf("no block of producer ids from the controller yet: %w", kerr.CoordinatorLoadInProgress)
		case <-m.ctx.Done():
			return 0, fmt.Errorf("the broker is stopping: %w", kerr.CoordinatorNotAvailable)
		}
	}
}

// take returns an id, or a channel that is closed when the next block arrives.
func (m *Manager) take() (id int64, arrived <-chan struct{}, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.next == m.mu.end && m.mu.ahead != nil {
		m.mu.next, m.mu.end, m.mu.size = m.mu.ahead.Start, m.mu.ahead.Start+int64(m.mu.ahead.Count), m.mu.ahead.Count
		m.mu.ahead = nil
	}
	if m.mu.next < m.mu.end {
		id, ok = m.mu.next, true
		m.mu.next++
	}
	m.restockLocked()
	return id, m.mu.arrived, ok
}

// restockLocked requests the next block when nine tenths of the current one are used.
func (m *Manager) restockLocked() {
	if left := m.mu.end - m.mu.next; left <= int64(m.mu.size)/10 && m.mu.ahead == nil && !m.mu.fetching && m.ctx.Err() == nil {
		m.mu.fetching = true
		m.wait.Go(m.fetch)
	}
}

// fetch requests a block until it gets one.
func (m *Manager) fetch() {
	retry := background.Retry{First: retryFirst, Last: retryMax}
	for {
		block, err := m.allocate(m.ctx)
		if err == nil {
			err = m.accept(block)
		}
		if err == nil {
			return
		}
		if m.ctx.Err() != nil {
			return
		}
		m.logger.Warn("cannot get a block of producer ids; retrying", "error", err)
		if retry.Wait(m.ctx) != nil {
			return
		}
	}
}

func (m *Manager) accept(block Block) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if block.Count <= 0 || block.Start < m.mu.highest {
		return fmt.Errorf("the controller returned the block %d+%d, which is not above %d", block.Start, block.Count, m.mu.highest)
	}
	m.mu.ahead, m.mu.highest = &block, block.Start+int64(block.Count)
	m.mu.fetching = false
	close(m.mu.arrived)
	m.mu.arrived = make(chan struct{})
	return nil
}

// Discard drops the ids that this broker has in stock. After a restore of the ensemble, a broker that starts
// late may have records with them. It has ensured that later blocks are above those.
func (m *Manager) Discard() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.next, m.mu.ahead = m.mu.end, nil; m.mu.size > 0 {
		m.restockLocked() // the ensemble may be away when the next producer asks
	}
}

// Close stops requesting blocks, and waits until the last request has ended. Available ids are
// still assigned.
func (m *Manager) Close() {
	m.mu.Lock() // so that no fetch starts after the wait
	m.cancel()
	m.mu.Unlock()
	m.wait.Wait()
}
