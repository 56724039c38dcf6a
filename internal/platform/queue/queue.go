// Package queue has the queues and signals between goroutines.
package queue

import "sync"

// Mailbox is a queue from many goroutines to one. It is not bounded itself: each user documents
// what bounds it. The receiver takes everything at once. Waking it costs nothing while it is busy.
//
// Its signal is given when there may be items. Wake wakes the receiver without an item.
type Mailbox[T any] struct {
	Signal
	mu struct {
		sync.Mutex
		items  []T
		closed bool
	}
}

// NewMailbox makes an empty mailbox.
func NewMailbox[T any]() *Mailbox[T] { return &Mailbox[T]{Signal: NewSignal()} }

// Put queues items. It returns false if the mailbox is closed.
func (b *Mailbox[T]) Put(items ...T) bool {
	b.mu.Lock()
	if b.mu.closed {
		b.mu.Unlock()
		return false
	}
	b.mu.items = append(b.mu.items, items...)
	b.mu.Unlock()
	b.Wake()
	return true
}

// Close refuses further items. Those that are queued can still be taken.
func (b *Mailbox[T]) Close() {
	b.mu.Lock()
	b.mu.closed = true
	b.mu.Unlock()
	b.Wake()
}

// Take returns all items, and does not wait.
func (b *Mailbox[T]) Take() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	items := b.mu.items
	b.mu.items = nil
	return items
}

// Wait waits for items and returns them all. It returns false if the mailbox is closed and empty.
// The memory of spare is used for items that come later.
func (b *Mailbox[T]) Wait(spare []T) (items []T, ok bool) {
	for {
		b.mu.Lock()
		items, closed := b.mu.items, b.mu.closed
		if len(items) > 0 {
			b.mu.items = spare[:0]
		}
		b.mu.Unlock()
		if len(items) > 0 || closed {
			return items, len(items) > 0
		}
		<-b.ready
	}
}

// FIFO is a queue that reuses its memory. It is for one goroutine, or under a lock. The zero value
// is empty.
type FIFO[T any] struct {
	items []T
	head  int
}

// itemsKept is how much room an empty queue keeps.
const itemsKept = 16 << 10

// Len is the number of items.
func (q *FIFO[T]) Len() int { return len(q.items) - q.head }

// At is the item at a position, counted from the oldest one. It is valid until the queue changes.
func (q *FIFO[T]) At(i int) *T { return &q.items[q.head+i] }

// Push adds an item.
func (q *FIFO[T]) Push(item T) {
	if q.head > 0 && len(q.items) == cap(q.items) && q.head >= len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, item)
}

// Pop removes the oldest item.
func (q *FIFO[T]) Pop() T {
	var none T
	item := q.items[q.head]
	q.items[q.head] = none
	if q.head++; q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
		if cap(q.items) > itemsKept {
			q.items = nil
		}
	}
	return item
}
