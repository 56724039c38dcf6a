package session

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"understudy/internal/coordination/jute"
)

const ms = time.Millisecond

var testConfig = Config{Bucket: 100 * ms, Lateness: 200 * ms, Retry: time.Second}

// runTo calls Expired until now, as the ensemble does. It returns when each session expired.
func runTo(c *Clock, from, to time.Duration) map[jute.SessionID]time.Duration {
	when := map[jute.SessionID]time.Duration{}
	for now := from; ; {
		for _, e := range c.Expired(now) {
			when[e.Session] = now
			c.Remove(e.Session)
		}
		if now >= to {
			return when
		}
		now = min(to, now+max(c.Next(now), ms))
	}
}

func TestClock(t *testing.T) {
	ordinary := Session{ID: 1, Generation: 1, Timeout: 4000 * ms, Owner: 1}
	fast := Session{ID: 1, Generation: 1, Timeout: 4000 * ms, FastExpiry: true, Owner: 1}
	lost := fast
	lost.Lost = true
	tests := []struct {
		name   string
		script func(c *Clock)
		// the session must expire between these; 0 = not within 10 s
		earliest, latest time.Duration
	}{
		{"silent", func(c *Clock) { c.Put(ordinary, 0) }, 4000 * ms, 4100 * ms},
		{"touched", func(c *Clock) {
			c.Put(ordinary, 0)
			runTo(c, 0, 3000*ms)
			c.Touch(1, 2500*ms)
			c.Touch(1, 1000*ms) // an older report changes nothing
		}, 6500 * ms, 6600 * ms},
		{"connection lost", func(c *Clock) { c.Put(fast, 0); c.ConnectionLost(1) }, 4000 * ms, 4100 * ms},
		{"lost before this leader", func(c *Clock) { c.Put(lost, 0) }, 4000 * ms, 4100 * ms},
		{"member silent", func(c *Clock) { c.Put(fast, 0); c.MemberSilent(1, 100*ms) }, 4100 * ms, 4200 * ms},
		{"member silent, connection lost before", func(c *Clock) { c.Put(lost, 0); c.MemberSilent(1, 200*ms) }, 4000 * ms, 4100 * ms},
		{"paused", func(c *Clock) {
			c.Put(ordinary, 0)
			runTo(c, 0, 1000*ms)
			c.Expired(9000 * ms) // 7.9 s late
			c.Touch(1, 0)
		}, 0, 0},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := New(testConfig, 0)
			test.script(c)
			when := runTo(c, c.lastRun, 10*time.Second)
			at, gone := when[1]
			if test.latest == 0 {
				if gone {
					t.Fatalf("expired at %v", at)
				}
				return
			}
			if !gone || at < test.earliest || at > test.latest {
				t.Errorf("expired %v at %v, want %v to %v", gone, at, test.earliest, test.latest)
			}
		})
	}
}

func TestSessionsOfADeadMember(t *testing.T) {
	c := New(testConfig, 0)
	for id, s := range []Session{{Owner: 1, FastExpiry: true}, {Owner: 1}, {Owner: 2, FastExpiry: true}, {Owner: 1, FastExpiry: true, Lost: true}} {
		s.ID = jute.SessionID(1 + id)
		c.Put(s, 0)
	}
	c.Put(Session{ID: 5, Owner: 1, FastExpiry: true}, 50*ms) // at its next process
	if held := c.HeldBy(1, 40*ms); len(held) != 1 || held[0].ID != 1 {
		t.Errorf("the member held %+v", held)
	}
}

// TestTouchDuringPause: a heartbeat that another member received during this clock's pause does not take the pause back.
func TestTouchDuringPause(t *testing.T) {
	c := New(testConfig, 0)
	c.Put(Session{ID: 1, Generation: 1, Timeout: 4 * time.Second}, 0)
	runTo(c, 0, time.Second)
	c.Expired(20 * time.Second)
	c.Touch(1, 15*time.Second)
	when := runTo(c, 20*time.Second, 40*time.Second)
	if at := when[1]; at < 22900*ms || at > 23200*ms {
		t.Errorf("expired at %v", at)
	}
}

// TestPauseBeforeTheFirstLook: a leader that is paused directly after it has started its clock has
// received no heartbeats, either.
func TestPauseBeforeTheFirstLook(t *testing.T) {
	c := New(testConfig, 0)
	c.Put(Session{ID: 1, Generation: 1, Timeout: 4 * time.Second}, 0)
	if over := c.Expired(20 * time.Second); len(over) > 0 {
		t.Fatalf("expired after a pause: %+v", over)
	}
	when := runTo(c, 20*time.Second, 40*time.Second)
	if at := when[1]; at < 23800*ms || at > 24300*ms {
		t.Errorf("expired at %v", at)
	}
}

func TestExpiryIsDecidedAgain(t *testing.T) {
	c := New(testConfig, 0)
	c.Put(Session{ID: 1, Generation: 7, Timeout: time.Second}, 0)
	var at []time.Duration
	for now := time.Duration(0); now < 4*time.Second; now += 50 * ms {
		for _, e := range c.Expired(now) {
			if e != (Expiry{Session: 1, Generation: 7}) {
				t.Errorf("%+v", e)
			}
			at = append(at, now)
		}
		if len(at) > 0 {
			c.Touch(1, now) // too late
		}
	}
	if len(at) != 3 || at[0] != 1100*ms || at[1] < 2100*ms || at[2] < 3100*ms {
		t.Errorf("decided at %v, want once per second from 1.1 s on", at)
	}
}

// TestUptime: the first call of a new leader's clock must not take longer if the process has been
// running for a long time. A clock that examined every bucket since the start would hang here.
func TestUptime(t *testing.T) {
	now := 200 * 365 * 24 * time.Hour
	c := New(testConfig, now)
	c.Put(Session{ID: 1, Generation: 1, Timeout: time.Second}, now)
	when := runTo(c, now, now+2*time.Second)
	if after := when[1] - now; after < 1000*ms || after > 1100*ms {
		t.Errorf("expired after %v", after)
	}
}

// TestAgainstTwin compares with the dumbest clock: a list of last signs of life.
func TestAgainstTwin(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		c := New(testConfig, 0)
		seen, timeout := map[jute.SessionID]time.Duration{}, map[jute.SessionID]time.Duration{}
		for now := time.Duration(0); now < 60*time.Second; now += 100 * ms {
			for range 3 {
				id := jute.SessionID(random.IntN(30) + 1)
				switch _, there := seen[id]; {
				case !there:
					timeout[id] = time.Duration(random.IntN(20)+5) * 100 * ms
					seen[id] = now
					c.Put(Session{ID: id, Generation: 1, Timeout: timeout[id]}, now)
				case random.IntN(4) > 0:
					at := now - time.Duration(random.IntN(3))*100*ms
					seen[id] = max(seen[id], at)
					c.Touch(id, at)
				case random.IntN(4) == 0:
					delete(seen, id)
					c.Remove(id)
				}
			}
			got := map[jute.SessionID]bool{}
			for _, e := range c.Expired(now) {
				got[e.Session] = true
				c.Remove(e.Session)
			}
			for id, at := range seen {
				over := (at+timeout[id])/testConfig.Bucket+1 <= now/testConfig.Bucket
				if got[id] != over {
					t.Fatalf("seed %d at %v: session %d seen %v timeout %v: expired %v, twin says %v", seed, now, id, at, timeout[id], got[id], over)
				}
				if over {
					delete(seen, id)
				}
			}
		}
		if c.Len() != len(seen) {
			t.Fatal(fmt.Sprint(c.Len(), " sessions, twin has ", len(seen)))
		}
	}
}

// Java's client pings after a third of the timeout, and leaves its server after two thirds. The last ping
// may be lost with the member.
func TestSessionsOfASilentMemberGetTheirFullTimeout(t *testing.T) {
	const timeout = 3 * time.Second
	c := New(Config{Bucket: 100 * time.Millisecond, Lateness: time.Hour, Retry: time.Hour}, 0)
	c.Put(Session{ID: 1, Timeout: timeout, Owner: 1}, 0)
	c.Put(Session{ID: 2, Timeout: timeout, Owner: 2}, 0)
	c.MemberSilent(2, 2*time.Second)
	if ended := c.Expired(2*time.Second + timeout); len(ended) != 1 || ended[0].Session != 1 {
		t.Errorf("%v have expired; only the session at the member that is heard should", ended)
	}
	if ended := c.Expired(3*time.Second + timeout); len(ended) != 1 || ended[0].Session != 2 {
		t.Errorf("%v have expired; the session that did not move should", ended)
	}
}

// TestLongPause: the clients of a frozen leader have left it, and need their whole timeout to return.
func TestLongPause(t *testing.T) {
	config := testConfig
	config.LongPause = time.Second
	c := New(config, 0)
	c.Put(Session{ID: 1, Generation: 1, Timeout: 3 * time.Second}, 0)
	c.Put(Session{ID: 2, Generation: 1, Timeout: 3 * time.Second}, 0)
	runTo(c, 0, 2*time.Second)
	c.Touch(2, 20*time.Second) // it is handled before the clock has noticed the pause
	when := runTo(c, 20*time.Second, 60*time.Second)
	for id := range jute.SessionID(2) {
		if at := when[id+1]; at < 23000*ms || at > 23200*ms {
			t.Errorf("session %d expired at %v", id+1, at)
		}
	}
}
