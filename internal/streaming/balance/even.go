package balance

import (
	"cmp"
	"math"
	"slices"
)

// improve works on the fourth and fifth goal.
func (p *planner) improve() {
	all := indexes(len(p.partitions))
	before, needed := p.rate(), slices.ContainsFunc(all, p.getsOtherBrokers)
	p.settle()
	p.escape()
	if !needed && !p.rate().clearlyBetter(before) {
		for _, i := range all {
			p.restore(i)
		}
	}
}

// settle takes steps until none is left. Each lowers one cost, and raises no earlier one. So this ends.
func (p *planner) settle() {
	for again := true; again; again = p.evenOut(&p.led, p.tradeForLed) {
		for p.evenOut(&p.replicas, p.moveForCount) || p.evenOut(&p.stored, p.tradeForStored) {
		}
		p.evenLeaders()
	}
}

// rating is how uneven a whole placement is.
type rating struct {
	stored, led float64    // distances from the shares, as parts of the mean
	busy        bool       // a broker has more than promised
	numbers     [3]float64 // sums of squares: replicas, and the two of leaderCost
}

func (p *planner) rate() rating {
	r := rating{stored: math.Sqrt(p.stored.total() / costUnit), led: math.Sqrt(p.led.total() / costUnit)}
	for b, leads := range p.leads.amounts {
		r.busy = r.busy || p.isBusy(b)
		r.numbers[0] += p.replicas.level(b) * float64(p.replicas.amounts[b])
		r.numbers[1] += float64(leads * leads)
		r.numbers[2] += float64(leads * leads)
	}
	for _, of := range p.partitions {
		if of.on[0] != vacant {
			r.numbers[1] += float64(of.topic.leads[of.on[0]])
		}
	}
	return r
}

func (p *planner) isBusy(b int) bool {
	return p.stored.exceeds(b, 0, promised) || p.led.exceeds(b, 0, promised)
}

// clearlyBetter reports whether a gain is worth a plan. Sizes change all the time, and replicas must not follow them.
func (r rating) clearlyBetter(before rating) bool {
	return max(before.stored-r.stored, before.led-r.led) > tolerated || before.busy && !r.busy ||
		slices.Compare(r.numbers[:], before.numbers[:]) < 0
}

// evenOut takes steps from brokers with a higher load to brokers with a lower one, the most unequal first, until
// each pair has failed once. It reports whether there was a step.
func (p *planner) evenOut(load *scale, step func(from, to int) bool) (changed bool) {
	n := len(p.brokers)
	order, failed := indexes(n), make([]bool, n*n)
	next := func() bool {
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(load.level(b), load.level(a)) })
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

// mayMove reports whether a replica can move without harm to the first three goals. A replica that a lower factor has
// dropped because it lags does not return.
func (p *planner) mayMove(i, from, to int) bool {
	return p.gives(from, i) && (p.brokers[from].rack == p.brokers[to].rack || p.inRack(i, to) < p.inRack(i, from)) &&
		!p.lags(to, i) && p.takes(to, i)
}

// crowds reports whether a move takes a replica to a broker that has no less of its topic.
func (p *planner) crowds(i, from, to int) bool {
	replicas, weights := p.partitions[i].topic.replicas, p.replicas.weights
	return float64(replicas[to])/weights[to] >= float64(replicas[from])/weights[from]
}

// spreads reports whether a move takes both brokers towards their shares of a topic.
func (p *planner) spreads(i, from, to int) bool {
	of, weights := p.partitions[i].topic, p.replicas.weights
	return float64(of.replicas[from])-0.5 > of.mean*weights[from] && float64(of.replicas[to])+0.5 < of.mean*weights[to]
}

// moveForCount moves a replica of the size that also evens out the bytes if all further moves have it. Size alone
// would gather a topic's similar partitions on the target.
func (p *planner) moveForCount(from, to int) bool {
	surplus := p.replicas.surplus(from, to)
	if surplus < 0.75 { // from 0.5 on it is a gain, but disks of nearly the same size are to count as equal
		return false
	}
	found := p.sample(from, func(i int) bool { return !p.crowds(i, from, to) && p.mayMove(i, from, to) })
	found = slices.DeleteFunc(found, func(i int) bool { return p.stored.harm(from, to, p.partitions[i].load) > 0 })
	if len(found) == 0 {
		return false
	}
	if better := slices.DeleteFunc(slices.Clone(found), func(i int) bool { return !p.spreads(i, from, to) }); len(better) > 0 {
		found = better
	}
	ideal := p.stored.surplus(from, to) / surplus
	miss := func(i int) float64 { return math.Floor(math.Abs(float64(p.partitions[i].load)-ideal) / slackMin) }
	gathered := func(i int) float64 { return float64(p.partitions[i].topic.replicas[from]) / p.partitions[i].topic.mean }
	p.move(slices.MinFunc(found, func(i, j int) int {
		return cmp.Or(cmp.Compare(miss(i), miss(j)), cmp.Compare(gathered(j), gathered(i)))
	}), from, to)
	return true
}

// offer is a replica that could move from one broker to another.
type offer struct {
	partition   int // or vacant
	stored, led int64
	copied      int64 // what it adds to the plan
}

func (p *planner) offers(from, to int) (offers []offer) {
	for _, i := range p.sample(from, func(i int) bool { return p.mayMove(i, from, to) }) {
		o := offer{partition: i, stored: p.partitions[i].load}
		if p.partitions[i].on[0] == from {
			o.led = o.stored
		}
		if p.had(from, i) {
			o.copied = o.stored
		}
		offers = append(offers, o)
	}
	return offers
}

// trade makes the exchange with the highest value, if one is above 0.
func (p *planner) trade(from, to int, outs, backs []offer, value func(out, back offer) float64) bool {
	var best [2]offer
	highest := 0.0
	for _, out := range outs {
		for _, back := range backs {
			if v := value(out, back); v > highest {
				best, highest = [2]offer{out, back}, v
			}
		}
	}
	if highest == 0 {
		return false
	}
	if p.move(best[0].partition, from, to); best[1].partition != vacant {
		p.move(best[1].partition, to, from)
	}
	return true
}

// worth returns the gain if one broker gives some bytes to another, or 0 if that does not justify the copies.
func (s *scale) worth(from, to int, bytes, copied int64) float64 {
	closer, needed := min(float64(bytes), 2*s.surplus(from, to)-float64(bytes)), float64(copied)/4
	if s.exceeds(from, 0, urgent) {
		if needed /= 8; !s.exceeds(from, -bytes, urgent) && !s.exceeds(to, bytes, urgent) {
			needed = 0
		}
	}
	if closer <= needed {
		return 0
	}
	return -float64(s.harm(from, to, bytes))
}

// tradeForStored moves a replica, or else exchanges two.
func (p *planner) tradeForStored(from, to int) bool {
	if p.stored.level(from)-p.stored.level(to) <= 2*tolerated*p.stored.mean {
		return false
	}
	value := func(out, back offer) float64 {
		copied := out.copied + back.copied
		gain := p.stored.worth(from, to, out.stored-back.stored, copied)
		if gain > 0 && p.crowds(out.partition, from, to) {
			gain /= 2
		}
		return gain / (p.stored.surplus(from, to) + float64(copied))
	}
	outs := p.offers(from, to)
	return len(outs) > 0 && (p.trade(from, to, outs, []offer{{partition: vacant}}, value) || p.trade(from, to, outs, p.offers(to, from), value))
}

// tradeForLed exchanges two replicas, for a broker that other leaders alone have not relieved.
func (p *planner) tradeForLed(from, to int) bool {
	return p.led.exceeds(from, 0, urgent) && p.trade(from, to, p.offers(from, to), p.offers(to, from), func(out, back offer) float64 {
		copied := out.copied + back.copied
		gain := p.led.worth(from, to, out.led-back.led, copied)
		if gain <= 0 || p.stored.harm(from, to, out.stored-back.stored) > 0 {
			return 0
		}
		return gain / (p.led.surplus(from, to) + float64(copied))
	})
}
