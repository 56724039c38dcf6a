package ensemble

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
)

// serving decides whether this member may serve clients. It begins when the member knows a leader
// and has applied everything that was committed when it found the leader. It ends after a while
// without a leader that hears it, or with a disk that hangs, so that clients move to another member. Most
// leaders are replaced sooner, and clients do not notice.
type serving struct {
	*consensus
	logger      *slog.Logger
	barriers    *barriers
	disk        *diskWatch
	diskTimeout time.Duration
	events      *queue.Mailbox[event]
	announce    *queue.Mailbox[bool] // to the announcer
	changes     *changes
	rules       func() stateRules
	beforeFirst func() // called by the apply loop before clients are served; only the first call has an effect

	on      bool
	attempt int // changes with the leader
	unheard unheard
}

// barrier adds a client's barrier. It fails immediately while clients are not served.
func (s *serving) barrier(f func(bool)) {
	if !s.on {
		f(false)
		return
	}
	s.barriers.add(f)
}

func (s *serving) leaderChanged() {
	s.attempt++
	s.resume()
}

// resume begins serving, if there is a leader, once everything that is committed now has been
// applied.
func (s *serving) resume() {
	if s.on || s.leader == 0 {
		return
	}
	attempt := s.attempt
	s.barriers.add(func(ok bool) {
		if ok {
			s.beforeFirst()
			s.events.Put(func(*loop) { s.caughtUp(attempt) })
		}
	})
}

// caughtUp begins serving. No client is served before the ensemble has its id: otherwise a member
// that loses its disk could not tell that the disk had held acknowledged writes.
func (s *serving) caughtUp(attempt int) {
	if attempt != s.attempt || !s.members.alone() && s.log.Ensemble() == 0 {
		return
	}
	s.unheard = unheard{}
	s.changes.caughtUp()
	if s.rules().serves {
		s.set(true)
	}
}

// tick ends serving if its time has come.
func (s *serving) tick() {
	leaderless := !s.leaderlessSince.IsZero() && s.now.Sub(s.leaderlessSince) > leaderlessServingMax
	unheard := s.unheard.longerThan(unheardServingMax, s.now)
	hung := !s.members.alone() && s.disk.hungFor() > s.diskTimeout
	if s.on && (leaderless || unheard || hung || !s.rules().serves) {
		s.set(false)
		s.barriers.fail()
		if unheard {
			s.logger.Warn("the leader does not hear this member; it serves no clients until then", "leader", uint64(s.leader))
			s.resume() // its barrier passes when the leader hears again
		}
	}
}

func (s *serving) set(on bool) {
	if s.on != on {
		s.on = on
		s.announce.Put(on)
	}
}

// announcer tells the listeners of OnServing whether clients may be served.
type announcer struct {
	changes *queue.Mailbox[bool]
	current atomic.Bool
	mu      struct {
		sync.Mutex // held while listeners are called, which keeps their calls in order
		listeners  []func(bool)
	}
}

func newAnnouncer() *announcer { return &announcer{changes: queue.NewMailbox[bool]()} }

// run announces the changes until quit is closed, and then that serving has ended.
func (a *announcer) run(quit <-chan struct{}) {
	for {
		select {
		case <-quit:
			a.announce(false)
			return
		case <-a.changes.Ready():
			a.announceChanges()
		}
	}
}

func (a *announcer) announceChanges() {
	for _, on := range a.changes.Take() {
		a.announce(on)
	}
}

func (a *announcer) announce(on bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current.Swap(on) == on {
		return
	}
	for _, f := range a.mu.listeners {
		f(on)
	}
}

func (a *announcer) add(f func(bool)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.listeners = append(a.mu.listeners, f)
	f(a.current.Load())
}
