package replication

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"understudy/internal/streaming/commitlog"
)

// fetchOp is a fetch in progress. It is answered immediately, or it waits in the lists of all
// partitions that it names, and in the timing wheel.
//
//	new → answered
//	new → waiting → answered (because of records, an error, the timeout, or cancel)
//
// It checks its parts (fetch_check.go), may wait and check them again (fetch_wait.go), and reads them
// (fetch_read.go). The goroutine that sets answered sends the response.
type fetchOp struct {
	m        *Manager
	request  FetchRequest
	done     func([]FetchResult)
	answered atomic.Bool
	due      atomic.Bool  // an event has happened, and no goroutine has begun to wake the op
	waiting  atomic.Bool  // wait has linked the op
	recounts atomic.Int32 // see recount
	ticket   commitlog.Ticket
	entry    wheelEntry
	waiters  []waiter  // by part; linked while the op waits
	added    []*waiter // of parts that a session added while the op waits

	mu        sync.Mutex // held while the op is linked or unlinked, and while parts are added
	cancelled bool       // the op does not wait after all; guarded by mu
	single    struct {   // the memory of the slices for a fetch of one part, which is usual
		waiter [1]waiter
		view   [1]view
	}
}

// diskUse says whether the running goroutine may wait for a disk. Only a task of the fetch's own may: a connection's
// reader, a producer and the timing wheel have other requests to serve.
type diskUse bool

const (
	withoutDisk diskUse = false // what is not in memory gives commitlog.ErrWouldWait
	withDisk    diskUse = true
)

func (op *fetchOp) isFollower() bool { return op.request.Caller == Follower }

func (op *fetchOp) onlyRecords() bool { return op.request.Caller == Client && !op.request.AsStored }

// Fetch reads for a consumer or a follower. done runs exactly once, possibly before Fetch returns,
// and possibly on another goroutine. It owns the results and closes their slices. It must not
// block. cancel ends the wait, because the connection was closed; it may be called at any time.
func (m *Manager) Fetch(request FetchRequest, done func([]FetchResult)) (cancel func()) {
	op := &fetchOp{m: m, request: request, done: done}
	op.ticket.OfBroker = request.Caller == Broker || (op.isFollower() && !request.UnverifiedSender)
	if op.isFollower() && !request.UnverifiedSender {
		m.activity.fetched(request.Replica, m.now())
		op.ticket.Sending = func(begins bool) { m.activity.sending(op.request.Replica, m.now(), begins) }
	}
	effects := takeEffects()
	if session := request.Session; session != nil {
		session.begin(&op.request, m.now())
	}
	views := op.checkOnArrival(effects)
	// The acknowledgements that this follower's progress releases leave before its own response.
	effects.run()
	if op.decidesByDisk(views) {
		m.inTask(func() {
			op.checkWithDisk(op.request.Parts, views, true)
			op.answerOrWait(views, withDisk)
		})
	} else {
		op.answerOrWait(views, withoutDisk)
	}
	return op.cancel
}

// inTask runs work for which the caller must not wait. A manager that closes starts no task.
func (m *Manager) inTask(work func()) {
	if m.right.closed.Load() {
		work()
	} else {
		m.background.Do(work)
	}
}

// decidesByDisk reports whether only old records can show if the fetch has to wait.
func (op *fetchOp) decidesByDisk(views []view) bool {
	for i := range views {
		v := &views[i]
		from := op.request.Parts[i].FetchOffset
		if errors.Is(v.err, commitlog.ErrWouldWait) {
			return true
		}
		if v.err != nil || v.remote || v.limit <= from {
			continue
		}
		reads := op.request.MinBytes > 1 || (op.onlyRecords() && v.host.log.Compacted())
		if reads && !v.host.log.IsFresh(from) {
			return true
		}
	}
	return false
}

// answerOrWait follows the first check.
func (op *fetchOp) answerOrWait(views []view, disk diskUse) {
	m := op.m
	session := op.request.Session
	if op.onlyRecords() {
		op.findEmpty(views, disk)
	}
	if op.request.MinBytes > 1 {
		op.findPlaces(views, disk)
	}
	if session != nil {
		views = op.leaveQuiet(views)
	}
	parts := op.request.Parts
	remote := m.tier != nil && slices.ContainsFunc(views, func(v view) bool { return v.remote })
	if remote { // as in Kafka
		op.request.MaxWait = m.tier.FetchWait()
		op.request.MinBytes = max(op.request.MinBytes, 1)
	}
	state := complete
	if op.request.MaxWait > 0 && (len(parts) > 0 || session != nil) && !m.right.closed.Load() {
		state = op.progress(parts, views, disk)
	}
	if state == complete {
		op.answer(parts, views)
		return
	}
	if !op.wait(views) {
		op.answer(parts, op.check(parts))
		return
	}
	op.waiting.Store(true)
	switch {
	case op.ticket.HasLeft():
		op.expire()
	case remote, state == uncounted: // a download may have ended before the wait began
		op.wake()
	}
}

// cancel ends the waits for the disk and for records.
func (op *fetchOp) cancel() {
	op.ticket.Leave()
	if op.waiting.Load() {
		op.expire()
	}
}
