package balancer

import (
	"fmt"
	"slices"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
)

// view is the cluster at one moment. The brokers that are down count as lost, and so do offline replicas.
type view struct {
	brokers    []balance.Broker // those that run
	cordoned   []cluster.BrokerID
	partitions []partition
	unmeasured error // why some brokers have not described their disks
	impatient  bool  // replicas have lagged for so long that the others do not wait for them
}

type partition struct {
	balance.Partition // as it will be when its move has ended
	led               bool
	moves             bool // and nothing keeps it from arriving
	catchesUp         bool // a replica lags, although its disk works and has room
}

// plan is what to do about a view.
type plan struct {
	moves     []balance.Move
	repairs   bool     // they replace lost replicas, and do not wait for other moves
	awaited   string   // what has to end before the cluster is evened out
	obstacles []string // why some replicas stay lost or uneven
}

// choose replaces lost replicas. If there are none that it can replace, it evens out the partitions that are whole.
func (v *view) choose() (p plan, err error) {
	runs, down := map[int32]bool{}, map[int32]bool{}
	for _, broker := range v.brokers {
		runs[broker.ID] = true
	}
	c, lost := balance.Cluster{Brokers: v.brokers}, make([]int, len(v.partitions))
	var leaderless, crowded []balance.Partition
	for i, one := range v.partitions {
		lost[i] = len(one.Offline)
		for _, id := range one.Replicas {
			if !runs[id] {
				lost[i], down[id] = lost[i]+1, true
			}
		}
		if !one.led {
			one.Fixed, leaderless = true, append(leaderless, one.Partition)
		} else if lost[i] > 0 && lost[i] > v.candidates(one.Replicas) {
			one.Fixed, crowded = true, append(crowded, one.Partition)
		}
		c.Partitions = append(c.Partitions, one.Partition)
	}
	if len(down) >= len(runs) { // more likely an outage than a loss, and the rest could not carry it all
		return plan{obstacles: []string{`half of the brokers or more are down: start them, or use "understudy broker retire"`}}, nil
	}
	p.leaves("there is no leader to copy %s from", leaderless)
	p.leaves("too few brokers can take a replica of %s: add one", crowded)
	if v.unmeasured != nil {
		p.obstacles = append(p.obstacles, v.unmeasured.Error())
	}
	repair, err := balance.Evacuate(c)
	p.leaves(`no disk has room for a lost replica of %s: add a broker, or use "understudy broker retire --fill"`, repair.Unplaced)
	if p.moves, p.repairs = repair.Moves, len(repair.Moves) > 0; p.repairs || err != nil || v.unmeasured != nil {
		return p, err
	}
	err = v.even(&p, c, lost)
	return p, err
}

// even takes the partitions that have lost replicas for fixed load.
func (v *view) even(p *plan, c balance.Cluster, lost []int) error {
	var moving, lagging []balance.Partition
	for i, one := range v.partitions {
		switch of := &c.Partitions[i]; {
		case of.Fixed || lost[i] > 0:
			of.Fixed = true
		case one.moves:
			moving = append(moving, *of)
		case one.catchesUp:
			of.Fixed, lagging = true, append(lagging, *of)
		}
	}
	switch {
	case len(moving) > 0:
		p.awaited = "the move of " + some(moving)
		return nil
	case len(lagging) > 0 && !v.impatient:
		p.awaited = "the lagging replicas of " + some(lagging)
		return nil
	}
	p.leaves(`replicas of %s do not get in sync: see "understudy doctor"`, lagging)
	even, err := balance.Even(c)
	if p.moves = even.Moves; len(even.Cramped) > 0 {
		p.obstacles = append(p.obstacles, fmt.Sprintf("the brokers %v have no room for their shares", even.Cramped))
	}
	if len(even.Overfull) > 0 {
		p.obstacles = append(p.obstacles, fmt.Sprintf("the brokers %v keep a disk that is over %d %% full", even.Overfull, balance.DefaultFillPercent))
	}
	return err
}

// leaves notes an obstacle if it concerns any partitions.
func (p *plan) leaves(format string, partitions []balance.Partition) {
	if len(partitions) > 0 {
		p.obstacles = append(p.obstacles, fmt.Sprintf(format, some(partitions)))
	}
}

// some names the first of some partitions, and counts the rest.
func some(partitions []balance.Partition) string {
	first := slices.MinFunc(partitions, func(a, b balance.Partition) int { return a.Compare(b.TopicPartition) })
	if len(partitions) == 1 {
		return first.String()
	}
	return fmt.Sprintf("%s and %d more", first.TopicPartition, len(partitions)-1)
}

// candidates counts the brokers that could get another replica of a partition.
func (v *view) candidates(replicas []int32) (count int) {
	for _, broker := range v.brokers {
		if !broker.Closed && !slices.Contains(replicas, broker.ID) {
			count++
		}
	}
	return count
}
