// Package balance plans where the replicas of partitions go. It is deterministic: the same cluster gives the same
// plan, and a cluster that has followed a plan needs no other, unless the plan names something that it leaves undone.
//
// Its goals, the most important first:
//
//  1. No closed broker or directory gets a replica, and no disk fills beyond a limit.
//  2. Each partition has its number of replicas, all online and on the given brokers.
//  3. Each partition is spread over the racks as evenly as they allow.
//  4. The brokers store bytes in proportion to their disks, and then replicas.
//  5. The brokers lead equally many bytes, and then partitions, in all and of each topic.
//  6. The log directories of a broker have bytes in proportion to their disks.
//
// Kafka's protocol does not tell the traffic of a partition. The fifth goal estimates it in two ways: by the size, and
// as equal within a topic. From the fourth goal on, the search is local, and can miss the best placement.
package balance

import (
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Cluster is what a plan starts from.
type Cluster struct {
	Brokers     []Broker
	Partitions  []Partition
	FillPercent int  // how far the plan may fill a disk; 0: DefaultFillPercent
	Relocate    bool // Even may move replicas between the log directories of a broker
}

// Broker is a broker that may have replicas.
type Broker struct {
	ID          int32
	Rack        string      // of all brokers, or of none
	Closed      bool        // it gets no replica
	Directories []Directory // nil: it counts as a broker of average size, where all fits
	// Other is the load of the topics that the plan leaves out. Its bytes count in full. Its numbers only decide between
	// equal brokers, or idle topics would crowd the planned ones together.
	Other Load
}

// Partition is a partition as it is, and how many replicas it is to have.
type Partition struct {
	cluster.TopicPartition
	Replicas    []int32          // the first is the preferred leader
	Lagging     []int32          // the replicas that are not in sync; a lower Factor drops them first
	Offline     []int32          // the replicas that a running broker has lost; other brokers get them
	Bytes       int64            // of one replica
	Factor      int              // 0: as many as it has
	Fixed       bool             // it stays as it is, and only counts as load
	Directories map[int32]string // of its replicas, by broker
}

// Plan is what to do, and what that leaves undone.
type Plan struct {
	Moves    []Move      // sorted by partition
	Unplaced []Partition // they stay as they are, because no broker has room for a replica that they need
	Cramped  []int32     // the brokers that stay below their share for lack of room
	Overfull []int32     // those that keep a disk beyond the limit
	Busy     []int32     // those that store or lead more than 1.1 times their share
}

// ErrSomeRacks is returned for brokers of which only some have a rack.
var ErrSomeRacks = errors.New("some brokers have a rack, and others have none: set broker.rack on all")

// Even plans for all goals.
func Even(c Cluster) (Plan, error) {
	p, err := newPlanner(c)
	if err != nil {
		return Plan{}, err
	}
	p.spreadOverRacks()
	p.improve()
	for b := 0; c.Relocate && b < len(p.brokers); b++ {
		p.evenDirectories(b)
	}
	return p.plan(), nil
}

// Evacuate copies only what the second goal needs. The later goals choose the brokers for these copies, and the leaders
// of their partitions.
func Evacuate(c Cluster) (Plan, error) {
	p, err := newPlanner(c)
	if err != nil {
		return Plan{}, err
	}
	p.onlyNew = true
	for i := range p.partitions {
		p.partitions[i].Fixed = !p.getsOtherBrokers(i)
	}
	p.improve()
	return p.plan(), nil
}

// Retire is Evacuate, unless that leaves brokers busy: one that gets a large replica may have to pass on smaller ones.
// Then it is Even, if that relieves all of them, and copies at most twice as much.
func Retire(c Cluster) (Plan, error) {
	least, err := Evacuate(c)
	if err != nil || len(least.Busy) == 0 || least.copied() == 0 {
		return least, err
	}
	even, err := Even(c)
	if len(even.Busy) > 0 || even.copied() > 2*least.copied() {
		return least, err
	}
	return even, err
}

func (p Plan) copied() (bytes int64) {
	for _, move := range p.Moves {
		bytes += move.Bytes
	}
	return bytes
}

func (p *planner) plan() Plan {
	plan := Plan{Moves: []Move{}, Unplaced: p.unplaced}
	for i := range p.partitions {
		if p.partitions[i].Fixed {
			continue
		}
		if move := p.moveOf(i); !slices.Equal(move.From, move.To) || move.Directories != nil {
			plan.Moves = append(plan.Moves, move)
		}
	}
	slices.SortFunc(plan.Moves, func(a, b Move) int { return a.Of().Compare(b.Of()) })
	slices.SortFunc(plan.Unplaced, func(a, b Partition) int { return a.Compare(b.TopicPartition) })
	for b, broker := range p.brokers {
		if broker.lackedRoom && p.stored.above(b) < -p.stored.slack(b) {
			plan.Cramped = append(plan.Cramped, broker.ID)
		}
		if p.staysOverfull(b) {
			plan.Overfull = append(plan.Overfull, broker.ID)
		}
		if p.isBusy(b) {
			plan.Busy = append(plan.Busy, broker.ID)
		}
	}
	return plan
}

func (p *planner) moveOf(i int) Move {
	of := &p.partitions[i]
	move := Move{Topic: of.Topic, Partition: of.Partition.Partition, From: of.Replicas}
	for _, b := range of.on {
		move.To = append(move.To, p.brokers[b].ID)
	}
	for position, b := range of.on {
		into := p.brokers[b].into[i]
		if into != nil || !p.had(b, i) {
			move.Bytes += of.Bytes
		}
		if into != nil && len(p.brokers[b].Directories) > 1 { // a broker does not know how large a new replica will be
			move.SetDirectory(position, into.Path)
		}
	}
	return move
}
