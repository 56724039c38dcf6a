package zkclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// These tests play a client against models of members, in simulated time.

const (
	playedSilence = 300 * time.Millisecond
	// noticed is the longest time until a client has left a silent member: the silence, and one more ping.
	noticed = playedSilence + playedSilence/pingsPerSilence
	// skipped is what a silent member costs in the first round of attempts.
	skipped = playedSilence / 2
)

// condition is how a member behaves. The zero value answers everything immediately.
type condition struct {
	killed     bool          // it refuses connections
	unplugged  bool          // nothing answers
	frozen     bool          // only its kernel accepts connections
	leaderless bool          // it holds a handshake for a second, and then closes the connection
	roundTrip  time.Duration // of a connection and of every answer
	handshake  time.Duration // the time of the ensemble's disks
	ping       time.Duration
}

type playedEnsemble struct {
	client *Client
	mu     sync.Mutex
	states map[string]condition
	// handshakes counts those that have reached the ensemble's log.
	handshakes int
	moves      int
	away       time.Duration // without a connection
	lostAt     time.Time
}

// play runs a test with a client that is attached to a healthy ensemble.
func play(t *testing.T, name string, members int, test func(*testing.T, *playedEnsemble)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := &playedEnsemble{states: map[string]condition{}}
			servers := "m0:1"
			for n := 1; n < members; n++ {
				servers += fmt.Sprintf(",m%d:1", n)
			}
			var err error
			e.client, err = Connect(t.Context(), Config{Servers: servers, SilenceTimeout: playedSilence, FastExpiry: true, Dial: e.dial, OnState: e.note})
			must.NoError(t, err)
			defer time.Sleep(time.Minute) // until the members have ended their waits
			defer e.client.Abandon()
			time.Sleep(time.Second)
			e.handshakes = 0
			test(t, e)
		})
	})
}

func (e *playedEnsemble) note(state State) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case state == Disconnected:
		e.moves++
		e.lostAt = time.Now()
	case state == Connected && e.moves > 0:
		e.away += time.Since(e.lostAt)
	}
}

// set changes members. It counts them in the order in which the client will try them, and 0 is the present one.
func (e *playedEnsemble) set(to condition, places ...int) {
	synctest.Wait()
	servers := slices.Clone(e.client.servers)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, place := range places {
		e.states[servers[(place+len(servers)-1)%len(servers)]] = to
	}
}

func (e *playedEnsemble) setAll(change func(condition) condition) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for n := range 5 {
		name := fmt.Sprintf("m%d:1", n)
		e.states[name] = change(e.states[name])
	}
}

func (e *playedEnsemble) state(member string) condition {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.states[member]
}

// untilMoved returns the time until the client has lost its connection, and has a new one.
func (e *playedEnsemble) untilMoved(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	for _, connected := range []bool{true, false} {
		for (e.client.State() == Connected) == connected {
			if time.Since(began) > 5*time.Minute {
				t.Fatalf("the client stays %v", e.client.State())
			}
			time.Sleep(time.Millisecond)
		}
	}
	return time.Since(began)
}

func (e *playedEnsemble) dial(ctx context.Context, member string) (net.Conn, error) {
	state := e.state(member)
	if state.killed {
		return nil, syscall.ECONNREFUSED
	}
	if state.unplugged {
		state.roundTrip = time.Hour
	}
	select {
	case <-time.After(state.roundTrip + time.Millisecond):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	client, server := net.Pipe()
	go e.serve(member, server)
	return client, nil
}

func (e *playedEnsemble) serve(member string, conn net.Conn) {
	defer conn.Close()
	in := jute.NewFrameReader(conn, 1<<10)
	// answers waits for a delay, and reports whether the member then runs.
	answers := func(delay time.Duration) bool {
		time.Sleep(e.state(member).roundTrip + delay)
		state := e.state(member)
		if state.frozen || state.unplugged {
			_, _ = io.Copy(io.Discard, conn)
		}
		return !state.frozen && !state.unplugged && !state.killed
	}
	word, err := in.Peek(4)
	if err != nil || !answers(0) || string(word) == wordOfClosing {
		return
	}
	if _, err := in.Next(nil); err != nil {
		return
	}
	for held := time.Now(); e.state(member).leaderless; time.Sleep(time.Millisecond) {
		if time.Since(held) > time.Second {
			return
		}
	}
	e.mu.Lock()
	e.handshakes++
	e.mu.Unlock()
	time.Sleep(e.state(member).handshake)
	session := jute.ConnectResponse{TimeoutMs: 18000, SessionID: 1, Password: make([]byte, 16), HasReadOnly: true, HasFastExpiry: true, GraceMs: 18000}
	pong := jute.ReplyHeader{Xid: jute.XidPing}
	for reply := frame(nil, session.Append); ; reply = frame(nil, pong.Append) {
		if _, err := conn.Write(reply); err != nil {
			return
		}
		if _, err := in.Next(nil); err != nil || !answers(e.state(member).ping) {
			return
		}
	}
}

func within(t *testing.T, got, most time.Duration) {
	t.Helper()
	const slack = 20 * time.Millisecond // the members need a millisecond for a connection
	if got > most+slack {
		t.Errorf("it took %v, and may take %v", got, most)
	}
}

func TestFailedMembersCostLittle(t *testing.T) {
	for name, failure := range map[string]condition{"frozen": {frozen: true}, "unplugged": {unplugged: true}, "killed": {killed: true}} {
		play(t, "one of three is "+name, 3, func(t *testing.T, e *playedEnsemble) {
			e.set(failure, 0)
			within(t, e.untilMoved(t), noticed)
		})
		play(t, "the next one is frozen, and the present one "+name, 5, func(t *testing.T, e *playedEnsemble) {
			e.set(condition{frozen: true}, 1)
			e.set(failure, 0)
			within(t, e.untilMoved(t), noticed+skipped)
		})
		play(t, "one after the other is "+name, 3, func(t *testing.T, e *playedEnsemble) {
			for range 10 {
				e.set(failure, 0)
				within(t, e.untilMoved(t), noticed)
				e.setAll(func(condition) condition { return condition{} })
				time.Sleep(silenceForgottenAfter + time.Second)
			}
		})
	}
}

// The others turn the client away until they have a leader. It then must not wait at the frozen one.
func TestAFrozenLeaderDoesNotHoldAHandshake(t *testing.T) {
	for election := 500 * time.Millisecond; election < 5*time.Second; election += 100 * time.Millisecond {
		play(t, fmt.Sprint("an election of ", election), 3, func(t *testing.T, e *playedEnsemble) {
			e.set(condition{frozen: true}, 0)
			e.set(condition{leaderless: true}, 1, 2)
			time.AfterFunc(election, func() {
				e.setAll(func(c condition) condition { return condition{frozen: c.frozen} })
			})
			most := election
			if election > noticed+1500*time.Millisecond { // it can end just as the client tries the frozen one
				most += 2 * skipped
			}
			within(t, e.untilMoved(t), most)
		})
	}
}

func TestSlowDisksGetOneHandshake(t *testing.T) {
	for _, disks := range []time.Duration{200 * time.Millisecond, 800 * time.Millisecond, 4500 * time.Millisecond} {
		play(t, disks.String(), 3, func(t *testing.T, e *playedEnsemble) {
			// A sync holds up the answer to a ping for one fsync, and a handshake takes two.
			e.setAll(func(condition) condition { return condition{handshake: disks, ping: disks / 2} })
			e.set(condition{frozen: true}, 0)
			within(t, e.untilMoved(t), noticed+disks)
			if e.handshakes != 1 {
				t.Errorf("%d handshakes", e.handshakes)
			}
			e.setAll(func(condition) condition { return condition{handshake: disks, ping: disks / 2} })
			const lasts = 10 * time.Minute
			time.Sleep(lasts)
			synctest.Wait()
			if e.away > lasts/handshakeRemembered {
				t.Errorf("the client had no connection for %v of %v, in %d moves", e.away, lasts, e.moves)
			}
		})
	}
}

func TestTimeoutsGrowUntilAMemberAnswers(t *testing.T) {
	for name, others := range map[string]condition{
		"very slow disks": {handshake: 8 * time.Second},
		"a long way":      {roundTrip: 900 * time.Millisecond},
	} {
		play(t, name, 3, func(t *testing.T, e *playedEnsemble) {
			e.set(others, 1, 2)
			e.set(condition{killed: true}, 0)
			within(t, e.untilMoved(t), 30*time.Second)
		})
	}
	play(t, "the near member is cut off from the far ones", 3, func(t *testing.T, e *playedEnsemble) {
		e.set(condition{roundTrip: 200 * time.Millisecond}, 1, 2)
		e.set(condition{frozen: true}, 0)
		time.AfterFunc(noticed, func() {
			e.setAll(func(c condition) condition { return condition{leaderless: c.frozen, roundTrip: c.roundTrip} })
		})
		within(t, e.untilMoved(t), 6*time.Second)
	})
}

func TestSlowServersAreLeftLessAndLessOften(t *testing.T) {
	set, now := limits{silence: playedSilence}, time.Now()
	h := history{alternatives: true, session: Session{Timeout: 6 * time.Second, FastExpiry: true}}
	expect := func(want int64) {
		t.Helper()
		if got := timeout(forPing, set, h, now); got.Milliseconds() != want {
			t.Errorf("the limit is %v, want %d ms", got, want)
		}
	}
	for _, want := range []int64{300, 600, 1200, 2400, 3000, 3000} {
		expect(want)
		h.noteSilence(now)
	}
	h.silences = 2
	for _, want := range []int64{600, 300, 300} {
		now = now.Add(silenceForgottenAfter)
		expect(want)
	}
	h.session.FastExpiry = false // at Apache's server
	expect(2000)
	h.alternatives = false
	expect(0)
}
