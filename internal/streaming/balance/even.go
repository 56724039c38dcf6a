package balance

import (
	"cmp"
	"slices"
)

// evenOut takes steps from brokers with a higher load to brokers with a lower one, the most unequal first, until
// each pair has failed once. It reports whether there was a step.
//
// Whether a step is possible must depend on the placement alone, not on the way there. Otherwise a second plan
// would find more.
func (p *planner) evenOut(load func(broker int) int64, step func(from, to int) bool) (changed bool) {
	n := len(p.brokers)
	order, failed := indexes(n), make([]bool, n*n)
	next := func() bool {
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(load(b), load(a)) })
		for i, from := range order {
			for _, to := range slices.Backward(order[i+1:]) {
				if !failed[from*n+to] && step(from, to) {
					return true
				}
				failed[from*n+to] = true
			}
		}
		return false
	}
	for next() {
		changed = true
	}
	return changed
}

func indexes(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// mayMove reports whether a replica can move without harm to the spread over racks.
func (p *planner) mayMove(i, from, to int) bool {
	return p.takes(to, i) && (p.brokers[from].rack == p.brokers[to].rack || p.inRack(i, to) < p.inRack(i, from))
}

// probesMax is the number of replicas among which a step looks first. They are spread over the topics, and the
// time for a step does not grow with the cluster.
const probesMax = 64

// cheapest returns the partition that can move and has the lowest cost, or vacant. A negative cost excludes it.
// With sample, it looks at all only if the probes find none.
func (p *planner) cheapest(from, to int, sample bool, cost func(of *Partition) int64) int {
	holds, best, lowest := p.brokers[from].holds, vacant, int64(0)
	try := func(i int) {
		if c := cost(p.partitions[i].Partition); c >= 0 && (best == vacant || c < lowest) && p.mayMove(i, from, to) {
			best, lowest = i, c
		}
	}
	for probe := 0; sample && len(holds) > 0 && probe < probesMax; probe++ {
		p.probes = p.probes*6364136223846793005 + 1442695040888963407 // Knuth's generator
		try(holds[(p.probes>>33)%uint64(len(holds))])
	}
	if best == vacant || len(holds) <= probesMax {
		for _, i := range holds {
			try(i)
		}
	}
	return best
}

// lastResort is a cost above that of any size.
const lastResort = 1 << 61

// moveForCount moves a replica of the size that also evens out the bytes if all further moves have it. It prefers
// the topics of which the target has fewer replicas: size alone would gather a topic's similar partitions there.
func (p *planner) moveForCount(from, to int) bool {
	surplus := p.count(from) - p.count(to)
	if surplus < 2 {
		return false
	}
	ideal := (p.size(from) - p.size(to)) / surplus
	i := p.cheapest(from, to, true, func(of *Partition) int64 {
		if p.brokers[to].ofTopic[of.Topic] >= p.brokers[from].ofTopic[of.Topic] {
			return lastResort + abs(of.Bytes-ideal)
		}
		return abs(of.Bytes - ideal)
	})
	if i != vacant {
		p.move(i, from, to)
	}
	return i != vacant
}

// exchangeForBytes moves a large replica, and the smallest one back unless the counts are as even without that.
// The gap must shrink by at least half of what is copied.
func (p *planner) exchangeForBytes(from, to int) bool {
	gap := p.size(from) - p.size(to)
	if gap <= p.tolerance {
		return false
	}
	small, back := vacant, int64(0)
	if p.count(from) <= p.count(to) {
		if small = p.cheapest(to, from, false, func(of *Partition) int64 { return of.Bytes }); small == vacant {
			return false
		}
		back = p.partitions[small].Bytes
	}
	large := p.cheapest(from, to, true, func(of *Partition) int64 {
		if left := abs(gap - 2*(of.Bytes-back)); gap-left > (of.Bytes+back)/2 {
			return left
		}
		return -1
	})
	if large == vacant {
		return false
	}
	p.move(large, from, to)
	if small != vacant {
		p.move(small, to, from)
	}
	return true
}

func abs(n int64) int64 { return max(n, -n) }

// evenLeaders reorders replicas. It passes a leadership along a chain of brokers, because the broker with the most
// may share no partition with the one with the fewest.
func (p *planner) evenLeaders() {
	n := len(p.brokers)
	l := &leaders{planner: p, leads: make([]int, n), shared: make([][]int, n*n)}
	for i := range p.partitions {
		l.add(i)
	}
	for order := indexes(n); ; {
		slices.SortStableFunc(order, func(a, b int) int { return l.leads[b] - l.leads[a] })
		if !slices.ContainsFunc(order, func(from int) bool { return l.passOn(from, l.leads[order[n-1]]) }) {
			return
		}
	}
}

type leaders struct {
	*planner
	leads []int // by broker
	// shared has, for each leader and follower, their partitions. It also has those whose leader has changed since.
	shared [][]int
}

func (l *leaders) add(i int) {
	on := l.partitions[i].on
	l.leads[on[0]]++
	for _, follower := range on[1:] {
		pair := on[0]*len(l.brokers) + follower
		l.shared[pair] = append(l.shared[pair], i)
	}
}

// between returns a partition that one broker leads and another follows, or vacant.
func (l *leaders) between(leader, follower int) int {
	list := &l.shared[leader*len(l.brokers)+follower]
	for ; len(*list) > 0; *list = (*list)[:len(*list)-1] {
		if i := (*list)[len(*list)-1]; l.partitions[i].on[0] == leader {
			return i
		}
	}
	return vacant
}

// passOn takes one leadership from a broker, and gives one to the broker with the fewest that a chain reaches.
// fewest is the lowest number of all.
func (l *leaders) passOn(from, fewest int) bool {
	before := slices.Repeat([]int{vacant}, len(l.brokers)) // in the chain
	before[from] = from
	to := from
	for queue := []int{from}; len(queue) > 0 && l.leads[to] > fewest; queue = queue[1:] {
		for b := range l.brokers {
			if before[b] == vacant && l.between(queue[0], b) != vacant {
				if before[b], queue = queue[0], append(queue, b); l.leads[b] < l.leads[to] {
					to = b
				}
			}
		}
	}
	if l.leads[from]-l.leads[to] < 2 {
		return false
	}
	for ; to != from; to = before[to] {
		i := l.between(before[to], to)
		on := l.partitions[i].on
		l.leads[on[0]]--
		on[slices.Index(on, to)], on[0] = on[0], to
		l.add(i)
	}
	return true
}
