package controller

import (
	"maps"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// index lets an event find its partitions without visiting all. Each set may have too many members, so every reader
// checks them. None may lack one: a change of an assignment calls assign, and any other decision about a partition
// calls note, also if it writes nothing. A controlled shutdown decides nothing about a single replica.
type index struct {
	hosted    map[cluster.BrokerID]map[*topic]bool // the topics with a replica on a broker
	unusual   map[*partition]bool                  // see isUnusual
	misplaced map[*partition]bool                  // see isMisplaced
}

func newIndex() index {
	return index{hosted: map[cluster.BrokerID]map[*topic]bool{}, unusual: map[*partition]bool{}, misplaced: map[*partition]bool{}}
}

// isUnusual reports whether a partition can need the controller again, though nothing happens to its brokers.
func (m *model) isUnusual(p *partition) bool {
	timed := p.inquiry != nil || len(p.state.AheadOf) > 0 || p.reprieve != reprieve{}
	return timed || p.assignment.Reassigning() || m.needsAdjusting(p)
}

// isMisplaced reports whether a partition lacks its preferred leader.
func (p *partition) isMisplaced() bool {
	return p.exists() && len(p.assignment.Replicas) > 0 && !p.hasPreferredLeader()
}

func (m *model) note(p *partition) {
	setMember(m.index.unusual, p, m.isUnusual(p))
	setMember(m.index.misplaced, p, p.isMisplaced())
}

func setMember(set map[*partition]bool, p *partition, member bool) {
	if member {
		set[p] = true
	} else {
		delete(set, p)
	}
}

func (m *model) assign(p *partition, assignment registry.Assignment) {
	p.assignment = assignment
	m.index.addReplicas(p)
	m.note(p)
}

func (x *index) addReplicas(p *partition) {
	for _, id := range p.assignment.Replicas {
		if x.hosted[id] == nil {
			x.hosted[id] = map[*topic]bool{}
		}
		x.hosted[id][p.topic] = true
	}
}

func (x *index) remove(t *topic) {
	for _, topics := range x.hosted {
		delete(topics, t)
	}
	for _, p := range t.partitions {
		delete(x.unusual, p)
		delete(x.misplaced, p)
	}
}

// partitionsOn returns the partitions with a replica on one of the brokers, without those of topics
// that are being deleted. They are sorted. In a partial model, only early ones count.
func (m *model) partitionsOn(ids ...cluster.BrokerID) (parts []*partition) {
	ids = slices.Sorted(slices.Values(ids))
	wanted := func(id cluster.BrokerID) bool {
		_, found := slices.BinarySearch(ids, id)
		return found
	}
	topics := map[*topic]bool{}
	for _, id := range ids {
		maps.Copy(topics, m.index.hosted[id])
	}
	for _, t := range sortedTopics(topics) {
		for _, p := range t.partitions {
			served := t.deletion == nil && (p.early || !m.partial)
			if served && slices.ContainsFunc(p.assignment.Replicas, wanted) {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

func sortedTopics(topics map[*topic]bool) []*topic {
	return slices.SortedFunc(maps.Keys(topics), func(a, b *topic) int { return strings.Compare(a.name, b.name) })
}

// unusualPartitions returns the unusual partitions that are wanted. They are sorted.
func (m *model) unusualPartitions(wanted func(*partition) bool) (parts []*partition) {
	for p := range m.index.unusual {
		switch {
		case !m.isUnusual(p):
			delete(m.index.unusual, p)
		case wanted(p):
			parts = append(parts, p)
		}
	}
	slices.SortFunc(parts, comparePartitions)
	return parts
}

// misplacedPartitions returns the partitions that lack their preferred leader. They are sorted.
func (m *model) misplacedPartitions() []*partition {
	maps.DeleteFunc(m.index.misplaced, func(p *partition, _ bool) bool { return !p.isMisplaced() })
	return sortedPartitions(m.index.misplaced)
}
