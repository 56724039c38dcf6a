package main

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// logWaitMax is how long a line may take before the log counts as blocked.
	logWaitMax = 50 * time.Millisecond
	// logBacklogMax is how many bytes wait for a blocked log. Further lines are dropped.
	logBacklogMax = 8 << 20
)

// logWriter keeps a server working while its log is blocked: the file may be on the disk that hangs, or nobody
// reads the pipe. Otherwise Write returns when the line is written, so that a crash loses none.
type logWriter struct {
	out     io.Writer
	dropped func(lines int) // is called when the log has caught up

	mu      sync.Mutex
	backlog []byte
	lost    int
	written chan struct{} // closed when the backlog is empty again; nil: it is
	blocked bool
}

func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	if len(w.backlog) < logBacklogMax {
		w.backlog = append(w.backlog, line...)
	} else {
		w.lost += bytes.Count(line, []byte{'\n'})
	}
	if w.written == nil {
		w.written = make(chan struct{})
		go w.drain()
	}
	blocked := w.blocked
	w.mu.Unlock()
	if !blocked {
		w.await(logWaitMax)
	}
	return len(line), nil
}

// await waits until all lines are written, or takes the log for blocked.
func (w *logWriter) await(limit time.Duration) {
	w.mu.Lock()
	written := w.written
	w.mu.Unlock()
	if written == nil {
		return
	}
	select {
	case <-written:
	case <-time.After(limit):
		w.mu.Lock()
		w.blocked = w.written != nil
		w.mu.Unlock()
	}
}

func (w *logWriter) drain() {
	w.mu.Lock()
	for len(w.backlog) > 0 {
		lines := w.backlog
		w.backlog = nil
		w.mu.Unlock()
		_, _ = w.out.Write(lines) // there is no other place to report that
		w.mu.Lock()
	}
	close(w.written)
	lost := w.lost
	w.written, w.blocked, w.lost = nil, false, 0
	w.mu.Unlock()
	if lost > 0 {
		w.dropped(lost)
	}
}
