package console

import (
	"context"
	"slices"

	"understudy/internal/tools/admin"
)

// overview is the first page.
type overview struct {
	Brokers  []brokerRow
	Members  []admin.MemberState
	Timeline timeline
	Traffic  traffic
	Busiest  []busyTopic
	Slowest  []slowGroup
	Summary  string
	Topics   []mappedTopic
	Moving   []move // the first ones
	Moves    int
	Partial  bool
}

// move is a partition that moves, with the bytes that its new replicas have and need.
type move struct {
	*admin.Partition
	Copied, Total int64
}

// move leaves Total at 0 if the size is not known. h may be nil.
func (h *health) move(p *admin.Partition) move {
	m := move{Partition: p}
	if size := h.logBytes(p.Topic, p.Partition); size > 0 {
		m.Total = size * int64(len(p.Adding))
		for _, dir := range h.Directories {
			if !slices.Contains(p.Adding, dir.Broker) {
				continue
			}
			for _, replica := range dir.Replicas {
				if replica.Partition == p.Partition && replica.Topic == p.Topic && !replica.IsFuture {
					m.Copied += replica.Size
				}
			}
		}
	}
	return m
}

type busyTopic struct {
	Name string
	traffic
}

// mappedTopic has a cell for each of its first partitions.
type mappedTopic struct {
	Name    string
	Count   int
	Trouble trouble
	Cells   []cell
}

// cell is the leader of a partition, and how well the partition is.
type cell struct {
	Leader int32
	Class  string // insync, behind or down
}

// How much the overview shows.
const (
	topMax      = 5 // busy topics, slow groups and elections
	mappedMax   = 12
	mappedCells = 12
)

func showOverview(_ context.Context, r *request) (*page, error) {
	o := overview{Brokers: r.cluster.brokers, Members: r.members, Partial: r.cluster.partial, Summary: r.cluster.summary()}
	o.Timeline = r.timeline("", topMax)
	flow := r.recentFlow()
	o.Traffic, o.Slowest = flow.total, flow.readers(topMax, func(group groupFlow) bool { return group.Lag > 0 })
	for _, name := range flow.busiest[:min(len(flow.busiest), topMax)] {
		o.Busiest = append(o.Busiest, busyTopic{name, flow.topic(name)})
	}
	for _, topic := range r.cluster.urgent[:min(len(r.cluster.urgent), mappedMax)] {
		o.Topics = append(o.Topics, r.cluster.mapped(topic))
	}
	for i := range r.cluster.Topics {
		for j := range r.cluster.Topics[i].Partitions {
			if p := &r.cluster.Topics[i].Partitions[j]; p.Moves() {
				if o.Moves++; o.Moves <= mappedMax {
					o.Moving = append(o.Moving, r.health.move(p))
				}
			}
		}
	}
	return &page{Title: "Overview", Section: "overview", Live: true, Body: o}, nil
}

func (c *clusterView) mapped(topic *admin.Topic) mappedTopic {
	m := mappedTopic{Name: topic.Name, Count: len(topic.Partitions), Trouble: c.troubles[topic.Name]}
	for _, p := range topic.Partitions[:min(m.Count, mappedCells)] {
		class := "insync"
		if !c.Runs(p.Leader) {
			class = "down"
		} else if p.UnderReplicated() {
			class = "behind"
		}
		m.Cells = append(m.Cells, cell{p.Leader, class})
	}
	return m
}
