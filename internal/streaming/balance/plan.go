// Package balance plans where the replicas of partitions go. It is deterministic: the same cluster gives the same
// plan, and a cluster that has followed a plan needs no other.
//
// Its goals, of which a later one never harms an earlier one:
//
//  1. Each partition has its number of replicas, all on the given brokers.
//  2. Each partition is spread over the racks as evenly as they allow.
//  3. The numbers of replicas on two brokers differ by at most one, as far as the racks allow.
//  4. The bytes on two brokers differ by at most a tenth of the mean, as far as exchanges of two replicas get there.
//  5. The numbers of preferred leaders are as even as the replicas allow. This copies nothing.
//  6. The log directories of a broker have bytes in proportion to their disks, as far as single replicas get there.
//
// A closed broker or directory gets no replica, whatever that means for the later goals. The first goal prefers the
// brokers with room. Fit checks the room for a whole plan.
package balance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Broker is a broker that may have replicas.
type Broker struct {
	ID          int32
	Rack        string      // of all brokers, or of none
	Closed      bool        // it gets no replica
	Directories []Directory // nil: the plan does not choose among them
}

// Partition is a partition as it is, and how many replicas it is to have.
type Partition struct {
	cluster.TopicPartition
	Replicas    []int32          // the first is the preferred leader
	Lagging     []int32          // the replicas that are not in sync; a lower Factor drops them first
	Bytes       int64            // of one replica
	Factor      int              // 0: as many as it has
	Directories map[int32]string // of its replicas, by broker
}

// Move is a partition that gets other replicas, another order of them, or other log directories.
type Move struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	From        []int32  `json:"from"`
	To          []int32  `json:"to"`
	Bytes       int64    `json:"bytes"`              // to copy, for all new replicas together
	Directories []string `json:"log_dirs,omitempty"` // of To, with AnyDirectory; nil: any for all
}

// Even returns the moves that reach all goals, sorted by partition. A broker that has room for its share, but not for the
// exchanges that lead there, counts as closed. So a plan can relieve brokers that are nearly full.
func Even(brokers []Broker, partitions []Partition) ([]Move, error) {
	moves, err := even(brokers, partitions)
	if err != nil {
		return nil, err
	}
	if _, lack := Fit(brokers, partitions, moves); lack != nil {
		brokers = slices.Clone(brokers)
		b := &brokers[slices.IndexFunc(brokers, func(b Broker) bool { return b.ID == lack.Broker })]
		if !b.Closed && roomiest(b.Directories, gain(b.ID, partitions, moves)) != nil {
			b.Closed = true
			if fewer, err := Even(brokers, partitions); err == nil {
				return fewer, nil
			}
		}
	}
	return moves, nil
}

func even(brokers []Broker, partitions []Partition) ([]Move, error) {
	p, err := newPlanner(brokers, partitions)
	if err != nil {
		return nil, err
	}
	p.spreadOverRacks()
	// Each step lowers the sum of the squares of the counts, or keeps it and lowers that of the bytes. So this ends.
	for p.evenOut(p.count, p.moveForCount) || p.evenOut(p.size, p.exchangeForBytes) {
	}
	p.evenLeaders()
	for b := range p.brokers {
		p.evenDirectories(b)
	}
	return p.moves(), nil
}

// Evacuate returns the moves for the first goal alone. They take new replicas to the racks and brokers with the
// fewest, and move no replica that is on one of the brokers.
func Evacuate(brokers []Broker, partitions []Partition) ([]Move, error) {
	p, err := newPlanner(brokers, partitions)
	if err != nil {
		return nil, err
	}
	return p.moves(), nil
}

// planner is a placement that changes. It names brokers and partitions by their indexes.
type planner struct {
	brokers    []broker
	partitions []partition
	tolerance  int64  // between the bytes of two brokers
	probes     uint64 // the state of a pseudo-random sequence
}

type broker struct {
	id          int32
	rack        int
	closed      bool
	directories []Directory
	left        []Directory    // with the room that the first goal leaves
	holds       []int          // partitions, in no order
	ofTopic     map[string]int // how many of these each topic has
	bytes       int64
}

type partition struct {
	*Partition
	on   []int // brokers; vacant until the first goal is reached
	into []placed
}

// placed is a replica that gets a log directory.
type placed struct {
	broker int
	path   string
}

const (
	vacant = -1
	// toleranceMin keeps nearly empty clusters from moving replicas for a few bytes.
	toleranceMin = 1 << 20
)

// ErrSomeRacks is returned for brokers of which only some have a rack.
var ErrSomeRacks = errors.New("some brokers have a rack, and others have none: set broker.rack on all")

// newPlanner returns a placement that has reached the first goal.
func newPlanner(brokers []Broker, partitions []Partition) (*planner, error) {
	p, index, racks := &planner{}, map[int32]int{}, map[string]int{}
	for _, b := range slices.SortedFunc(slices.Values(brokers), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) }) {
		if _, repeated := index[b.ID]; repeated {
			return nil, fmt.Errorf("broker %d is named twice", b.ID)
		}
		if _, known := racks[b.Rack]; !known {
			racks[b.Rack] = len(racks)
		}
		index[b.ID] = len(p.brokers)
		p.brokers = append(p.brokers, broker{
			id: b.ID, rack: racks[b.Rack], closed: b.Closed, directories: b.Directories, left: slices.Clone(b.Directories), ofTopic: map[string]int{},
		})
	}
	if _, rackless := racks[""]; rackless && len(racks) > 1 {
		return nil, ErrSomeRacks
	}
	// The largest come first, so that the small ones fill the gaps.
	partitions = slices.SortedFunc(slices.Values(partitions), func(a, b Partition) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), a.Compare(b.TopicPartition))
	})
	total := int64(0)
	for i := range partitions {
		given := &partitions[i]
		if given.Factor = cmp.Or(given.Factor, len(given.Replicas)); given.Factor < 1 || given.Factor > len(brokers) {
			return nil, fmt.Errorf("partition %s cannot have %d replicas on %d brokers", given.TopicPartition, given.Factor, len(brokers))
		}
		total += given.Bytes * int64(given.Factor)
		p.partitions = append(p.partitions, partition{Partition: given, on: slices.Repeat([]int{vacant}, len(given.Replicas))})
		for position, id := range given.Replicas {
			if b, stays := index[id]; stays {
				p.put(i, position, b)
			}
		}
	}
	p.tolerance = max(total/int64(max(len(brokers), 1))/10, toleranceMin)
	for i := range p.partitions {
		if of := &p.partitions[i]; !p.complete(i) {
			return nil, fmt.Errorf("partition %s cannot have %d replicas: too few brokers take new ones", of.TopicPartition, of.Factor)
		}
	}
	return p, nil
}

// put makes a broker, or vacant, the replica of a partition at a position.
func (p *planner) put(i, position, to int) {
	of := &p.partitions[i]
	if from := of.on[position]; from != vacant {
		b := &p.brokers[from]
		last := len(b.holds) - 1
		b.holds[slices.Index(b.holds, i)] = b.holds[last]
		b.holds, b.bytes = b.holds[:last], b.bytes-of.Bytes
		b.ofTopic[of.Topic]--
	}
	if of.on[position] = to; to != vacant {
		b := &p.brokers[to]
		b.holds, b.bytes = append(b.holds, i), b.bytes+of.Bytes
		b.ofTopic[of.Topic]++
	}
}

func (p *planner) move(i, from, to int) { p.put(i, slices.Index(p.partitions[i].on, from), to) }

func (p *planner) count(b int) int64 { return int64(len(p.brokers[b].holds)) }
func (p *planner) size(b int) int64  { return p.brokers[b].bytes }

// inRack returns how many replicas a partition has in the rack of a broker.
func (p *planner) inRack(i, b int) (replicas int) {
	for _, other := range p.partitions[i].on {
		if other != vacant && p.brokers[other].rack == p.brokers[b].rack {
			replicas++
		}
	}
	return replicas
}

// compare orders brokers by how well they suit a replica of a partition, the best first.
func (p *planner) compare(i, a, b int) int {
	return cmp.Or(cmp.Compare(p.inRack(i, a), p.inRack(i, b)), cmp.Compare(p.count(a), p.count(b)), cmp.Compare(p.size(a), p.size(b)))
}

func (p *planner) takes(b, i int) bool {
	return !p.brokers[b].closed && !slices.Contains(p.partitions[i].on, b)
}

// best returns the broker for another replica of a partition, or vacant if none can take one.
// It chooses among those for which a condition holds.
func (p *planner) best(i int, among func(b int) bool) int {
	best := vacant
	for b := range p.brokers {
		if p.takes(b, i) && among(b) && (best == vacant || p.compare(i, b, best) < 0) {
			best = b
		}
	}
	return best
}

func anyBroker(int) bool { return true }

// worst returns the position of the replica that a partition loses first. Among equals, the leader stays.
func (p *planner) worst(i int) int {
	on, worst := p.partitions[i].on, 0
	if position := slices.Index(on, vacant); position >= 0 {
		return position
	}
	for position := range on {
		if p.compare(i, on[position], on[worst]) >= 0 {
			worst = position
		}
	}
	return worst
}

// spare returns the position of the replica that a partition with too many drops. A move that keeps a lagging replica
// waits for it, and never ends if that one's disk is full.
func (p *planner) spare(i int) int {
	of := &p.partitions[i]
	if position := slices.IndexFunc(of.on, func(b int) bool { return b != vacant && slices.Contains(of.Lagging, p.brokers[b].id) }); position >= 0 &&
		!slices.Contains(of.on, vacant) {
		return position
	}
	return p.worst(i)
}

// complete gives a partition its number of replicas, and reports whether that is possible.
func (p *planner) complete(i int) bool {
	of := &p.partitions[i]
	for len(of.on) > of.Factor {
		position := p.spare(i)
		p.put(i, position, vacant)
		of.on = slices.Delete(of.on, position, position+1)
	}
	of.on = append(of.on, slices.Repeat([]int{vacant}, of.Factor-len(of.on))...)
	hasRoom := func(b int) bool { return len(p.brokers[b].left) == 0 || roomiest(p.brokers[b].left, of.Bytes) != nil }
	for position := range of.on {
		if of.on[position] != vacant {
			continue
		}
		to := p.best(i, hasRoom)
		if to != vacant {
			Claim(p.brokers[to].left, AnyDirectory, of.Bytes)
		} else {
			to = p.best(i, anyBroker) // Fit names the lack
		}
		p.put(i, position, to)
	}
	return !slices.Contains(of.on, vacant)
}

func (p *planner) spreadOverRacks() {
	for i := range p.partitions {
		for {
			position, to := p.worst(i), p.best(i, anyBroker)
			if to == vacant || p.inRack(i, to)+2 > p.inRack(i, p.partitions[i].on[position]) {
				break
			}
			p.put(i, position, to)
		}
	}
}

func (p *planner) moves() []Move {
	moves := []Move{}
	for _, of := range p.partitions {
		move := Move{Topic: of.Topic, Partition: of.Partition.Partition, From: of.Replicas}
		for _, b := range of.on {
			if move.To = append(move.To, p.brokers[b].id); !slices.Contains(move.From, p.brokers[b].id) {
				move.Bytes += of.Bytes
			}
		}
		for _, one := range of.into {
			if move.SetDirectory(slices.Index(of.on, one.broker), one.path); slices.Contains(move.From, p.brokers[one.broker].id) {
				move.Bytes += of.Bytes
			}
		}
		if !slices.Equal(move.From, move.To) || move.Directories != nil {
			moves = append(moves, move)
		}
	}
	slices.SortFunc(moves, func(a, b Move) int { return a.Of().Compare(b.Of()) })
	return moves
}

// Of returns the partition that moves.
func (m *Move) Of() cluster.TopicPartition {
	return cluster.TopicPartition{Topic: m.Topic, Partition: m.Partition}
}

// Added returns the brokers that get a replica.
func (m *Move) Added() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.From, id) })
}

// SetDirectory names the log directory of the replica at a position of To.
func (m *Move) SetDirectory(position int, path string) {
	if m.Directories == nil {
		m.Directories = slices.Repeat([]string{AnyDirectory}, len(m.To))
	}
	m.Directories[position] = path
}
