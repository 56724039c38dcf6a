package console

import (
	"context"
	"slices"
	"time"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// replica is the state of a replica.
type replica struct {
	Broker int32
	Class  string // leader, insync, behind or down
}

type partitionRow struct {
	Number              int32
	Leader              int32 // negative: none
	Replicas            []replica
	Moving              bool
	First, End, Records int64 // -1: not known
	Bytes               int64
}

type topicPage struct {
	pager
	Name       string
	Internal   bool
	Partitions []partitionRow
	Settings   []settingRow
	Hidden     string // why the settings are not shown
	Traffic    traffic
	Trouble    trouble
	Bytes      int64 // -1: not known
	Tiers      admin.TopicTiers
	Replicas   int
	Groups     []slowGroup // that read it
	Records    int64
	AtLeast    bool // some partitions are not counted
	Findings   doctor.Findings
}

// topic returns the topic that the address names. It asks a broker, because the snapshot of a large cluster is old.
func (r *request) topic(ctx context.Context) (*admin.ClusterState, *admin.Topic, error) {
	err := r.errs[clusterPart]
	if err != nil {
		return nil, nil, err
	}
	name, state := r.PathValue("topic"), r.cluster.ClusterState
	if !r.cluster.partial {
		if state, err = r.viewer.topics(ctx, name); err != nil {
			return nil, nil, err
		}
		state = r.cluster.Renewed(state)
	}
	topic := state.Topic(name)
	if topic == nil {
		return nil, nil, notFound("There is no topic %s, or you may not see it.", name)
	}
	return state, topic, nil
}

func showTopic(ctx context.Context, r *request) (*page, error) {
	state, topic, err := r.topic(ctx)
	if err != nil {
		return nil, err
	}
	health, flow := r.health, r.recentFlow()
	t := topicPage{
		Name: topic.Name, Internal: topic.Internal, Traffic: flow.topic(topic.Name), Trouble: troubleOf(state, topic),
		Bytes: health.topicBytes(topic.Name), Replicas: topic.Factor(),
		Groups: flow.readersOf(topic.Name), Tiers: health.tiers(topic.Name),
	}
	// The replicas are shown even if a broker does not answer for the rest.
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var ranges admin.Ranges
	client, err := r.viewer.client(ctx)
	if err == nil {
		t.Settings, err = topicSettings(ctx, client, topic.Name)
		readers := admin.ReadReaders(ctx, client, r.reachable(*topic))
		ranges, t.Findings = readers.Ranges, doctor.CheckTransactions(state, readers.Transactions, time.Now(), transactionShown)
	}
	if err != nil {
		t.Hidden = pageErrorOf(err).text
	}
	var unknown int
	t.Records, unknown = ranges.Total(topic.Name)
	t.AtLeast = unknown > 0 || ranges.End == nil
	var shown []admin.Partition
	shown, t.pager = paged(r, topic.Partitions, len(topic.Partitions))
	for i := range shown {
		row := rowOf(state, &shown[i])
		row.First, row.End = ranges.First.Of(topic.Name, row.Number), ranges.End.Of(topic.Name, row.Number)
		row.Records, row.Bytes = ranges.Count(topic.Name, row.Number), health.logBytes(topic.Name, row.Number)
		t.Partitions = append(t.Partitions, row)
	}
	return &page{Title: topic.Name, Section: "topics", Live: true, Body: t}, nil
}

func rowOf(found *admin.ClusterState, p *admin.Partition) partitionRow {
	row := partitionRow{Number: p.Partition, Leader: p.Leader, Moving: len(p.Adding)+len(p.Removing) > 0}
	if !found.Runs(p.Leader) {
		row.Leader = -1
	}
	for _, id := range p.Replicas {
		class := "behind"
		switch {
		case !found.Runs(id):
			class = "down"
		case id == p.Leader:
			class = "leader"
		case slices.Contains(p.InSync, id):
			class = "insync"
		}
		row.Replicas = append(row.Replicas, replica{id, class})
	}
	return row
}
