package zkserver

import (
	"sync"

	"understudy/internal/platform/queue"
)

// writers send the output that the apply loop has appended. They exist only while there is some, so an
// idle connection costs no second goroutine, and one writer serves many connections in turn.
//
// A write waits for as long as its client does not read. So while connections are queued, there is always
// a spare writer: one that has been started and has not taken a connection yet.
type writers struct {
	running *sync.WaitGroup
	mu      struct {
		sync.Mutex
		queue  queue.FIFO[*conn] // the spare writer keeps it short: it waits for no client
		spare  bool
		closed bool
	}
}

// add queues connections that have output.
func (w *writers) add(conns []*conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.closed {
		return
	}
	for _, c := range conns {
		w.mu.queue.Push(c)
	}
	w.maybeStartLocked()
}

func (w *writers) maybeStartLocked() {
	if w.mu.queue.Len() > 0 && !w.mu.spare {
		w.mu.spare = true
		w.running.Go(w.run)
	}
}

func (w *writers) run() {
	w.mu.Lock()
	w.mu.spare = false
	for w.mu.queue.Len() > 0 {
		c := w.mu.queue.Pop()
		w.maybeStartLocked()
		w.mu.Unlock()
		c.flush()
		w.mu.Lock()
	}
	w.mu.Unlock()
}

// close starts no more writers, so that the server can wait for the running ones.
func (w *writers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.closed = true
}
