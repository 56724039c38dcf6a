package remote

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
)

// lease is a part of a piece that a response sends. It is a commitlog.Lent.
type lease struct {
	r              *Reader
	piece          *piece
	buffer         *buffer
	position, size int
}

var errRevoked = errors.New("the client has not read its remote records in time, and others need their memory")

func (r *Reader) lendLocked(p *piece, position, size int) *lease {
	p.buffer.leases++
	return &lease{r, p, p.buffer, position, size}
}

// renewLocked downloads the piece again if other readers have taken its memory. It releases the lock while it waits.
func (l *lease) renewLocked() error {
	if l.buffer == nil {
		return errRevoked
	}
	if l.buffer.bytes != nil {
		return nil
	}
	r, p := l.r, l.piece
	if p.consumed = false; p.state == absent {
		r.enqueueLocked(p)
	}
	for until := r.Runner.Now().Add(idleTime); (p.state == queued || p.state == loading) && r.Runner.Now().Before(until); {
		changed := r.changed
		r.mu.Unlock()
		r.Runner.Wait(context.Background(), until, changed)
		r.mu.Lock()
	}
	if len(p.data) < l.position+l.size {
		return errRevoked
	}
	l.buffer, p.consumed = p.buffer, len(p.data) == l.position+l.size
	l.buffer.leases++
	return nil
}

func (l *lease) ReadAt(into []byte, offset int64) (int, error) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	if err := l.renewLocked(); err != nil {
		return 0, err
	}
	l.piece.usedAt = l.r.Runner.Now()
	return bytes.NewReader((*l.buffer.bytes)[l.position:][:l.size]).ReadAt(into, offset)
}

// SendTo writes from the buffer itself.
func (l *lease) SendTo(conn net.Conn) (int64, error) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	sent := 0
	for sent < l.size {
		if err := l.renewLocked(); err != nil {
			return int64(sent), err
		}
		b := l.buffer
		step := (*b.bytes)[l.position+sent:][:min(sendStep, l.size-sent)]
		l.piece.usedAt, b.sending = l.r.Runner.Now(), append(b.sending, conn)
		l.r.mu.Unlock()
		n, err := conn.Write(step)
		l.r.mu.Lock()
		b.sending = slices.DeleteFunc(b.sending, func(other net.Conn) bool { return other == conn })
		if sent += n; err != nil {
			return int64(sent), err
		}
	}
	return int64(sent), nil
}

func (l *lease) Close() error {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	if l.buffer != nil {
		l.buffer.leases--
		l.buffer = nil
		l.r.startWaitingLocked()
	}
	return nil
}
