package balance

import (
	"cmp"
	"maps"
	"slices"
)

// escape relieves the brokers that no single step helps, because their partitions are large: the broker that gets one
// has to pass on many small ones. It changes nothing unless it relieves all.
func (p *planner) escape() {
	attempts := min(40, 40_000/(len(p.partitions)+1)) // each one takes about the time of a plan
	if attempts == 0 || !p.rate().busy || len(p.partitions) == 0 || float64(p.partitions[0].load) > (1+promised)*p.led.mean {
		return
	}
	for undo := p.save(); p.rate().busy; {
		if !p.forceOne(&attempts) {
			undo()
			return
		}
	}
}

// forceOne offers the partitions of busy brokers to the others, until that is a gain. It counts the attempts down.
func (p *planner) forceOne(attempts *int) bool {
	idlest := indexes(len(p.brokers))
	slices.SortStableFunc(idlest, func(a, b int) int {
		return cmp.Or(cmp.Compare(p.largestLed(a), p.largestLed(b)), cmp.Compare(p.led.amounts[a], p.led.amounts[b]))
	})
	for _, to := range idlest {
		for from := range p.brokers {
			if *attempts > 0 && from != to && p.isBusy(from) && p.forceBetween(from, to, attempts) {
				return true
			}
		}
	}
	return false
}

// forceBetween tries the three largest partitions that would relieve a broker, the smallest of them first.
func (p *planner) forceBetween(from, to int, attempts *int) bool {
	found := p.sample(from, func(i int) bool {
		of := &p.partitions[i]
		if p.stored.exceeds(from, 0, promised) {
			return p.mayMove(i, from, to)
		}
		return of.on[0] == from && (of.mayLead(slices.Index(of.on, to)) || p.mayMove(i, from, to))
	})
	for _, i := range slices.Backward(found[:min(len(found), 3)]) {
		if *attempts--; p.force(i, from, to) {
			return true
		}
	}
	return false
}

func (p *planner) largestLed(b int) int64 {
	for _, i := range p.brokers[b].holds {
		if p.partitions[i].on[0] == b {
			return p.partitions[i].load
		}
	}
	return 0
}

// force gives one broker's place in a partition to another, and lets the other partitions adapt. It takes all that back
// unless the bytes are more even then.
func (p *planner) force(i, from, to int) bool {
	of, undo, cost := &p.partitions[i], p.save(), p.stored.total()+p.led.total()
	if position := slices.Index(of.on, to); position >= 0 {
		p.lead(of, position)
	} else {
		p.move(i, from, to)
	}
	of.Fixed = true
	p.settle()
	if of.Fixed = false; p.stored.total()+p.led.total() >= 0.9*cost {
		undo()
		return false
	}
	p.settle()
	return true
}

// save returns a function that brings the present placement back.
func (p *planner) save() (undo func()) {
	on, into := make([][]int, len(p.partitions)), make([]map[int]*Directory, len(p.brokers))
	for i := range on {
		on[i] = slices.Clone(p.partitions[i].on)
	}
	for b := range into {
		into[b] = maps.Clone(p.brokers[b].into)
	}
	return func() {
		for i := range on {
			p.assign(i, on[i])
		}
		for b := range into {
			for _, i := range p.brokers[b].holds {
				p.copyInto(b, i, into[b][i])
			}
		}
	}
}
