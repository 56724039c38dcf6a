package health

import (
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
)

// cutZones breaks the link between two of three zones.
func cutZones(a, b cluster.BrokerID) bool { return a%3+b%3 == 3 }

// expectZoneLinks requires exactly the links of cutZones between the responsive brokers.
func (f *fleet) expectZoneLinks() {
	f.t.Helper()
	responsive := func(n *node) bool { return !f.view.names(n.registration.Epoch) }
	for _, a := range f.nodes {
		for _, b := range f.nodes {
			broken := cutZones(a.self, b.self) && responsive(a) && responsive(b)
			if f.view.Links.Hears(a.self, b.self) == broken {
				f.t.Fatalf("of %d brokers, the link from %d to %d is broken: %v; the view differs", len(f.nodes), a.self, b.self, broken)
			}
		}
	}
}

func TestACutBetweenZonesNeedsFewReportsForEachBroker(t *testing.T) {
	for _, size := range []int{12, 48, 200} {
		f := newFleet(t, size)
		f.cut = cutZones
		f.run(longest + settled)
		f.expectZoneLinks()
		if len(f.view.Reports) > 3*size || f.view.Links.Len() < size*size/20 {
			t.Errorf("%d brokers store %d reports for %d links", size, len(f.view.Reports), f.view.Links.Len())
		}
		if len(f.view.Verdict) > 0 {
			t.Errorf("of %d brokers, %d are unresponsive, although most brokers hear each", size, len(f.view.Verdict))
		}
		if f.controller%3 != 0 {
			t.Errorf("of %d brokers, the controller is %d, at an end of the cut", size, f.controller)
		}
	}
}

// cutFromWitnesses returns a large cluster in which broker 12 has just lost the links to its witnesses, and no other.
func cutFromWitnesses(t *testing.T) (f *fleet, witnesses []cluster.BrokerID) {
	f = newFleet(t, 24)
	for _, n := range f.nodes {
		if slices.ContainsFunc(n.peers, func(p *Peer) bool { return p.ID == 12 && p.near }) {
			witnesses = append(witnesses, n.self)
		}
	}
	f.cut = func(a, b cluster.BrokerID) bool {
		return (a == 12 && slices.Contains(witnesses, b)) || (b == 12 && slices.Contains(witnesses, a))
	}
	return f, witnesses
}

func TestABrokerServesSoonAfterItHasDisputedItsVerdict(t *testing.T) {
	f, _ := cutFromWitnesses(t)
	f.expect(ticksPerTimeout+1, 12)
	f.expectStanding(2*settled, 12, cluster.Trusted)
}

func TestADisputeOutlastsTheRepairOfItsLink(t *testing.T) {
	f, witnesses := cutFromWitnesses(t)
	f.expect(longest + settled)
	f.cut = func(from, to cluster.BrokerID) bool { return to == 12 && slices.Contains(witnesses, from) } // their connections return later
	for range 2 * settled {
		f.expect(1)
	}
	f.cut = pairs("")
	if f.expect(settled); len(f.view.Reports) > 0 {
		t.Errorf("left: %+v", f.view.Reports)
	}
}

func TestABrokerThatFreezesDuringACutBetweenZonesIsFound(t *testing.T) {
	for id := range cluster.BrokerID(24) {
		f := newFleet(t, 24)
		f.cut = cutZones
		f.expect(longest)
		f.at(id + 1).frozen = true
		f.expect(5, id+1)
	}
}

func TestAnOlderBrokerGetsAReportForEachLink(t *testing.T) {
	f := newFleet(t, 24)
	f.cut = cutZones
	f.run(longest + settled)
	f.start(3)
	f.at(3).registration.IgnoresPacked = true
	f.run(2)
	f.expectZoneLinks()
	for _, report := range f.view.Reports {
		if report.Packed() {
			t.Fatalf("broker 3 cannot read %+v", report)
		}
	}
}

func TestAPackedLinkEndsWithItsRegistration(t *testing.T) {
	f := newFleet(t, 24)
	f.cut = cutZones
	f.run(longest + settled)
	for _, n := range f.nodes {
		restarted := make([]cluster.Broker, 0, len(f.nodes))
		for _, b := range f.view.Brokers {
			if b.ID == n.self {
				b.Epoch += 1000
			}
			restarted = append(restarted, b)
		}
		if view := Judge(restarted, f.view.Reports); view.Links.Reporters(n.self) > 0 {
			t.Errorf("the next registration of broker %d is reported", n.self)
		}
	}
}

func TestLinksCountEachNeighbourOnce(t *testing.T) {
	links := NewLinks(Link{1, 2}, Link{2, 1}, Link{3, 1}, Link{1, 4}, Link{1, 2})
	if links.Len() != 4 || links.Count(1) != 4 || links.Reporters(1) != 2 || links.CutFrom(1) != 3 || links.CutFrom(2) != 1 {
		t.Errorf("%+v", links)
	}
}
