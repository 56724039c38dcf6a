package witness

import (
	"cmp"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// handshakeTrips is about what TCP, TLS and SCRAM need.
const handshakeTrips = 10

// farBroker is the network to one broker. It has one connection at a time.
type farBroker struct {
	peers.Network
	roundTrip time.Duration

	mu    sync.Mutex
	cut   bool  // no packet arrives
	fails error // ends each handshake at its last step
	end   context.CancelCauseFunc
	// loginTrips make the handshakes longer.
	loginTrips int
}

type farConnection struct {
	peers.Connection
	broker *farBroker
	ctx    context.Context
	end    context.CancelCauseFunc
}

func (b *farBroker) change(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// travel waits for round trips, or for the end of ctx.
func (b *farBroker) travel(ctx context.Context, trips int) error {
	var arrived <-chan time.Time
	b.change(func() {
		if !b.cut {
			arrived = time.After(time.Duration(trips) * b.roundTrip)
		}
	})
	select {
	case <-arrived:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

func (b *farBroker) Dial(ctx context.Context, _ cluster.Endpoint, _ wire.ClientOptions) (peers.Connection, error) {
	c := &farConnection{broker: b}
	c.ctx, c.end = context.WithCancelCause(context.Background())
	defer context.AfterFunc(ctx, func() { c.end(ctx.Err()) })()
	var fails error
	var trips int
	b.change(func() { b.end, fails, trips = c.end, b.fails, handshakeTrips-1+b.loginTrips })
	if err := b.travel(c.ctx, 1); err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	if err := cmp.Or(b.travel(c.ctx, trips), fails); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *farConnection) Start(_ kmsg.Request, done func(kmsg.Response, error)) {
	go func() { done(kmsg.NewPtrApiVersionsResponse(), c.broker.travel(c.ctx, 1)) }()
}

func (c *farConnection) Close() { c.end(wire.ErrClientClosed) }

// watchFarBroker runs a test with a peer that has answered. silentWithin lets time pass until the peer is silent.
func watchFarBroker(t *testing.T, roundTrip time.Duration, test func(b *farBroker, silentWithin func(time.Duration) bool)) {
	synctest.Test(t, func(t *testing.T) {
		b, w := &farBroker{roundTrip: roundTrip}, connectedWitness(t)
		w.config.Network, w.interval = b, interval
		p := &peer{w: w}
		p.mu.floor = floor
		defer p.close()
		silentWithin := func(d time.Duration) (silent bool) {
			for range d / interval {
				time.Sleep(interval)
				synctest.Wait()
				silent = !p.tick(t.Context(), time.Now(), false, false).silentSince.IsZero() || silent
				synctest.Wait()
			}
			return silent
		}
		silentWithin(10 * time.Second)
		test(b, silentWithin)
	})
}

func TestNewConnectionIsNoSilence(t *testing.T) {
	watchFarBroker(t, interval, func(b *farBroker, silentWithin func(time.Duration) bool) {
		// As when a broker returns: both ends close, also while the next connection is being made.
		for i, err := range []error{wire.ErrClientClosed, context.Canceled, io.EOF, context.Canceled, io.EOF, io.EOF} {
			b.change(func() { b.end(err) })
			if silentWithin(handshakeTrips * interval) {
				t.Fatalf("silent after closing %d: %v", i, err)
			}
		}
		if silentWithin(2 * time.Second) {
			t.Fatal("silent after the last handshake")
		}
		if b.change(func() { b.cut = true }); !silentWithin(floor + 4*interval) {
			t.Error("the handshakes have raised the limit for pings")
		}
	})
}

func TestHandshakesDoNotHideAFailure(t *testing.T) {
	for _, test := range []struct {
		name              string
		roundTrip, within time.Duration
		fault             func(*farBroker)
	}{
		{"closed, and then cut off", time.Millisecond, floor + interval, func(b *farBroker) { b.cut = true }},
		{"the same on a slow link", interval, 3 * time.Second, func(b *farBroker) { b.cut = true }},
		{"each login fails", interval, 5 * time.Second, func(b *farBroker) { b.fails = io.EOF }},
	} {
		watchFarBroker(t, test.roundTrip, func(b *farBroker, silentWithin func(time.Duration) bool) {
			b.change(func() { test.fault(b); b.end(io.EOF) })
			if !silentWithin(test.within) {
				t.Errorf("%s: not silent within %v", test.name, test.within)
			}
		})
	}
}

func TestFarBrokerReturnsAfterALongOutage(t *testing.T) {
	watchFarBroker(t, 4*interval+time.Millisecond, func(b *farBroker, silentWithin func(time.Duration) bool) {
		b.change(func() { b.cut = true })
		silentWithin(10 * time.Minute)
		b.change(func() { b.cut = false })
		if silentWithin(20 * time.Second); silentWithin(time.Minute) {
			t.Error("it is still silent")
		}
	})
}

func TestABrokerReturnsAlthoughItsLoginsHaveBecomeSlow(t *testing.T) {
	watchFarBroker(t, time.Millisecond, func(b *farBroker, silentWithin func(time.Duration) bool) {
		b.change(func() {
			b.loginTrips = 5000
			b.end(wire.ErrClientClosed)
		})
		if !silentWithin(10*time.Second) || silentWithin(10*time.Second) {
			t.Error("it was not silent, or still is")
		}
	})
}
