package witness

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// firewall refuses new connections to some brokers, and leaves the open ones alone.
type firewall struct {
	peers.Network
	refused atomic.Pointer[[]int32]
	frozen  atomic.Int32 // the broker that answers nothing
	dials   atomic.Int32
}

func newFirewall() *firewall {
	f := &firewall{}
	f.refused.Store(new([]int32))
	return f
}

type openConnection struct {
	peers.Connection
	closed atomic.Bool
	frozen func() bool
	held   atomic.Pointer[func(kmsg.Response, error)]
}

func (f *firewall) Dial(_ context.Context, _ cluster.Endpoint, options wire.ClientOptions) (peers.Connection, error) {
	if f.dials.Add(1); slices.Contains(*f.refused.Load(), *options.Broker) {
		return nil, syscall.ECONNREFUSED
	}
	return &openConnection{frozen: func() bool { return f.frozen.Load() == *options.Broker }}, nil
}

func (c *openConnection) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	if c.closed.Load() {
		return nil, wire.ErrClientClosed
	}
	return kmsg.NewPtrApiVersionsResponse(), nil
}

func (c *openConnection) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	if c.frozen() {
		c.held.Store(&done)
		return
	}
	done(c.Do(context.Background(), request))
}

func (c *openConnection) Close() {
	c.closed.Store(true)
	c.release()
}

// release answers the request that has arrived while the broker was frozen.
func (c *openConnection) release() {
	if done := c.held.Swap(nil); done != nil {
		(*done)(c.Do(context.Background(), nil))
	}
}

func viewOf(brokers int32) *view {
	v := &view{}
	for id := range cluster.BrokerID(brokers) {
		v.brokers = append(v.brokers, cluster.Broker{ID: id + 1, Epoch: 10 * cluster.BrokerEpoch(id+1), Ours: true, Endpoints: []cluster.Endpoint{{}}})
	}
	return v
}

func TestPingsDoNotHideAMissingConnectionOfTheController(t *testing.T) {
	for name, test := range map[string]struct {
		brokers, controller int32
		refused             []int32
		want                string
	}{
		"one broker refuses its controller":  {3, 1, []int32{2}, "[2 silent]"},
		"the controller refuses":             {3, 2, []int32{2}, "[2 silent]"},
		"the controller needs no other link": {3, 3, []int32{2}, "[]"},
		"all refuse the controller":          {3, 1, []int32{2, 3}, "[2 link 3 link]"},
		"all refuse another broker":          {3, 2, []int32{2, 3}, "[]"},
		"the only other one refuses":         {2, 1, []int32{2}, "[2 link]"},
		"one refuses that it does not watch": {9, 1, []int32{3}, "[3 link]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, network, v := connectedWitness(t), newFirewall(), viewOf(test.brokers)
			w.config.Network, w.config.Controls = network, func() bool { return test.controller == 1 }
			w.config.Unconnected = func(epoch cluster.BrokerEpoch) bool {
				id := int32(epoch / 10)
				return (test.controller == 1 || test.controller == id) && slices.Contains(*network.refused.Load(), id)
			}
			reportsWith := func(refused []int32) string {
				network.refused.Store(&refused)
				w.follow(t.Context(), v)
				runFor(t, w, 2*unwatchedAfter)
				return describe(*w.wanted.Load())
			}
			if before, during, after := reportsWith(nil), reportsWith(test.refused), reportsWith(nil); before+during+after != "[]"+test.want+"[]" {
				t.Errorf("%s: the reports are %s, %s and %s, want %s in the middle", name, before, during, after, test.want)
			}
		})
	}
}

// unconnectedWitness is the controller of three brokers. It hears both others, and cannot connect to the second.
func unconnectedWitness(t *testing.T, reports ...journal.Silence) *Witness {
	w, network, v := connectedWitness(t), newFirewall(), viewOf(3)
	v.reports = reports
	w.config.Network, w.config.Controls = network, func() bool { return true }
	w.config.Lacks = func(id cluster.BrokerID) bool { return id == 2 }
	w.follow(t.Context(), v)
	synctest.Wait()
	network.refused.Store(&[]int32{2})
	return w
}

func runFor(t *testing.T, w *Witness, ticks int) {
	for range ticks {
		time.Sleep(w.interval)
		w.tick(t.Context(), time.Now(), false)
		w.conclude(t.Context())
	}
}

func TestPingsDoNotHideAMissingConnectionForMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := unconnectedWitness(t)
		if runFor(t, w, unwatchedAfter); describe(*w.wanted.Load()) != "[2 silent]" {
			t.Errorf("it reports %s", describe(*w.wanted.Load()))
		}
	})
}

// Broker 3 has a new certificate, and does not accept the old ones. The connections between the others are all that works.
func TestAReportedBrokerThatLacksAConnectionChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := unconnectedWitness(t, journal.Silence{Witness: 3, Broker: 1, BrokerEpoch: 10})
		w.config.OnBrokenLinks = func([]journal.Silence) { t.Error("it moves leaders") }
		w.config.ReplaceController = func(cluster.BrokerEpoch, bool) { t.Error("it takes over") }
		if runFor(t, w, 2*unwatchedAfter); len(*w.wanted.Load()) > 0 {
			t.Errorf("it reports %s", describe(*w.wanted.Load()))
		}
	})
}

func TestAReportOfTheUnreachableBrokerIsNoSignOfASharedCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := unconnectedWitness(t, journal.Silence{Witness: 2, Broker: 1, BrokerEpoch: 10})
		w.config.OnBrokenLinks, w.config.ReplaceController = func([]journal.Silence) {}, func(cluster.BrokerEpoch, bool) {}
		if runFor(t, w, unwatchedAfter); describe(*w.wanted.Load()) != "[2 silent]" {
			t.Errorf("it reports %s", describe(*w.wanted.Load()))
		}
	})
}

func TestAControllerIsUselessIfItReportsAllPeers(t *testing.T) {
	v := viewOf(3)
	v.reports = []journal.Silence{{Witness: 1, Broker: 2, BrokerEpoch: 20}}
	one := v.reachesNoPeer(10)
	if v.reports = append(v.reports, journal.Silence{Witness: 1, Broker: 3, BrokerEpoch: 30, Follower: true}); one || !v.reachesNoPeer(10) {
		t.Errorf("with one report: %v, with two: %v", one, v.reachesNoPeer(10))
	}
}

func TestAControllerConfirmsALinkOnWhichItCannotBeCalled(t *testing.T) {
	for brokers, want := range map[int32]string{2: "[]", 3: "[2 link]"} {
		synctest.Test(t, func(t *testing.T) {
			w, network, v := connectedWitness(t), newFirewall(), viewOf(brokers)
			v.reports = []journal.Silence{{Witness: 2, Broker: 1, BrokerEpoch: 10}}
			w.config.Network, w.config.Controls, w.config.OnBrokenLinks = network, func() bool { return true }, func([]journal.Silence) {}
			w.config.ReplaceController = func(cluster.BrokerEpoch, bool) {}
			w.follow(t.Context(), v)
			runFor(t, w, brokenAfter)
			early := describe(*w.wanted.Load())
			if runFor(t, w, 2*brokenAfter); early != "[]" || describe(*w.wanted.Load()) != want {
				t.Errorf("of %d brokers it reports %s, and then %s", brokers, early, describe(*w.wanted.Load()))
			}
		})
	}
}

func describe(reports []journal.Silence) string {
	var words []any
	for _, report := range reports {
		words = append(words, report.Broker, map[bool]string{false: "silent", true: "link"}[report.Follower])
	}
	return fmt.Sprint(words)
}
