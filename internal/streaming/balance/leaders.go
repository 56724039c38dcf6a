package balance

import "slices"

// leaderCost measures a change of leaders. The numbers count with their squares.
type leaderCost struct {
	bytes      int64
	numbers    int64 // of each topic, and of all partitions
	partitions int64 // of the latter alone
}

func (c leaderCost) plus(d leaderCost) leaderCost {
	return leaderCost{c.bytes + d.bytes, c.numbers + d.numbers, c.partitions + d.partitions}
}

func (c leaderCost) isGain() bool {
	return c.bytes < 0 || c.bytes == 0 && (c.numbers < 0 || c.numbers == 0 && c.partitions < 0)
}

// leading returns the change of the cost if a broker begins to lead a partition (1), or ceases to (-1).
func (p *planner) leading(of *partition, b int, sign int64) leaderCost {
	ofTopic, ofAll := 2*sign*int64(of.topic.leads[b])+1, 2*sign*p.leads.amounts[b]+1
	return leaderCost{p.led.rise(b, sign*of.load), ofTopic + ofAll, ofAll}
}

// lead exchanges the first replica of a partition with the one at a position. A second call takes that back.
func (p *planner) lead(of *partition, position int) {
	p.countLeader(of, -1)
	of.on[0], of.on[position] = of.on[position], of.on[0]
	p.countLeader(of, 1)
}

// mayLead reports whether the replica at a position can become the first. On a full disk, it would refuse producers.
func (of *partition) mayLead(position int) bool {
	return position > 0 && !of.Fixed && !slices.Contains(of.full, of.on[position])
}

// evenLeaders reorders replicas, which copies nothing. It tries short chains first.
func (p *planner) evenLeaders() {
	for p.passSingly() || p.passAlong(2, 16) || p.passAlong(3, max(8, 256/max(len(p.brokers), 1))) || p.passAlong(len(p.brokers), 2) {
	}
}

// passSingly changes each leader whose change is a gain by itself, and reports whether there was one.
func (p *planner) passSingly() (changed bool) {
	for i := range p.partitions {
		of := &p.partitions[i]
		for position, b := range of.on {
			if of.mayLead(position) && p.leading(of, of.on[0], -1).plus(p.leading(of, b, 1)).isGain() {
				p.lead(of, position)
				changed = true
			}
		}
	}
	return changed
}

// chain is a search for brokers of which each passes a leadership to the next. The busiest broker may share no
// partition with an idle one, or have to get a smaller one back.
type chain struct {
	*planner
	samples [][]int    // of the partitions that each broker leads
	visits  []int      // how often the search may still continue from each broker
	budget  int        // how often it may still continue at all
	length  int        // the most leaderships in a chain
	credit  leaderCost // for the bytes that the first broker lacks, which the last one may return
}

// passVisits is shared by the searches from all brokers. Otherwise a pass would grow with the square of their number.
// Up to 22 brokers, no search reaches its share.
const passVisits = 8192

// passAlong looks for chains of at most some length from each broker, and reports whether there was one.
func (p *planner) passAlong(length, visits int) (changed bool) {
	c := chain{planner: p, length: length}
	for b := range p.brokers {
		sample := p.sample(b, func(i int) bool {
			of := &p.partitions[i]
			return of.on[0] == b && !of.Fixed && len(of.on) > 1
		})
		for at, last := 1, len(sample)-1; at < last; at, last = at+2, last-2 { // small ones get their share of the visits
			sample[at], sample[last] = sample[last], sample[at]
		}
		c.samples = append(c.samples, sample)
	}
	for b := 0; b < len(p.brokers); {
		c.visits, c.budget = slices.Repeat([]int{visits}, len(p.brokers)), passVisits/len(p.brokers)
		if c.extend(b, leaderCost{}, length) {
			changed = true
		} else {
			b++
		}
	}
	return changed
}

// extend continues a chain until it is a gain, or else changes nothing. As in Lin and Kernighan's search, the chain has
// to be a gain without its last broker.
func (c *chain) extend(from int, sum leaderCost, length int) bool {
	for _, i := range c.samples[from] {
		of := &c.partitions[i]
		open := sum.plus(c.leading(of, from, -1))
		if length == c.length {
			c.credit.bytes = -max(open.bytes, 0)
		}
		if of.on[0] != from || !open.plus(c.credit).isGain() {
			continue
		}
		for position, to := range of.on {
			if !of.mayLead(position) {
				continue
			}
			closed := open.plus(c.leading(of, to, 1))
			if !closed.isGain() && (length == 1 || c.visits[to] == 0 || c.budget <= 0) {
				continue
			}
			c.visits[to]--
			c.budget--
			if c.lead(of, position); closed.isGain() || c.extend(to, closed, length-1) {
				return true
			}
			c.lead(of, position)
		}
	}
	return false
}
