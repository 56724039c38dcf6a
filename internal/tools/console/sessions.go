package console

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	sessionsMax    = 100
	sessionMax     = 12 * time.Hour
	sessionIdleMax = time.Hour
)

// sessions are the users who have logged in, by the secret that their browser keeps.
type sessions struct {
	mu      sync.Mutex
	open    map[string]*session
	closing sync.WaitGroup
}

type session struct {
	viewer      *viewer
	began, used time.Time
}

// begin returns the secret of a new session. If there are too many, the user with the most loses the one that has
// been idle longest, so that one user cannot log out the others.
func (s *sessions) begin(viewer *viewer) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= sessionsMax {
		held := map[string]int{}
		for _, one := range s.open {
			held[one.viewer.user]++
		}
		s.endLocked(slices.MinFunc(slices.Collect(maps.Keys(s.open)), func(a, b string) int {
			return cmp.Or(held[s.open[b].viewer.user]-held[s.open[a].viewer.user], s.open[a].used.Compare(s.open[b].used))
		}))
	}
	secret, now := rand.Text(), time.Now()
	s.open[secret] = &session{viewer, now, now}
	return secret
}

// find returns the viewer of a session, or nil.
func (s *sessions) find(secret string) *viewer {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for other, one := range s.open {
		if now.Sub(one.began) > sessionMax || now.Sub(one.used) > sessionIdleMax {
			s.endLocked(other)
		}
	}
	if one := s.open[secret]; one != nil {
		one.used = now
		return one.viewer
	}
	return nil
}

func (s *sessions) end(secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(secret)
}

func (s *sessions) endLocked(secret string) {
	if one := s.open[secret]; one != nil {
		delete(s.open, secret)
		s.closing.Go(one.viewer.close) // which waits for requests in progress
	}
}

func (s *sessions) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for secret := range s.open {
		s.endLocked(secret)
	}
	s.closing.Wait()
}
