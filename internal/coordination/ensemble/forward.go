package ensemble

import (
	"errors"
	"fmt"
	"sync"

	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

// forwarder keeps the requests that were submitted here and are not applied here yet, in order.
// Submit appends, the apply loop removes from the front, and the raft loop reads (see cursor).
type forwarder struct {
	origin      znode.MemberID
	incarnation uint64 // changed by the apply loop alone, see raiseIncarnation
	mu          struct {
		sync.Mutex
		room   *sync.Cond
		first  uint64 // sequence of the oldest request; the first of an incarnation is 1
		queue  queue.FIFO[submitted]
		bytes  int // bound: pendingBytesMax, Submit waits beyond
		closed bool
	}
}

type submitted struct {
	request znode.Request
	token   any
	bytes   int
}

func newForwarder(origin znode.MemberID, incarnation uint64) *forwarder {
	f := &forwarder{origin: origin, incarnation: incarnation}
	f.mu.room = sync.NewCond(&f.mu)
	f.mu.first = 1
	return f
}

var errRequestTooLarge = errors.New("request too large to be replicated")

// encodedBytes is an upper bound of a request's size in a log entry.
func encodedBytes(r *znode.Request) int {
	bytes := 192 + len(r.Body) + len(r.Path) + len(r.Password)
	for _, id := range r.Auth {
		bytes += 10 + len(id.Scheme) + len(id.ID)
	}
	return bytes
}

// add queues a request. It waits while too much is pending, and fails if the member has stopped, or
// if the request is larger than a frame between members can be.
func (f *forwarder) add(request znode.Request, token any) error {
	bytes := encodedBytes(&request)
	if bytes > requestBytesMax {
		return fmt.Errorf("%w: %d bytes, the limit is %d", errRequestTooLarge, bytes, requestBytesMax)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.mu.bytes+bytes > pendingBytesMax && f.mu.queue.Len() > 0 && !f.mu.closed {
		f.mu.room.Wait()
	}
	if f.mu.closed {
		return ErrStopped
	}
	f.mu.queue.Push(submitted{request, token, bytes})
	f.mu.bytes += bytes
	return nil
}

// batch returns the pending requests from sequence next on, as many as one entry holds; false if
// there are none.
func (f *forwarder) batch(next uint64) (znode.Batch, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next = max(next, f.mu.first)
	from := int(next - f.mu.first)
	if from >= f.mu.queue.Len() {
		return znode.Batch{}, false
	}
	to, bytes := from, 0
	for to < f.mu.queue.Len() && to-from < batchRequestsMax {
		bytes += f.mu.queue.At(to).bytes
		if bytes > batchBytesMax && to > from {
			break
		}
		to++
	}
	b := znode.Batch{Origin: f.origin, Incarnation: f.incarnation, FirstSequence: next}
	b.Requests = make([]znode.Request, 0, to-from)
	for i := from; i < to; i++ {
		b.Requests = append(b.Requests, f.mu.queue.At(i).request)
	}
	return b, true
}

// done removes the request with this sequence, which was just applied, from the front.
func (f *forwarder) done(sequence uint64) (token any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if sequence != f.mu.first || f.mu.queue.Len() == 0 {
		return nil
	}
	return f.popLocked()
}

func (f *forwarder) popLocked() (token any) {
	s := f.mu.queue.Pop()
	f.mu.first++
	before := f.mu.bytes
	f.mu.bytes -= s.bytes
	if before > pendingBytesMax/2 {
		f.mu.room.Broadcast()
	}
	return s.token
}

// raiseIncarnation takes a larger incarnation than known, the latest that the tree has of this member, and
// reports whether that was necessary. The pending requests were not applied under the old number,
// and never will be.
func (f *forwarder) raiseIncarnation(known, started uint64) bool {
	if known <= f.incarnation {
		return false
	}
	// Not just the next one: an earlier process may have taken that, and its requests may be in the
	// part of the log that is still to be applied.
	unique := 1 + started%(1<<40)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.incarnation, f.mu.first = known+unique, 1
	return true
}

// skipTo removes the requests that a snapshot includes. They were applied, but their outcome is not
// known here.
func (f *forwarder) skipTo(next uint64) (dropped []any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.mu.first < next && f.mu.queue.Len() > 0 {
		dropped = append(dropped, f.popLocked())
	}
	return dropped
}

// close ends the queue and returns what was in it.
func (f *forwarder) close() (dropped []any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.closed = true
	f.mu.room.Broadcast()
	for f.mu.queue.Len() > 0 {
		dropped = append(dropped, f.popLocked())
	}
	return dropped
}

// oldest is the sequence of the oldest pending request, and how many are pending.
func (f *forwarder) oldest() (first uint64, pending int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.first, f.mu.queue.Len()
}
