package session

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"understudy/internal/coordination/jute"
)

const ms = time.Millisecond

var testConfig = Config{Bucket: 100 * ms, MemberGrace: 300 * ms, Lateness: 200 * ms, Retry: time.Second}

// runTo calls Expired until now, as the ensemble does. It returns when each session expired.
func runTo(c *Clock, from, to time.Duration) (when map[jute.SessionID]time.Duration, reasons map[jute.SessionID]Reason) {
	when, reasons = map[jute.SessionID]time.Duration{}, map[jute.SessionID]Reason{}
	for now := from; ; {
		for _, e := range c.Expired(now) {
			when[e.Session], reasons[e.Session] = now, e.Reason
			c.Remove(e.Session)
		}
		if now >= to {
			return when, reasons
		}
		now = min(to, now+max(c.Next(now), ms))
	}
}

func TestClock(t *testing.T) {
	ordinary := Session{ID: 1, Generation: 1, Timeout: 4000 * ms, Owner: 1}
	fast := Session{ID: 1, Generation: 1, Timeout: 4000 * ms, Grace: 500 * ms, Owner: 1}
	brief := fast
	brief.Grace = 100 * ms
	lost := fast
	lost.Lost = true
	tests := []struct {
		name   string
		script func(c *Clock)
		// the session must expire between these, for this reason; 0 = not within 10 s
		earliest, latest time.Duration
		reason           Reason
	}{
		{"silent", func(c *Clock) { c.Put(ordinary, 0) }, 4000 * ms, 4100 * ms, ReasonTimeout},
		{"touched", func(c *Clock) {
			c.Put(ordinary, 0)
			runTo(c, 0, 3000*ms)
			c.Touch(1, 2500*ms)
			c.Touch(1, 1000*ms) // an older report changes nothing
		}, 6500 * ms, 6600 * ms, ReasonTimeout},
		{"slow log", func(c *Clock) { c.Put(fast, 0); runTo(c, 0, 3000*ms); c.SlowLog(3000 * ms) }, 7000 * ms, 7100 * ms, ReasonTimeout},
		{"slow log, ordinary", func(c *Clock) { c.Put(ordinary, 0); runTo(c, 0, 3000*ms); c.SlowLog(3000 * ms) }, 4000 * ms, 4100 * ms, ReasonTimeout},
		{"slow log, connection lost", func(c *Clock) { c.Put(lost, 0); c.SlowLog(100 * ms) }, 500 * ms, 502 * ms, ReasonConnectionLost},
		{"no grace asked for", func(c *Clock) { c.Put(ordinary, 0); c.ConnectionLost(1, 1, 0); c.MemberLost(1, 0, 0) }, 4000 * ms, 4100 * ms, ReasonTimeout},
		{"connection lost", func(c *Clock) { c.Put(fast, 0); c.ConnectionLost(1, 1, 100*ms) }, 600 * ms, 602 * ms, ReasonConnectionLost},
		{"older connection lost", func(c *Clock) { c.Put(fast, 0); c.ConnectionLost(1, 0, 100*ms) }, 4000 * ms, 4100 * ms, ReasonTimeout},
		{"lost before this leader", func(c *Clock) { c.Put(lost, 0) }, 500 * ms, 502 * ms, ReasonConnectionLost},
		{"member lost", func(c *Clock) { c.Put(brief, 0); c.MemberLost(1, 100*ms, 100*ms) }, 400 * ms, 402 * ms, ReasonConnectionLost},
		{"member lost, longer grace", func(c *Clock) { c.Put(fast, 0); c.MemberLost(1, 100*ms, 100*ms) }, 600 * ms, 602 * ms, ReasonConnectionLost},
		{"member lost, touched before", func(c *Clock) {
			c.Put(brief, 0)
			c.MemberLost(1, 100*ms, 100*ms)
			c.Touch(1, 100*ms) // reported late
		}, 400 * ms, 402 * ms, ReasonConnectionLost},
		{"member lost, touched since", func(c *Clock) {
			c.Put(brief, 0)
			c.MemberLost(1, 100*ms, 100*ms)
			c.Touch(1, 150*ms)
		}, 4100 * ms, 4300 * ms, ReasonTimeout},
		{"member lost, touched, lost again", func(c *Clock) {
			c.Put(brief, 0)
			c.MemberLost(1, 100*ms, 100*ms)
			c.Touch(1, 150*ms)
			c.MemberLost(1, 200*ms, 200*ms)
		}, 500 * ms, 502 * ms, ReasonConnectionLost},
		{"member lost, and its connections", func(c *Clock) {
			c.Put(brief, 0)
			c.MemberLost(1, 100*ms, 100*ms)
			c.ConnectionLost(1, 1, 150*ms) // applied a little later
		}, 450 * ms, 452 * ms, ReasonConnectionLost},
		{"another member lost", func(c *Clock) { c.Put(fast, 0); c.MemberLost(2, 100*ms, 100*ms) }, 4000 * ms, 4100 * ms, ReasonTimeout},
		{"connected to the member's next life", func(c *Clock) { c.Put(fast, 50*ms); c.MemberLost(1, 40*ms, 100*ms) }, 4000 * ms, 4200 * ms, ReasonTimeout},
		{"a touch does not save a lost one", func(c *Clock) { c.Put(lost, 0); c.Touch(1, 400*ms) }, 500 * ms, 502 * ms, ReasonConnectionLost},
		{"re-attached", func(c *Clock) {
			c.Put(lost, 0)
			runTo(c, 0, 400*ms)
			again := fast
			again.Generation = 2
			c.Put(again, 400*ms)
			c.ConnectionLost(1, 1, 450*ms) // of the generation before
		}, 4400 * ms, 4500 * ms, ReasonTimeout},
		{"re-attach under way, then failed", func(c *Clock) {
			c.Put(lost, 0)
			c.ReattachBegins(1)
			runTo(c, 0, 1000*ms)
			c.ReattachEnds(1, 1000*ms)
		}, 1500 * ms, 1502 * ms, ReasonConnectionLost},
		{"no quorum for a while", func(c *Clock) {
			c.Put(lost, 0)
			c.SetQuorum(false, 100*ms)
			runTo(c, 0, 2000*ms)
			c.SetQuorum(true, 2000*ms)
		}, 2500 * ms, 2502 * ms, ReasonConnectionLost},
		{"paused", func(c *Clock) {
			c.Put(ordinary, 0)
			runTo(c, 0, 1000*ms)
			c.Expired(9000 * ms) // 7.9 s late
			c.Touch(1, 0)
		}, 0, 0, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := New(testConfig, 0)
			test.script(c)
			when, reasons := runTo(c, c.lastRun, 10*time.Second)
			at, gone := when[1]
			if test.latest == 0 {
				if gone {
					t.Fatalf("expired at %v", at)
				}
				return
			}
			if !gone || at < test.earliest || at > test.latest || reasons[1] != test.reason {
				t.Errorf("expired %v at %v for %q, want %v to %v for %q", gone, at, reasons[1], test.earliest, test.latest, test.reason)
			}
		})
	}
}

// TestTouchDuringPause: a heartbeat that another member received during this clock's pause counts
// from the end of the pause.
func TestTouchDuringPause(t *testing.T) {
	c := New(testConfig, 0)
	c.Put(Session{ID: 1, Generation: 1, Timeout: 4 * time.Second}, 0)
	runTo(c, 0, time.Second)
	c.Expired(20 * time.Second)
	c.Touch(1, 15*time.Second) // within the pause: as if seen at its beginning, 1 s
	when, _ := runTo(c, 20*time.Second, 40*time.Second)
	if at := when[1]; at < 23900*ms || at > 24200*ms {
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
	when, _ := runTo(c, 20*time.Second, 40*time.Second)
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
			if e != (Expiry{Session: 1, Generation: 7, Reason: ReasonTimeout}) {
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
	when, _ := runTo(c, now, now+2*time.Second)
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
	when, _ := runTo(c, 20*time.Second, 60*time.Second)
	for id := range jute.SessionID(2) {
		if at := when[id+1]; at < 23000*ms || at > 23200*ms {
			t.Errorf("session %d expired at %v", id+1, at)
		}
	}
}

func TestASessionEndsAlthoughTheLogStaysSlow(t *testing.T) {
	c, now := New(testConfig, 0), time.Duration(0)
	c.Put(Session{ID: 1, Timeout: 3000 * ms, Grace: 100 * ms}, now)
	for ; len(c.Expired(now)) == 0 && now < time.Minute; now += 100 * ms {
		c.SlowLog(now)
	}
	if now != 18100*ms {
		t.Errorf("it ends after %v", now)
	}
}
