package balance

import (
	"cmp"
	"math"
	"slices"
)

// Place improves a proposal for the new partitions of one topic. Those that it has already are Fixed. The topic's size
// and traffic are still unknown, so each broker with room gets its share, and the remainder goes to those with the least
// load. What is as good as any other choice stays as proposed.
func Place(c Cluster) ([]Move, error) {
	p, err := newPlanner(c)
	if err != nil {
		return nil, err
	}
	f := newForecast(p)
	for range 2 { // the first choices are made among the proposed replicas of the later partitions
		for i := range p.partitions {
			for position := 0; !p.partitions[i].Fixed && position < len(p.partitions[i].on); position++ {
				f.chooseReplica(i, position)
			}
		}
	}
	for i := range p.partitions {
		f.chooseLeader(&p.partitions[i])
	}
	if slices.Max(p.leads.amounts)-slices.Min(p.leads.amounts) > 1 {
		p.evenLeaders()
	}
	return p.plan().Moves, nil
}

// forecast expects each partition to grow by the average size. By their present bytes alone, one broker would get all
// topics that are created together.
type forecast struct {
	*planner
	growth  int64
	cramped []int // by broker: 1 without room, or else 0
}

func newForecast(p *planner) *forecast {
	f := &forecast{planner: p, cramped: make([]int, len(p.brokers))}
	var bytes, replicas int64
	for b, broker := range p.brokers {
		if bytes, replicas = bytes+broker.Other.StoredBytes, replicas+broker.Other.Replicas; !hasRoom(broker.Directories, 0) {
			f.cramped[b] = 1
		}
	}
	f.growth = max(bytes/max(replicas, 1), slackMin)
	return f
}

func (f *forecast) chooseReplica(i, position int) {
	beyondShare := func(b int) float64 { return math.Floor(f.replicas.above(b) + 0.001) }
	stored := func(b int) float64 {
		other := &f.brokers[b].Other
		return float64(other.StoredBytes/f.growth+other.Replicas+f.replicas.amounts[b]+1) / f.stored.weights[b]
	}
	of := &f.partitions[i]
	proposed := of.on[position]
	best := proposed
	of.on[position] = vacant // put would take time for each replica that stays
	f.countReplica(of, proposed, -1)
	for b := range f.brokers {
		if f.admits(b, i) && cmp.Or(f.inRack(i, b)-f.inRack(i, best), f.cramped[b]-f.cramped[best],
			cmp.Compare(beyondShare(b), beyondShare(best)), cmp.Compare(stored(b), stored(best))) < 0 {
			best = b
		}
	}
	f.countReplica(of, proposed, 1)
	if of.on[position] = proposed; best != proposed {
		f.put(i, position, best)
	}
}

func (f *forecast) chooseLeader(of *partition) {
	led := func(b int) int64 { return f.brokers[b].Other.LedBytes/f.growth + f.brokers[b].Other.Leads }
	for position, b := range of.on {
		if first := of.on[0]; of.mayLead(position) &&
			(slices.Contains(of.full, first) || cmp.Or(f.leads.amounts[b]+1-f.leads.amounts[first], led(b)-led(first)) < 0) {
			f.lead(of, position)
		}
	}
}
