package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

// Group is one that a broker lists.
type Group struct {
	Name, Type  string // the type is in lower case, and empty before Kafka 3.8
	Coordinator cluster.BrokerID
}

// Groups asks all brokers.
func (c *Cluster) Groups(ctx context.Context, view *View) ([]Group, error) {
	ids := view.BrokerIDs()
	groups, errs := make([][]Group, len(ids)), make([]error, len(ids))
	c.runner.Each(len(ids), len(ids), func(i int) {
		answer, err := c.Ask(ctx, ids[i], &kmsg.ListGroupsRequest{Version: 5})
		if err == nil {
			response := answer.(*kmsg.ListGroupsResponse)
			for _, g := range response.Groups {
				groups[i] = append(groups[i], Group{g.Group, strings.ToLower(g.GroupType), ids[i]})
			}
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		errs[i] = err
	})
	return slices.Concat(groups...), cmp.Or(errs...)
}

// Commit is a group's offset in one partition.
type Commit struct {
	Group
	TP     cluster.TopicPartition
	Offset cluster.Offset
}

// inFlight bounds the small requests that wait for an answer at the same time.
const inFlight = 256

// Commits returns what OffsetFetch shows, in the order of the groups. denied are those that the login may not describe.
func (c *Cluster) Commits(ctx context.Context, groups []Group) (commits []Commit, denied []string, err error) {
	answers, errs := make([]kmsg.Response, len(groups)), make([]error, len(groups))
	c.runner.Each(len(groups), inFlight, func(i int) {
		answers[i], errs[i] = c.Ask(ctx, groups[i].Coordinator, &kmsg.OffsetFetchRequest{Version: 7, Group: groups[i].Name})
	})
	if err := cmp.Or(errs...); err != nil {
		return nil, nil, err
	}
	for i, g := range groups {
		response := answers[i].(*kmsg.OffsetFetchResponse)
		if response.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			denied = append(denied, g.Name)
		} else if response.ErrorCode != 0 {
			return nil, nil, fmt.Errorf("group %s: %w", g.Name, kerr.ErrorForCode(response.ErrorCode))
		}
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == 0 && p.Offset >= 0 {
					commits = append(commits, Commit{g, cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, cluster.Offset(p.Offset)})
				}
			}
		}
	}
	return commits, denied, nil
}

// HomeOf returns a group's partition by Kafka's formula. The view must have __consumer_offsets.
func (v *View) HomeOf(group string) int32 {
	return cluster.InternalPartition(group, int32(len(v.Topics[cluster.OffsetsTopic].Partitions)))
}

// Written has, by group, when a partition of __consumer_offsets has last got a record.
type Written map[string]int64

// LastWritten samples the end of each partition of __consumer_offsets. It leaves out what it cannot read.
func (c *Cluster) LastWritten(ctx context.Context, view *View) []Written {
	const offsets, sampleBytes, inflatedMax, readers = 16, 16 << 10, 16 << 20, 64
	all := make([]Written, len(view.Topics[cluster.OffsetsTopic].Partitions))
	c.runner.Each(len(all), readers, func(i int) {
		all[i] = Written{}
		leader, err := c.Partition(view, cluster.TopicPartition{Topic: cluster.OffsetsTopic, Partition: int32(i)})
		if err != nil {
			return
		}
		end, _, err := leader.Offset(ctx, peers.Latest)
		if err != nil || end == 0 {
			return
		}
		fetched, _, _ := leader.Fetch(ctx, max(end-offsets, 0), sampleBytes)
		for batch, err := range record.All(fetched) {
			if err != nil || batch.Control() {
				continue
			}
			for r, err := range batch.Records(inflatedMax) {
				if key, unreadable := records.DecodeKey(r.Key); err == nil && unreadable == nil && key.Kind == records.OffsetKey {
					all[i][key.Group] = r.TimestampMs
				}
			}
		}
	})
	return all
}
