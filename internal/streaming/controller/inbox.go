package controller

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
)

// queuedRequestsMax limits the requests that wait for the controller's goroutine. Further ones
// get NOT_CONTROLLER, which their senders retry.
const queuedRequestsMax = 10_000

// largeISRChange is a number of partitions. Their writes take some milliseconds.
const largeISRChange = 100

// item is an event in the queue. A request has reply, and refuse for the case that the core cannot
// answer. An event that belongs to one term of a controller has its epoch, and is dropped in other
// terms.
type item struct {
	event  Event
	epoch  cluster.ControllerEpoch // 0: belongs to no term
	reply  func(kmsg.Response)
	refuse kmsg.Response
}

func (i *item) answer(response kmsg.Response) {
	if i.reply != nil {
		reply := i.reply
		i.reply = nil
		reply(response)
	}
}

// inbox has the events that wait for run. It has no limit for events of the cluster: watch events
// are queued at most once each, and brokers only answer the controller's requests.
// queuedRequestsMax limits the other requests.
type inbox struct {
	queue.Signal
	mu struct {
		sync.Mutex
		items     queue.FIFO[item]
		postponed queue.FIFO[item] // older than all items
		requests  int
		failures  int            // items for which isFailure holds
		pending   map[Event]bool // those of pushOnce that are queued
		closed    bool
	}
}

func newInbox() *inbox {
	q := &inbox{Signal: queue.NewSignal()}
	q.mu.pending = map[Event]bool{}
	return q
}

// push returns false if the inbox is closed, or has no room for a request.
func (q *inbox) push(next item) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.closed || (next.reply != nil && q.mu.requests >= queuedRequestsMax) {
		return false
	}
	if next.reply != nil {
		q.mu.requests++
	}
	q.addLocked(next)
	return true
}

func (q *inbox) addLocked(next item) {
	if isFailure(next.event) {
		q.mu.failures++
	}
	q.mu.items.Push(next)
	q.Wake()
}

// isFailure reports whether an event can tell of a failed leader.
func isFailure(event Event) bool {
	switch event.(type) {
	case brokerRefused, healthChanged:
		return true
	}
	return false
}

// isLargeISRChange holds for the requests that follow the return of a zone. A failure overtakes them, as if the network had
// delayed them.
func isLargeISRChange(event Event) bool {
	count := 0
	if change, ok := event.(alterPartition); ok {
		for i := range change.request.Topics {
			count += len(change.request.Topics[i].Partitions)
		}
	}
	return count >= largeISRChange
}

// pushOnce does nothing if the same event is queued already. Handling that one will also read the
// latest changes.
func (q *inbox) pushOnce(event Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.closed || q.mu.pending[event] {
		return
	}
	q.mu.pending[event] = true
	q.addLocked(item{event: event})
}

// pop does not wait. It passes over the events that are postponed, and returns them first once they are not.
func (q *inbox) pop(postpones func(Event) bool) (item, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	waits := func(event Event) bool { return postpones(event) || (q.mu.failures > 0 && isLargeISRChange(event)) }
	from := &q.mu.postponed
	if from.Len() == 0 || waits(from.At(0).event) {
		from = &q.mu.items
		for from.Len() > 0 && waits(from.At(0).event) {
			q.mu.postponed.Push(from.Pop())
		}
	}
	if from.Len() == 0 {
		return item{}, false
	}
	next := from.Pop()
	if isFailure(next.event) {
		q.mu.failures--
	}
	if next.reply != nil {
		q.mu.requests--
	} else {
		delete(q.mu.pending, next.event)
	}
	return next, true
}

// close refuses the queued requests, and all later ones.
func (q *inbox) close() {
	q.mu.Lock()
	q.mu.closed = true
	q.mu.Unlock()
	none := func(Event) bool { return false }
	for left, ok := q.pop(none); ok; left, ok = q.pop(none) {
		left.answer(left.refuse)
	}
}

// timers are events for later. Only run uses them.
type timers []timer

type timer struct {
	event Event
	at    time.Time
}

// set replaces an earlier timer of the same event.
func (r *timers) set(event Event, at time.Time) {
	r.cancel(event)
	*r = append(*r, timer{event, at})
	slices.SortStableFunc(*r, func(a, b timer) int { return a.at.Compare(b.at) })
}

func (r *timers) cancel(events ...Event) {
	*r = slices.DeleteFunc(*r, func(other timer) bool { return slices.Contains(events, other.event) })
}

// deliver queues the events that are due. It returns when the next one is, or the zero time.
func (r *timers) deliver(now time.Time, to *inbox) time.Time {
	for ; len(*r) > 0; *r = (*r)[1:] {
		if next := (*r)[0]; next.at.After(now) {
			return next.at
		}
		to.pushOnce((*r)[0].event)
	}
	return time.Time{}
}
