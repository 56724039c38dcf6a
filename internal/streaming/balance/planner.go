package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// planner is a placement that changes. It names brokers and partitions by their indexes.
type planner struct {
	brokers         []broker
	index           map[int32]int // of brokers, by id
	partitions      []partition   // the largest first, so that the small ones fill the gaps
	stored, led     scale         // bytes
	replicas, leads scale         // numbers
	onlyNew         bool          // the replicas that exist stay on their brokers
	unplaced        []Partition
}

type broker struct {
	Broker     // with the room that the plan leaves
	rack       int
	holds      []int              // partitions, sorted
	into       map[int]*Directory // where the plan copies records to, by partition
	lackedRoom bool               // for a replica that it could have taken otherwise
}

type partition struct {
	*Partition
	topic *topic
	load  int64 // Bytes, or 0 if they are too few to choose a broker by
	on    []int // brokers, or vacant
	full  []int // the brokers that have it on a full disk
}

// topic counts its replicas and leaders by broker.
type topic struct {
	replicas, leads []int32
	mean            float64 // of the replicas
}

const vacant = -1

// newPlanner returns a placement that has reached the second goal.
func newPlanner(c Cluster) (*planner, error) {
	p := &planner{index: map[int32]int{}}
	if err := p.addBrokers(c.Brokers, cmp.Or(c.FillPercent, DefaultFillPercent)); err != nil {
		return nil, err
	}
	if err := p.addPartitions(c.Partitions); err != nil {
		return nil, err
	}
	p.setShares()
	for i := range p.partitions {
		p.restore(i)
	}
	return p, p.completeAll()
}

func (p *planner) addBrokers(brokers []Broker, fillPercent int) error {
	racks := map[string]int{}
	for _, b := range slices.SortedFunc(slices.Values(brokers), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) }) {
		if _, repeated := p.index[b.ID]; repeated {
			return fmt.Errorf("broker %d is named twice", b.ID)
		}
		if _, known := racks[b.Rack]; !known {
			racks[b.Rack] = len(racks)
		}
		p.index[b.ID], b.Directories = len(p.brokers), limited(b.Directories, fillPercent)
		p.brokers = append(p.brokers, broker{Broker: b, rack: racks[b.Rack], into: map[int]*Directory{}})
	}
	if _, rackless := racks[""]; rackless && len(racks) > 1 {
		return ErrSomeRacks
	}
	disks, equal := weightsOf(p.brokers), slices.Repeat([]float64{1}, len(brokers))
	p.stored, p.replicas, p.led, p.leads = newScale(disks), newScale(disks), newScale(equal), newScale(equal)
	for b, broker := range p.brokers {
		p.stored.amounts[b], p.led.amounts[b] = broker.Other.StoredBytes, broker.Other.LedBytes
	}
	return nil
}

func (p *planner) addPartitions(partitions []Partition) error {
	partitions = slices.SortedFunc(slices.Values(partitions), func(a, b Partition) int { // a sample of equal ones has many topics
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Topic, b.Topic))
	})
	n, topics := len(p.brokers), map[string]*topic{}
	for i := range partitions {
		given := &partitions[i]
		if given.Factor = cmp.Or(given.Factor, len(given.Replicas)); given.Factor < 1 || given.Factor > n && !given.Fixed {
			return fmt.Errorf("partition %s cannot have %d replicas on %d brokers", given.TopicPartition, given.Factor, n)
		}
		if topics[given.Topic] == nil {
			topics[given.Topic] = &topic{replicas: make([]int32, n), leads: make([]int32, n)}
		}
		of := partition{Partition: given, topic: topics[given.Topic]}
		of.topic.mean += float64(given.Factor) / float64(max(n, 1))
		for _, id := range given.Replicas {
			if b, known := p.index[id]; known && IsFull(p.brokers[b].Directories, given.Directories[id]) {
				of.full = append(of.full, b)
			}
		}
		p.partitions = append(p.partitions, of)
	}
	return nil
}

// setShares divides the load among the brokers. One that is closed and empty has been retired, and has no share.
func (p *planner) setShares() {
	var stored, led, replicas, weights, brokers float64
	for _, of := range p.partitions {
		stored, led, replicas = stored+float64(of.Bytes)*float64(of.Factor), led+float64(of.Bytes), replicas+float64(of.Factor)
	}
	for b, broker := range p.brokers {
		stored, led = stored+float64(broker.Other.StoredBytes), led+float64(broker.Other.LedBytes)
		if !broker.Closed || broker.Other.Replicas > 0 ||
			slices.ContainsFunc(p.partitions, func(of partition) bool { return slices.Contains(of.Replicas, broker.ID) }) {
			weights, brokers = weights+p.stored.weights[b], brokers+1
		}
	}
	if brokers > 0 {
		p.stored.mean, p.led.mean, p.replicas.mean = stored/weights, led/brokers, replicas/weights
	}
	for i := range p.partitions {
		if of := &p.partitions[i]; float64(of.Bytes)*replicas > ignored*stored {
			of.load = of.Bytes
		}
	}
}

// restore puts a partition where it is before the plan.
func (p *planner) restore(i int) {
	of := &p.partitions[i]
	on := slices.Repeat([]int{vacant}, len(of.Replicas))
	for position, id := range of.Replicas {
		if b, stays := p.index[id]; stays && !slices.Contains(of.Offline, id) {
			on[position] = b
		}
	}
	p.assign(i, on)
}

// assign replaces all replicas of a partition.
func (p *planner) assign(i int, on []int) {
	of := &p.partitions[i]
	if slices.Equal(of.on, on) {
		return
	}
	for position := range of.on {
		p.put(i, position, vacant)
	}
	of.on = slices.Repeat([]int{vacant}, len(on))
	for position, b := range on {
		p.put(i, position, b)
	}
}

// put makes a broker, or vacant, the replica of a partition at a position.
func (p *planner) put(i, position, to int) {
	of := &p.partitions[i]
	p.countLeader(of, -1)
	if from := of.on[position]; from != vacant {
		b := &p.brokers[from]
		at, _ := slices.BinarySearch(b.holds, i)
		b.holds = slices.Delete(b.holds, at, at+1)
		p.countReplica(of, from, -1)
		p.copyInto(from, i, nil)
	}
	if of.on[position] = to; to != vacant {
		b := &p.brokers[to]
		at, _ := slices.BinarySearch(b.holds, i)
		b.holds = slices.Insert(b.holds, at, i)
		p.countReplica(of, to, 1)
		if of.Bytes > 0 && !p.had(to, i) {
			p.copyInto(to, i, roomiest(b.Directories, of.Bytes))
		}
	}
	p.countLeader(of, 1)
}

func (p *planner) countReplica(of *partition, b int, sign int64) {
	p.stored.amounts[b] += sign * of.load
	p.replicas.amounts[b] += sign
	of.topic.replicas[b] += int32(sign)
}

func (p *planner) countLeader(of *partition, sign int64) {
	if b := of.on[0]; b != vacant {
		p.led.amounts[b] += sign * of.load
		p.leads.amounts[b] += sign
		of.topic.leads[b] += int32(sign)
	}
}

func (p *planner) move(i, from, to int) { p.put(i, slices.Index(p.partitions[i].on, from), to) }

// had reports whether a broker has a replica of a partition before the plan.
func (p *planner) had(b, i int) bool {
	return slices.Contains(p.partitions[i].Replicas, p.brokers[b].ID)
}

// getsOtherBrokers reports whether the plan changes more of a partition than the order of its replicas.
func (p *planner) getsOtherBrokers(i int) bool {
	of := &p.partitions[i]
	return !of.Fixed && (len(of.on) != len(of.Replicas) || slices.ContainsFunc(of.on, func(b int) bool { return !p.had(b, i) }))
}

// inRack returns how many replicas a partition has in the rack of a broker.
func (p *planner) inRack(i, b int) (replicas int) {
	for _, other := range p.partitions[i].on {
		if other != vacant && p.brokers[other].rack == p.brokers[b].rack {
			replicas++
		}
	}
	return replicas
}

// admits reports whether a broker can get a replica of a partition, if it has the room.
func (p *planner) admits(b, i int) bool {
	of := &p.partitions[i]
	return !p.brokers[b].Closed && !slices.Contains(of.on, b) && !slices.Contains(of.full, b) && !slices.Contains(of.Offline, p.brokers[b].ID)
}

// takes is admits with the room. It notes a lack of room for the report.
func (p *planner) takes(b, i int) bool {
	if !p.admits(b, i) {
		return false
	}
	fits := p.had(b, i) || hasRoom(p.brokers[b].Directories, p.partitions[i].Bytes)
	p.brokers[b].lackedRoom = p.brokers[b].lackedRoom || !fits
	return fits
}

func (p *planner) lags(b, i int) bool {
	return slices.Contains(p.partitions[i].Lagging, p.brokers[b].ID)
}

// gives reports whether a replica may leave its broker. Those that lag on a full disk have to go first: a move that
// keeps them waits for them.
func (p *planner) gives(b, i int) bool {
	of := &p.partitions[i]
	stalled := func(b int) bool { return slices.Contains(of.full, b) && p.lags(b, i) }
	return !of.Fixed && (!p.had(b, i) || !p.onlyNew && (of.full == nil || stalled(b) || !slices.ContainsFunc(of.on, stalled)))
}

// sample returns some of a broker's partitions for which a condition holds: all large ones, ever fewer of the rest, and
// the smallest. So the time for a step hardly grows with the cluster. A sample depends on the placement alone, not on
// the way there. Otherwise a second plan would find more.
func (p *planner) sample(b int, suits func(i int) bool) (found []int) {
	holds, last := p.brokers[b].holds, -1
	for at := 0; at < len(holds); at++ {
		if suits(holds[at]) {
			found, last = append(found, holds[at]), at
			at += at * len(found) / 256
		}
	}
	for at := len(holds) - 1; last >= 0 && at > last; at-- {
		if suits(holds[at]) {
			return append(found, holds[at])
		}
	}
	return found
}

func indexes(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}
