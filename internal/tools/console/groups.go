package console

import (
	"cmp"
	"context"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// groupListing has the groups of the brokers that answer.
type groupListing struct {
	groups []admin.ListedGroup
	silent []int32 // the other brokers
}

type groupRow struct {
	admin.ListedGroup
	groupFlow
}

type groupList struct {
	pager
	Rows   []groupRow
	Silent string // which groups are missing
}

func showGroups(_ context.Context, r *request) (*page, error) {
	listing, groups, query := r.groups, r.groups.groups, r.URL.Query()
	var list groupList
	if len(listing.silent) > 0 {
		list.Silent = "There is no answer from " + admin.BrokerList(listing.silent) + ", so some groups may be missing."
	}
	flow, matches := r.recentFlow(), search(query.Get("q"))
	matching := slices.DeleteFunc(slices.Clone(groups), func(group admin.ListedGroup) bool { return !matches(group.Name) })
	if query.Get("sort") != "name" {
		largestFirst(matching, func(group admin.ListedGroup) int64 { return flow.groups[group.Name].Lag })
	}
	matching, list.pager = paged(r, matching, len(groups))
	for _, group := range matching {
		list.Rows = append(list.Rows, groupRow{group, flow.groups[group.Name]})
	}
	return &page{Title: "Groups", Section: "groups", Live: true, Body: list}, nil
}

type groupPage struct {
	pager
	*admin.Group
	Reading  groupFlow
	Rows     []offsetRow
	Total    int64 // lag
	AtLeast  bool  // the ends of some partitions are not known, or they have records and no commit
	Findings doctor.Findings
}

type offsetRow struct {
	admin.Progress
	Client string
}

func showGroup(ctx context.Context, r *request) (*page, error) {
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	name := r.URL.Query().Get("id")
	found, err := admin.FindGroup(ctx, client, name)
	if err != nil {
		return nil, err
	}
	g := groupPage{Group: found, Reading: r.recentFlow().groups[name]}
	rows, err := g.readOffsets(ctx, r, client)
	if err != nil {
		return nil, err
	}
	if found.State == "Dead" && len(rows) == 0 {
		return nil, notFound("There is no group %s, or you may not see it.", name)
	}
	for _, row := range rows {
		g.Total, g.AtLeast = g.Total+max(0, row.Lag()), g.AtLeast || row.End < 0 || row.Committed < 0 && row.End > row.First
	}
	if r.URL.Query().Get("sort") == "lag" {
		largestFirst(rows, offsetRow.Lag)
	}
	g.Rows, g.pager = paged(r, rows, len(rows))
	return &page{Title: cmp.Or(name, "(no name)"), Section: "groups", Live: true, Body: g}, nil
}

// readOffsets returns how far the group has read each partition, by topic, and sets the findings. It leaves out
// topics that are deleted, or that the user may not see.
func (g *groupPage) readOffsets(ctx context.Context, r *request, client *admin.Client) ([]offsetRow, error) {
	committed, err := admin.CommittedOffsets(ctx, client, g.Name)
	if err != nil {
		return nil, err
	}
	topics := g.Topics(committed)
	if len(topics) == 0 {
		return nil, nil
	}
	clients := map[cluster.TopicPartition]string{}
	for _, member := range g.Members {
		for _, p := range member.Partitions {
			clients[p] = member.Client
		}
	}
	state, err := r.viewer.topics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	readers := admin.ReadReaders(ctx, client, r.reachable(state.Topics...), g.Name)
	for _, p := range readers.Groups[g.Name] { // read between the first offsets and the ends
		committed[cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = &p.Committed
	}
	var rows []offsetRow
	for _, topic := range topics {
		if state.Topic(topic) == nil {
			continue
		}
		for _, partition := range state.Topic(topic).Partitions {
			p := cluster.TopicPartition{Topic: topic, Partition: partition.Partition}
			rows = append(rows, offsetRow{readers.Progress(p.Topic, p.Partition, *cmp.Or(committed[p], new(int64(-1)))), clients[p]})
		}
	}
	readers.Idle[g.Name] = len(g.Members) == 0
	g.Findings = append(doctor.CheckGroups(state, readers), doctor.CheckTransactions(state, readers.Transactions, time.Now(), transactionShown)...)
	return rows, nil
}

// transactionShown is the age from which the pages of a topic and a group name an open transaction.
const transactionShown = time.Second
