package health

import (
	"cmp"
	"slices"
	"sort"

	"understudy/internal/streaming/cluster"
)

// A broker that goes silent stays in the ISRs if too few witnesses are left for a verdict. If the other members fail
// later, only the order of the failures shows who has every record: the silent one may have lost its power, and its last
// second with it. Kafka learns that order from the ends of the sessions.
//
// Every broker watches the order, because any of them can be the controller when the other members fail.

// Succession says that one broker has kept running for a second after another one has gone silent. It stays true after
// the survivor has failed, too, and ends when the silent one is back.
type Succession struct {
	Silent, Survivor cluster.BrokerID
	SurvivorEpoch    cluster.BrokerEpoch // a later process proves nothing: it may have lost its power with the silent one
}

func (s Succession) compare(other Succession) int {
	return cmp.Or(cmp.Compare(s.Silent, other.Silent), cmp.Compare(s.Survivor, other.Survivor), cmp.Compare(s.SurvivorEpoch, other.SurvivorEpoch))
}

// Order has the successions that a broker has seen, ordered by the silent broker.
type Order []Succession

// Outlasted reports whether a process that is in sync, by a partition's state, has survived a broker.
func (o Order) Outlasted(id cluster.BrokerID, state *cluster.PartitionState) bool {
	return slices.ContainsFunc(o.After(id), func(s Succession) bool {
		return slices.Contains(state.ISR, s.Survivor) && !state.Predates(s.SurvivorEpoch)
	})
}

// After returns the successions of one silent broker.
func (o Order) After(id cluster.BrokerID) Order {
	from := sort.Search(len(o), func(i int) bool { return o[i].Silent >= id })
	to := sort.Search(len(o), func(i int) bool { return o[i].Silent > id })
	return o[from:to]
}

// watchedSuccession is known when it has lasted for settled ticks.
type watchedSuccession struct {
	Succession
	lasted int // ticks at which the survivor has run, and has reported the silent one
	// backFor counts the ticks since the silent one is back. The controller needs the order once more then, if the new
	// process has ended the session of the old one.
	backFor int
}

// watchOrder lets a tick pass for the order of failures.
func (m *Monitor) watchOrder() {
	for _, link := range m.view.oneWay { // the others show life
		s := Succession{Silent: link.Broker, Survivor: link.Witness, SurvivorEpoch: m.view.Broker(link.Witness).Epoch}
		at, watched := slices.BinarySearchFunc(m.successions, s, watchedSuccession.compare)
		if !watched && m.sees(s) {
			m.successions = slices.Insert(m.successions, at, watchedSuccession{Succession: s})
		}
	}
	for i := range m.successions {
		switch w := &m.successions[i]; {
		case m.sees(w.Succession):
			w.lasted++
			w.backFor = 0
		case w.backFor > 0, m.showsLife(w.Succession):
			w.backFor++
		}
	}
	m.successions = slices.DeleteFunc(m.successions, func(w watchedSuccession) bool {
		unproven := w.lasted < settled && m.view.Links.Hears(w.Survivor, w.Silent)
		return unproven || w.backFor > settled
	})
}

// sees reports whether the survivor runs now, and neither it nor this broker hears the silent one. Apache's brokers cannot
// be eligible, so their order is of no use.
func (m *Monitor) sees(s Succession) bool {
	if !m.local.Connected || m.view.Links.Hears(s.Survivor, s.Silent) {
		return false
	}
	survives := m.view.Broker(s.Survivor).Epoch == s.SurvivorEpoch && m.runs(s.Survivor)
	return survives && m.view.Broker(s.Silent).Ours && !m.showsLife(s)
}

// showsLife reports whether the silent broker answers, or reports the survivor in turn: then only their link is broken.
func (m *Monitor) showsLife(s Succession) bool {
	return m.runs(s.Silent) || !m.view.Links.Hears(s.Silent, s.Survivor)
}

// runs reports whether a broker is this one, or answers it.
func (m *Monitor) runs(id cluster.BrokerID) bool {
	p := m.peerWith[id]
	return id == m.self || (p != nil && m.hears(p))
}

func (m *Monitor) order() (known Order) {
	for _, w := range m.successions {
		if w.lasted >= settled {
			known = append(known, w.Succession)
		}
	}
	return known
}
