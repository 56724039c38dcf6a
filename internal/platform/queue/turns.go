package queue

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"time"
)

// Turns lets a limited number of goroutines use a resource, so that overload wastes little of it:
//
//   - Work that has had a turn goes before work that has had none.
//   - Other work gets its turns in the order of arrival, until the first in line gives up. The next ones are
//     about to give up, too, and would not finish. So for a while, those that have waited a quarter as long go first.
//
// The line is not bounded itself: each element is a goroutine of the user.
type Turns struct {
	Limit int // set before the first use

	mu           sync.Mutex
	taken        int       // Limit while any goroutine waits
	begun, fresh []*waiter // each in the order of arrival
	arrivals     uint64
	closed       bool
	gaveUp       time.Time     // when the first in line last did
	patience     time.Duration // how long it had waited
}

type waiter struct {
	number   uint64
	since    time.Time
	mayLeave bool
	turn     chan bool // receives once, when the waiter is taken out of the line: whether it has a turn
}

// Try takes a turn if one is free.
func (t *Turns) Try() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.tryLocked()
}

func (t *Turns) tryLocked() bool {
	if t.taken >= t.Limit {
		return false
	}
	t.taken++
	return true
}

// Wait takes a turn. It returns false if gone, which may be nil, is closed first. begun is for work that has had a turn.
func (t *Turns) Wait(gone <-chan struct{}, begun bool) bool {
	t.mu.Lock()
	if t.tryLocked() {
		t.mu.Unlock()
		return true
	}
	if t.closed && gone != nil {
		t.mu.Unlock()
		return false
	}
	line := &t.fresh
	if begun {
		line = &t.begun
	}
	t.arrivals++
	w := &waiter{number: t.arrivals, since: time.Now(), mayLeave: gone != nil, turn: make(chan bool, 1)}
	*line = append(*line, w)
	t.mu.Unlock()
	select {
	case granted := <-w.turn:
		return granted
	case <-gone:
		return !t.leave(line, w) && <-w.turn
	}
}

// leave returns false if the waiter has been taken out of the line in the meantime.
func (t *Turns) leave(line *[]*waiter, w *waiter) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, waits := slices.BinarySearchFunc(*line, w, func(a, b *waiter) int { return cmp.Compare(a.number, b.number) })
	if !waits {
		return false
	}
	if at == 0 && line == &t.fresh {
		t.giveUpLocked(w.since)
	}
	*line = slices.Delete(*line, at, at+1)
	return true
}

// TooLate is for a goroutine that finds in its first turn that its client has given up. since is when it began to wait.
func (t *Turns) TooLate(since time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.giveUpLocked(since)
}

// giveUpLocked only lowers the patience while an overload lasts: those that were passed over may have left long ago.
func (t *Turns) giveUpLocked(since time.Time) {
	now := time.Now()
	if waited := now.Sub(since); waited < t.patience || now.Sub(t.gaveUp) >= 2*t.patience {
		t.patience = waited
	}
	t.gaveUp = now
}

// Done ends a turn.
func (t *Turns) Done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case len(t.begun) > 0:
		t.begun = grant(t.begun, 0)
	case len(t.fresh) > 0:
		t.fresh = grant(t.fresh, t.nextFreshLocked())
	default:
		t.taken--
	}
}

func grant(line []*waiter, at int) []*waiter {
	line[at].turn <- true
	return slices.Delete(line, at, at+1)
}

func (t *Turns) nextFreshLocked() int {
	now := time.Now()
	if now.Sub(t.gaveUp) >= t.patience {
		return 0
	}
	return sort.Search(len(t.fresh)-1, func(i int) bool { return now.Sub(t.fresh[i].since) <= t.patience/4 })
}

// Close is for a stop. Present and later waits end as if their channel gone were closed, unless that is nil.
func (t *Turns) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	mayLeave := func(w *waiter) bool { return w.mayLeave }
	for _, w := range slices.Concat(t.begun, t.fresh) {
		if w.mayLeave {
			w.turn <- false
		}
	}
	t.begun, t.fresh = slices.DeleteFunc(t.begun, mayLeave), slices.DeleteFunc(t.fresh, mayLeave)
}

// Waiting returns the length of the line.
func (t *Turns) Waiting() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.begun) + len(t.fresh)
}
