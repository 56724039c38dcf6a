package session

import (
	"testing"
	"time"

	"understudy/internal/coordination/jute"
)

func TestASilenceOfAllBrokersDoesNotCount(t *testing.T) {
	const (
		s       = time.Second
		timeout = 3 * s
		never   = time.Minute
	)
	// Each client is silent from time 0, until it returns.
	type client struct {
		broker           bool
		returns, expires time.Duration
	}
	for name, clients := range map[string][]client{
		"all return":                  {{true, 5 * s, never}, {true, 7 * s, never}},
		"all return at the last time": {{true, 17 * s, never}, {true, 18 * s, never}},
		"one does not return":         {{true, 5 * s, never}, {true, never, 5*s + timeout}},
		"none returns":                {{true, never, 18 * s}, {true, never, 18 * s}},
		"one is never silent":         {{true, 0, never}, {true, never, timeout}, {true, never, timeout}},
		"there is only one":           {{true, never, timeout}, {false, never, timeout}},
		"other clients":               {{true, 5 * s, never}, {true, 5 * s, never}, {false, 0, never}, {false, 5 * s, timeout}},
	} {
		t.Run(name, func(t *testing.T) {
			c := New(testConfig, 0)
			for i, each := range clients {
				session := Session{ID: jute.SessionID(i), Timeout: timeout}
				if each.broker {
					session.Grace = 100 * ms
				}
				c.Put(session, 0)
				c.Put(session, 0) // after a re-attach, it still counts once
			}
			ended := map[jute.SessionID]time.Duration{}
			for now := time.Duration(0); now < never; now += testConfig.Bucket {
				for i, each := range clients {
					if now >= each.returns && now%(timeout/3) == 0 {
						c.Touch(jute.SessionID(i), now)
					}
				}
				for _, e := range c.Expired(now) {
					ended[e.Session] = now
					c.Remove(e.Session)
				}
			}
			for i, each := range clients {
				at, expired := ended[jute.SessionID(i)]
				if expired != (each.expires != never) || expired && (at-each.expires).Abs() > testConfig.Bucket {
					t.Errorf("client %d: expired %t at %v, expected at %v", i, expired, at, each.expires)
				}
			}
		})
	}
}

func TestLateHeartbeatsExcuseNoOtherBroker(t *testing.T) {
	const delay = 300 * ms
	for _, timeout := range []time.Duration{1000 * ms, 3000 * ms} {
		c := New(testConfig, 0)
		c.Put(Session{ID: 1, Timeout: timeout, Grace: 100 * ms}, 0)
		c.Put(Session{ID: 2, Timeout: timeout, Grace: 100 * ms}, 0)
		var expired []Expiry
		for now := time.Duration(0); now <= timeout+testConfig.Bucket; now += testConfig.Bucket {
			expired = append(expired, c.Expired(now)...)
			if now%(timeout/2) == delay {
				c.Touch(1, now-delay)
			}
		}
		if len(expired) != 1 || expired[0].Session != 2 {
			t.Errorf("after the timeout of %v, these have expired: %v", timeout, expired)
		}
	}
}
