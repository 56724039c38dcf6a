package health

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// diagnosed is the most ticks from a steady symptom to its finding.
const diagnosed = (marksMin + 2) * second

func (f *fleet) sick() (ids []cluster.BrokerID) {
	for _, found := range f.view.Sick {
		ids = append(ids, found.Broker)
	}
	return ids
}

// expectSick runs for some ticks, after which exactly these brokers must be sick.
func (f *fleet) expectSick(ticks int, want ...cluster.BrokerID) {
	f.t.Helper()
	if f.run(ticks); !slices.Equal(f.sick(), want) {
		f.t.Fatalf("of %d brokers, %v are sick, want %v", len(f.nodes), f.sick(), want)
	}
}

// ticksUntilWell runs until no broker is sick.
func (f *fleet) ticksUntilWell() (ticks int) {
	for ; len(f.view.Sick) > 0; ticks++ {
		f.run(1)
	}
	return ticks
}

func slowAnswers(n *node) { n.delay = 2 * interval }

func TestTheSlowBrokerIsFoundByItsSymptom(t *testing.T) {
	for want, sicken := range map[journal.Symptom]func(*node){
		journal.LateAnswers: slowAnswers,
		journal.LateProbes:  func(n *node) { n.probeDelay = time.Hour },
		journal.SlowDisk:    func(n *node) { n.disk.LongestSync *= 100 },
	} {
		for _, brokers := range []int{3, 4, 9} {
			f := newFleet(t, brokers)
			for _, n := range f.nodes {
				n.disk.LongestSync = 3 * time.Millisecond
			}
			sicken(f.at(1))
			f.expectSick((marksMin - 1) * second)
			f.expectSick(4*second, 1)
			f.expectSick(minute, 1)
			if found := f.view.Sick[0]; found.Symptom != want || !found.Until.IsZero() || len(f.view.Verdict)+f.view.Links.Len() > 0 {
				t.Errorf("%s among %d: %+v, with %v and %v", want, brokers, found, f.view.Verdict, f.view.Links)
			}
			if status := f.at(1).status; f.controller == 1 || status.Standing != cluster.Doubtful || status.Supported {
				t.Errorf("%s among %d: the controller is %d, and the sick broker has %+v", want, brokers, f.controller, status)
			}
		}
	}
}

func TestALeaderKnowsThatNoLargeAnswerArrives(t *testing.T) {
	f := newFleet(t, 3)
	f.at(2).probeDelay = time.Hour
	f.expectSick(3*second + 1)
	if status := f.at(2).status; status.Standing != cluster.Doubtful || !status.Contested || len(status.Clogged) != 2 {
		t.Errorf("before its sickness is found, it has %+v", status)
	}
	if status := f.at(1).status; status.Standing != cluster.Trusted || !slices.Equal(status.Clogged, []cluster.BrokerID{2}) {
		t.Errorf("another broker has %+v", status)
	}
}

func TestNoBrokerIsSickWithoutHealthyPeers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for name, test := range map[string]struct {
		brokers int
		ail     func(f *fleet, n *node) // in each second
	}{
		"all are slow":       {3, func(_ *fleet, n *node) { n.delay = interval }},
		"all disks are slow": {3, func(_ *fleet, n *node) { n.disk.LongestSync = time.Duration(1+random.IntN(5)) * interval }},
		"one of two is slow": {2, func(f *fleet, _ *node) { slowAnswers(f.at(2)) }},
		"half are slow":      {4, func(f *fleet, _ *node) { f.at(2).probeDelay, f.at(3).probeDelay = time.Second, time.Second }},
		"only one writes":    {3, func(f *fleet, _ *node) { f.at(2).disk.LongestSync = time.Second / 2 }},
		"one is silent":      {3, func(f *fleet, _ *node) { f.at(2).frozen = true }},
		"one has most work": {3, func(f *fleet, n *node) {
			n.rate = busyRate
			f.at(2).rate, f.at(2).delay = 2*busyRate, 2*interval
		}},
	} {
		f := newFleet(t, test.brokers)
		for range 120 {
			for _, n := range f.nodes {
				test.ail(f, n)
			}
			if f.run(second); len(f.view.Sick) > 0 {
				t.Fatalf("%s: %v", name, f.view.Sick)
			}
		}
	}
}

// Under an even load, the delays of one peer can be just over a tick, and those of another just under it.
func TestPeersThatAreNearlyAsSlowClearABroker(t *testing.T) {
	for others, want := range map[time.Duration]bool{interval * 9 / 10: false, interval / 10: true} {
		m, slow, other := NewMonitor(1, "", floor), &Peer{}, &Peer{}
		for i := range examined {
			slow.past[i] = finding{journal.LateAnswers, interval * 11 / 10}
			other.past[i] = finding{delay: others}
		}
		if got := m.standsOut(slow, []*Peer{slow, other}); got != want {
			t.Errorf("next to delays of %v, it stands out: %v", others, got)
		}
	}
}

func TestADistantBrokerIsNotSick(t *testing.T) {
	f := newFleet(t, 3)
	f.start(3)
	f.at(3).delay = interval
	f.expectSick(minute)
}

func TestApachesBrokersAreNeitherJudgedNorCompared(t *testing.T) {
	for _, test := range []struct {
		brokers int
		slow    cluster.BrokerID
		want    []cluster.BrokerID
	}{{4, 1, nil}, {4, 2, []cluster.BrokerID{2}}, {3, 2, nil}} {
		f := newFleet(t, test.brokers)
		f.start(1)
		f.at(1).registration.Ours = false
		f.at(1).Monitor = NewMonitor(1, "", 0)
		f.run(settled)
		slowAnswers(f.at(test.slow))
		f.expectSick(minute, test.want...)
	}
}

func TestNoProbesWithoutATimeoutOrNextToAnOldBroker(t *testing.T) {
	for name, change := range map[string]func(*node){
		"the timeout is 0":  func(n *node) { n.Monitor = NewMonitor(n.self, "", 0) },
		"one knows no such": func(n *node) { n.registration.IgnoresProbes = n.self == 3 },
	} {
		f := newFleet(t, 3)
		for _, n := range f.nodes {
			change(n)
		}
		f.run(1)
		f.probes = 0
		slowAnswers(f.at(1))
		if f.expectSick(minute); f.probes+len(f.view.Reports) > 0 || f.controller != 1 {
			t.Errorf("%s: %d probes, the controller %d, and %v", name, f.probes, f.controller, f.view.Reports)
		}
	}
}

func TestABrokerStaysOutLongerAfterEachRelapse(t *testing.T) {
	f := newFleet(t, 3)
	episode := func() (seconds int) {
		t.Helper()
		slowAnswers(f.at(2))
		f.expectSick(examined*second, 2)
		f.at(2).delay = 0
		f.expectSick((examined+3)*second, 2)
		announced := f.view.Sick[0].Until
		seconds = f.ticksUntilWell() / second
		if f.now.Sub(announced).Abs() > time.Second {
			t.Errorf("it returns at %v, and not at %v", f.now, announced)
		}
		f.run(second)
		return seconds
	}
	for _, hold := range []int{10, 20, 40, 80, 160, 320, 640, 640} {
		if got := episode(); got < hold-examined || got > hold {
			t.Errorf("it stays out for %d s after its marks are gone, want nearly %d s", got, hold)
		}
	}
	f.run(forgivenAfter)
	if got := episode(); got > 10 {
		t.Errorf("after a long time of health, it stays out for %d s", got)
	}
}

func TestARestartEndsASickness(t *testing.T) {
	f := newFleet(t, 3)
	slowAnswers(f.at(2))
	f.expectSick(diagnosed, 2)
	f.start(2)
	f.expectSick(1)
}

func TestIdleBrokersProbeOnceInAMinute(t *testing.T) {
	f := newFleet(t, 3)
	for _, n := range f.nodes {
		n.rate = 0
	}
	f.run(2 * minute)
	f.probes = 0
	if f.run(minute); f.probes != 3*2 {
		t.Errorf("%d probes", f.probes)
	}
	f.at(2).rate, f.at(2).delay = 2*busyRate, 2*interval // its witnesses do not know yet of its work
	for range minute {
		f.expectSick(1)
	}
	f.at(2).rate = 0
	f.expectSick(diagnosed, 2)
}

func TestAWitnessThatHearsNothingJoinsTheOthers(t *testing.T) {
	f := newFleet(t, 4)
	slowAnswers(f.at(2))
	f.cut = pairs("32")
	f.expectSick(2*diagnosed, 2)
}

func TestOneSlowPeerIsNoLongerRoundTrip(t *testing.T) {
	f := newFleet(t, 3)
	slowAnswers(f.at(2))
	if f.run(minute); f.at(1).status.RoundTrip >= time.Millisecond || f.at(2).status.RoundTrip < interval {
		t.Errorf("%v for a well broker, and %v for the slow one", f.at(1).status.RoundTrip, f.at(2).status.RoundTrip)
	}
}

func TestProbesAreFewAndSpareASickLink(t *testing.T) {
	f := newFleet(t, 9)
	f.probes = 0
	if f.run(minute); f.probes != 9*WitnessesMax*60 {
		t.Errorf("%d probes in a minute", f.probes)
	}
	slowAnswers(f.at(2))
	f.expectSick(diagnosed, 2)
	f.probes = 0
	if f.run(minute); f.probes > 9*WitnessesMax*60-WitnessesMax*60 {
		t.Errorf("%d probes in a minute with a sick broker", f.probes)
	}
}
