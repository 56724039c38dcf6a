package api

import (
	"context"
	"sync"
	"time"

	"understudy/internal/streaming/wire"
)

// A producer whose EndTxn times out closes the connection, and repeats the request on another one. After a cut in the
// network, TCP still delivers the first request, which would end the producer's next transaction halfway (KAFKA-17754).
// An older connection alone is no proof of that, because some clients have pools. But the close follows the request.

const (
	// closeWait is how long an EndTxn on an older connection waits for the end of that connection.
	closeWait = 250 * time.Millisecond
	// producersMax bounds each map of producerConnections.
	producersMax = 100_000
)

// producerConnections has the newest connection on which each producer has called its coordinator.
type producerConnections struct {
	mu     sync.Mutex
	newest map[int64]uint64
	former map[int64]uint64 // newest, when it was last full or aged
}

// note reports whether the producer has used a newer connection.
func (c *producerConnections) note(producerID int64, connection uint64) (older bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection < max(c.newest[producerID], c.former[producerID]) {
		return true
	}
	if c.newest == nil || len(c.newest) >= producersMax {
		c.former, c.newest = c.newest, map[int64]uint64{}
	}
	c.newest[producerID] = connection
	return false
}

// age forgets the producers that have not called since the last time.
func (c *producerConnections) age() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.former, c.newest = c.newest, map[int64]uint64{}
}

// unlessLate handles an EndTxn, unless its producer has given it up.
func (h *transactionHandlers) unlessLate(request *wire.Request, producerID int64, handle func(*wire.Request)) {
	if !h.connections.note(producerID, request.Connection) {
		handle(request)
		return
	}
	open, closed := context.WithCancel(h.running)
	request.OnClose(closed)
	h.runner.Do(func() {
		defer closed()
		if h.runner.Wait(open, h.runner.Now().Add(closeWait)) {
			handle(request)
		} else {
			request.CloseConnection()
		}
	})
}
