package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// completeAll gives each partition its number of replicas. Those with the fewest have the first claim to the room.
func (p *planner) completeAll() error {
	order, left := indexes(len(p.partitions)), make([]int, len(p.partitions))
	for _, broker := range p.brokers {
		for _, i := range broker.holds {
			left[i]++
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return left[a] - left[b] })
	for _, i := range order {
		of := &p.partitions[i]
		if of.Fixed || p.complete(i) {
			continue
		}
		if len(of.Offline) == 0 && p.best(i, p.admits) == vacant {
			return fmt.Errorf("partition %s cannot have %d replicas: too few brokers take new ones", of.TopicPartition, of.Factor)
		}
		p.restore(i) // a move that keeps a lost replica would not end
		p.unplaced = append(p.unplaced, *of.Partition)
		of.Fixed = true
	}
	return nil
}

// complete gives a partition its number of replicas, and reports whether that is possible.
func (p *planner) complete(i int) bool {
	of := &p.partitions[i]
	for len(of.on) > of.Factor {
		position := p.spare(i)
		p.put(i, position, vacant)
		if of.on = slices.Delete(of.on, position, position+1); position == 0 {
			p.countLeader(of, 1)
		}
	}
	of.on = append(of.on, slices.Repeat([]int{vacant}, of.Factor-len(of.on))...)
	for position := range of.on {
		if of.on[position] != vacant {
			continue
		}
		to := p.best(i, p.takes)
		if to == vacant && of.Bytes == 0 {
			to = p.best(i, p.admits)
		}
		p.put(i, position, to)
	}
	return !slices.Contains(of.on, vacant)
}

// compare orders brokers by how well they suit a replica of a partition, the best first.
func (p *planner) compare(i, a, b int) int {
	of, weights := &p.partitions[i], p.replicas.weights
	fewer := func(onA, onB int64) int {
		return cmp.Compare((float64(onA)+0.5)/weights[a], (float64(onB)+0.5)/weights[b])
	}
	return cmp.Or(
		cmp.Compare(p.inRack(i, a), p.inRack(i, b)),
		cmp.Compare(p.stored.rise(a, of.load), p.stored.rise(b, of.load)),
		cmp.Compare(of.topic.replicas[a], of.topic.replicas[b]),
		fewer(p.replicas.amounts[a]+p.brokers[a].Other.Replicas, p.replicas.amounts[b]+p.brokers[b].Other.Replicas),
		cmp.Compare(p.stored.level(a), p.stored.level(b)),
	)
}

// best returns the broker for another replica of a partition, among those for which a condition holds, or vacant.
func (p *planner) best(i int, among func(b, i int) bool) int {
	best := vacant
	for b := range p.brokers {
		if among(b, i) && (best == vacant || p.compare(i, b, best) < 0) {
			best = b
		}
	}
	return best
}

// worst returns the position of the replica that a partition loses first. Among equals, the leader stays.
func (p *planner) worst(i int) int {
	on, worst := p.partitions[i].on, 0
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
	on := p.partitions[i].on
	if position := slices.Index(on, vacant); position >= 0 {
		return position
	}
	if position := slices.IndexFunc(on, func(b int) bool { return p.lags(b, i) }); position >= 0 {
		return position
	}
	return p.worst(i)
}

func (p *planner) spreadOverRacks() {
	for i := range p.partitions {
		for of := &p.partitions[i]; !of.Fixed; {
			from := of.on[p.worst(i)]
			crowd := p.inRack(i, from)
			to := p.best(i, func(b, i int) bool { return p.inRack(i, b)+2 <= crowd && p.takes(b, i) })
			if to == vacant || !p.gives(from, i) {
				break
			}
			p.move(i, from, to)
		}
	}
}
