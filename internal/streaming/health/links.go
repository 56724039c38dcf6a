package health

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Link is broken if its witness gets no answer from its broker.
type Link struct{ Witness, Broker cluster.BrokerID }

func (l Link) compare(other Link) int {
	return cmp.Or(cmp.Compare(l.Witness, other.Witness), cmp.Compare(l.Broker, other.Broker))
}

// Links are broken links between responsive brokers. They are never changed. A cut between two zones has thousands, and
// the controller asks about them for each partition, so no question reads them all.
type Links struct {
	all  []Link // ordered
	ends map[cluster.BrokerID]linkEnds
}

// linkEnds counts the links of one broker.
type linkEnds struct {
	asWitness, asBroker int
	others              int // the brokers at their other ends
}

// NewLinks keeps its argument.
func NewLinks(all ...Link) Links {
	if len(all) == 0 {
		return Links{}
	}
	slices.SortFunc(all, Link.compare)
	l := Links{all: slices.Compact(all), ends: map[cluster.BrokerID]linkEnds{}}
	for _, link := range l.all {
		witness := l.ends[link.Witness]
		broker := l.ends[link.Broker]
		witness.asWitness++
		witness.others++
		broker.asBroker++
		if l.Hears(link.Broker, link.Witness) { // otherwise that link counts it
			broker.others++
		}
		l.ends[link.Witness] = witness
		l.ends[link.Broker] = broker
	}
	return l
}

// Len returns the number of links. One that is broken in both directions counts twice.
func (l Links) Len() int { return len(l.all) }

// Hears reports whether a broker gets answers from another.
func (l Links) Hears(witness, other cluster.BrokerID) bool {
	_, broken := slices.BinarySearchFunc(l.all, Link{witness, other}, Link.compare)
	return !broken
}

// Cut reports whether one of two brokers does not hear the other.
func (l Links) Cut(a, b cluster.BrokerID) bool { return !l.Hears(a, b) || !l.Hears(b, a) }

// Count returns the number of links with a broker at one end.
func (l Links) Count(id cluster.BrokerID) int { return l.ends[id].asWitness + l.ends[id].asBroker }

// Reporters returns the number of witnesses that do not hear a broker.
func (l Links) Reporters(id cluster.BrokerID) int { return l.ends[id].asBroker }

// CutFrom returns the number of brokers for which Cut holds with this one.
func (l Links) CutFrom(id cluster.BrokerID) int { return l.ends[id].others }

// equal takes no time for copies of the same value, which is the case in most ticks.
func (l Links) equal(other Links) bool {
	if len(l.all) != len(other.all) {
		return false
	}
	return len(l.all) == 0 || &l.all[0] == &other.all[0] || slices.Equal(l.all, other.all)
}

func (l Links) has(link Link) bool { return !l.Hears(link.Witness, link.Broker) }

// within reports whether other has all of these links.
func (l Links) within(other Links) bool {
	return l.equal(other) || !slices.ContainsFunc(l.all, func(link Link) bool { return !other.has(link) })
}

func (l Links) commonWith(other Links) Links {
	if l.within(other) {
		return l
	}
	return NewLinks(slices.DeleteFunc(slices.Clone(l.all), func(link Link) bool { return !other.has(link) })...)
}

func (l Links) joinedWith(other Links) Links {
	if other.within(l) {
		return l
	}
	return NewLinks(slices.Concat(l.all, other.all)...)
}

// oneWay returns the links whose brokers do not report their witnesses in turn.
func (l Links) oneWay() []Link {
	return slices.DeleteFunc(slices.Clone(l.all), func(link Link) bool { return !l.Hears(link.Broker, link.Witness) })
}
