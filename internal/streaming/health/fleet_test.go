package health

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// fleet has the monitors of a cluster. Its network and its ensemble take no time, unless a test says so.
type fleet struct {
	t          *testing.T
	now        time.Time
	nodes      []*node // from broker 1 on
	view       *View
	controller cluster.BrokerID
	cut        func(from, to cluster.BrokerID) bool // the first gets no answers from the second
	stalled    func(follower, leader cluster.BrokerID) bool
	lockedOut  bool // new connections fail
	handshake  time.Duration
	pings      int
	probes     int
}

type node struct {
	*Monitor
	registration         cluster.Broker
	frozen, unregistered bool
	noEnsemble           bool
	blind                bool // its coordinator takes reports, and shows no change
	disk                 Disk
	delay, probeDelay    time.Duration // that its machine adds to a round trip of pings, and of probes
	rate                 int64         // the bytes that it sends in a second
	traffic              Traffic
	stored               []journal.Silence
	inFlight             []func() (over bool)

	pinged                         bool
	pong                           Answer
	status                         Status
	vitals                         Vitals
	reconnects, flushes            int
	freedReadersAt, freedClientsAt []time.Time
}

func newFleet(t *testing.T, brokers int) *fleet {
	f := &fleet{t: t, now: time.Unix(1, 0), controller: 1, cut: pairs(""), stalled: pairs(""), nodes: make([]*node, brokers)}
	for id := range cluster.BrokerID(brokers) {
		f.start(id + 1)
	}
	f.run(settled)
	return f
}

// pairs takes pairs of digits.
func pairs(list string) func(a, b cluster.BrokerID) bool {
	return func(a, b cluster.BrokerID) bool {
		return list != "" && strings.Contains(list, fmt.Sprintf("%d%d", a, b))
	}
}

func around(zone ...cluster.BrokerID) func(a, b cluster.BrokerID) bool {
	return func(a, b cluster.BrokerID) bool { return slices.Contains(zone, a) != slices.Contains(zone, b) }
}

func (f *fleet) at(id cluster.BrokerID) *node { return f.nodes[id-1] }

func (f *fleet) start(id cluster.BrokerID) {
	epoch := cluster.BrokerEpoch(f.now.UnixMilli()) + cluster.BrokerEpoch(id)
	f.nodes[id-1] = &node{Monitor: NewMonitor(id, "", floor), rate: 1000, registration: cluster.Broker{ID: id, Epoch: epoch, Ours: true, Endpoints: []cluster.Endpoint{{}}}}
}

func (f *fleet) stop(id cluster.BrokerID) { f.at(id).frozen, f.at(id).unregistered = true, true }

func (f *fleet) run(ticks int) {
	for range ticks {
		f.now = f.now.Add(interval)
		f.stepAll(true)
		var brokers []cluster.Broker
		var reports []journal.Silence
		for _, n := range f.nodes {
			if !n.noEnsemble {
				n.stored = n.reports
			}
			if !n.unregistered {
				brokers, reports = append(brokers, n.registration), append(reports, n.stored...)
			}
		}
		if f.view == nil || !reflect.DeepEqual(brokers, f.view.Brokers) || !slices.Equal(reports, f.view.Reports) {
			f.view = Judge(brokers, reports)
			f.stepAll(false)
		}
	}
}

func (f *fleet) stepAll(ticks bool) {
	for _, n := range f.nodes {
		if n.frozen {
			continue
		}
		var tick *Tick
		if ticks {
			if n.disk.Directory != "" {
				n.disk.WriteFor++
			}
			n.traffic.Out += n.rate / second
			tick = &Tick{Disk: n.disk, Traffic: n.traffic, Awaited: func(cluster.BrokerID) bool { return false }}
			tick.Pinged, n.pinged = n.pinged, false
			tick.Stalled = func(id cluster.BrokerID) bool { return f.stalled(n.self, id) }
		}
		view := f.view
		if view == nil || n.noEnsemble || n.blind {
			view = n.view
		}
		f.apply(n, n.Step(f.now, view, Local{Epoch: n.registration.Epoch, Controller: f.controller, Connected: !n.noEnsemble}, tick))
	}
}

func (f *fleet) apply(n *node, d Decision) {
	n.status, n.pong, n.reconnects = d.Status, d.Pong, n.reconnects+len(d.Reconnect)
	if slices.Contains(append(d.Useless, d.Worse...), f.at(f.controller).registration.Epoch) {
		f.controller = n.self
	}
	if d.Flush {
		n.flushes++
	}
	if len(d.FreeReaders) > 0 {
		n.freedReadersAt = append(n.freedReadersAt, f.now)
	}
	if d.FreeClients {
		n.freedClientsAt = append(n.freedClientsAt, f.now)
	}
	for _, p := range d.Ping {
		f.pings++
		due := f.now.Add(n.delay + f.at(p.ID).delay)
		n.inFlight = append(n.inFlight, func() bool { return !f.now.Before(due) && f.answer(n, p) })
	}
	n.vitals = d.Vitals
	for _, p := range d.Probe {
		f.probes++
		p.ProbeSent()
		sent := f.now
		n.inFlight = append(n.inFlight, func() bool { return f.answerProbe(n, p, f.now.Sub(sent)) })
	}
	for _, dial := range d.Dial {
		n.inFlight = append(n.inFlight, func() bool { return f.accept(n, dial) })
	}
	n.inFlight = slices.DeleteFunc(n.inFlight, func(try func() bool) bool { return try() })
}

func (f *fleet) reaches(n *node, p *Peer) bool { return !f.cut(n.self, p.ID) && !f.at(p.ID).frozen }

func (f *fleet) answer(n *node, p *Peer) bool {
	switch {
	case !f.reaches(n, p):
		return false
	case n.noEnsemble:
		p.Answered(f.now, Answer{Listed: !n.unregistered, Unlisted: n.unregistered})
	default:
		f.at(p.ID).pinged = true
		p.Answered(f.now, f.at(p.ID).pong)
	}
	return true
}

func (f *fleet) answerProbe(n *node, p *Peer, waited time.Duration) bool {
	other := f.at(p.ID)
	switch {
	case waited >= ProbeTimeout(floor):
		p.ProbeFailed(true)
	case !f.reaches(n, p) || waited < n.delay+n.probeDelay+other.delay+other.probeDelay:
		return false
	default:
		p.ProbeAnswered(other.vitals)
	}
	return true
}

func (f *fleet) accept(n *node, d Dial) bool {
	switch waited := f.now.Sub(d.dialledAt); {
	case waited > d.Timeout:
		n.DialFailed(d, f.reaches(n, d.Peer), false)
	case !f.reaches(n, d.Peer) || waited < f.handshake:
		return false
	case f.lockedOut:
		n.DialFailed(d, false, false)
	case n.Dialled(f.now, d.Peer, true):
		f.answer(n, d.Peer)
	}
	return true
}

// expect runs for some ticks, after which exactly these brokers must be unresponsive.
func (f *fleet) expect(ticks int, want ...cluster.BrokerID) {
	f.t.Helper()
	f.run(ticks)
	var got []cluster.BrokerID
	for _, found := range f.view.Verdict {
		got = append(got, found.Broker)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("of %d brokers, %v are unresponsive, want %v", len(f.nodes), got, want)
	}
}

func (f *fleet) expectStanding(ticks int, id cluster.BrokerID, want cluster.Standing) {
	f.t.Helper()
	if f.run(ticks); f.at(id).standing != want {
		f.t.Fatalf("broker %d of %d is %v, want %v", id, len(f.nodes), f.at(id).standing, want)
	}
}
