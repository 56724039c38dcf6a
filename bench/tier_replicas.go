package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/tools/fleet"
)

const remoteSegments = 100_000

func (t *tierRun) failOver(ctx context.Context) error {
	fmt.Printf("%d remote segments; all but the first are only events in %s\n", remoteSegments, cluster.RemoteMetadataTopic)
	return t.withOurs(ctx, 3, func(c *tierCluster) error {
		s, err := c.topic(ctx, 1, 3, 256, 16)
		if err != nil {
			return err
		}
		awaitCatalogs := func(segments int) error {
			return c.Brokers.Each(func(node *fleet.Node) error { return s.awaitCatalog(ctx, node, segments) })
		}
		if err := errors.Join(s.tier(ctx, 0), awaitCatalogs(1), s.inventSegments(ctx), awaitCatalogs(remoteSegments), s.tier(ctx, 0)); err != nil {
			return err
		}
		var took pair
		for range t.repeat {
			if err := errors.Join(s.awaitInSync(ctx, 3), awaitCatalogs(remoteSegments)); err != nil {
				return err
			}
			leader, began := s.leader(), time.Now()
			leader.Kill()
			err := persist(ctx, func() error {
				view, err := crowd{c.Fleet}.metadata(ctx, []string{s.topic})
				if err != nil {
					return err
				}
				next, elected := c.Broker(view.Topics[0].Partitions[0].Leader)
				if !elected {
					return errors.New("the partition has no leader")
				}
				return s.connected(next, func(conn net.Conn) error { return s.readRange(ctx, conn, 0, 1) })
			})
			took.add(0, time.Since(began).Seconds()*1000)
			if err = errors.Join(err, leader.Start(ctx)); err != nil {
				return err
			}
		}
		took.print("first remote record after kill -9, ms", "")
		return nil
	})
}

// leader returns the leader of a topic with one partition, as of the last awaitInSync.
func (s *topicStream) leader() (node *fleet.Node) {
	for id := range s.leaders {
		node, _ = s.fleet.Broker(id)
	}
	return node
}

// inventSegments writes small records, after events that claim a remote segment for each.
func (s *topicStream) inventSegments(ctx context.Context) error {
	admin := kadm.NewClient(s.admin)
	topics, topicsErr := admin.ListTopics(ctx, s.topic)
	ends, err := admin.ListEndOffsets(ctx, s.topic)
	if err = errors.Join(err, topicsErr, ends.Error()); err != nil {
		return err
	}
	topic, now := topics[s.topic], time.Now().UnixMilli()
	var events, records []*kgo.Record
	for i := range int64(remoteSegments - 1) {
		offset := ends[s.topic][0].Offset + i
		segment := catalog.Segment{
			Partition: catalog.Partition{Topic: s.topic, TopicID: cluster.TopicID(topic.ID)}, First: offset, Last: offset, MaxTimestamp: now, Time: now,
			Size: 100, Epochs: []catalog.Epoch{{Epoch: topic.Partitions[0].LeaderEpoch, StartOffset: offset}},
		}
		binary.BigEndian.PutUint64(segment.ID[:], uint64(offset))
		for _, event := range []catalog.Event{{Kind: catalog.Added, Segment: segment}, {Kind: catalog.Updated, Segment: segment, State: catalog.CopyFinished}} {
			events = append(events, &kgo.Record{Topic: cluster.RemoteMetadataTopic, Value: event.Encode()})
		}
		records = append(records, new(kgo.Record))
	}
	// The segment stays active, or the leader could copy it before it has read the events.
	_, err = admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "local.retention.ms"}}, s.topic)
	return errors.Join(err, s.admin.ProduceSync(ctx, events...).FirstErr(), s.admin.ProduceSync(ctx, records...).FirstErr())
}

// awaitCatalog waits until a broker knows so many remote segments, and lacks the first record.
func (s *topicStream) awaitCatalog(ctx context.Context, node *fleet.Node, segments int) error {
	request := &kmsg.DescribeLogDirsRequest{Version: 2, Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: s.topic, Partitions: []int32{0}}}}
	request.UnknownTags.Set(cluster.TierTag, nil)
	return persist(ctx, func() error {
		var response kmsg.DescribeLogDirsResponse
		if err := askNode(ctx, node, request, &response); err != nil {
			return err
		}
		var text []byte
		for _, topic := range response.Dirs[0].Topics {
			for _, partition := range topic.Partitions {
				text, _ = cluster.Tagged(&partition.UnknownTags, cluster.TierTag)
			}
		}
		var status cluster.TierStatus
		if json.Unmarshal(text, &status) != nil || status.LocalStart == 0 || status.Remote == nil || status.Remote.Segments < segments {
			return fmt.Errorf("%s reports %q", node.Name, text)
		}
		return nil
	})
}

func (t *tierRun) addReplica(ctx context.Context) error {
	fmt.Println("a new replica of a log that is 95 % remote")
	return t.withOurs(ctx, 2, func(c *tierCluster) error {
		s, err := c.topic(ctx, 1, 1, max(1, t.volume/128), t.volume)
		if err != nil {
			return err
		}
		var took pair
		measure := func(side int) (err error) {
			leader := int32(s.leader().ID)
			for round := 0; round < t.repeat && err == nil; round++ {
				began := time.Now()
				err = s.assign(ctx, leader, 3-leader)
				took.add(side, time.Since(began).Seconds()*1000)
				err = errors.Join(err, s.assign(ctx, leader), s.awaitRemoval(ctx, c.Brokers[2-leader]))
			}
			return err
		}
		if err = errors.Join(measure(1), s.tier(ctx, 0.05), measure(0)); err == nil {
			took.print("until it is in sync, ms", "without tiering")
		}
		return err
	})
}

// assign sets the replicas of partition 0, and waits until they are the ISR.
func (s *topicStream) assign(ctx context.Context, replicas ...int32) error {
	answers, err := kadm.NewClient(s.admin).AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{s.topic: {0: replicas}})
	if err = errors.Join(err, answers.Error()); err != nil {
		return err
	}
	return s.awaitInSync(ctx, len(replicas))
}

// awaitRemoval waits until a broker has deleted its replica, so that the next one begins with nothing.
func (s *topicStream) awaitRemoval(ctx context.Context, node *fleet.Node) error {
	return persist(ctx, func() error {
		if _, err := os.Stat(filepath.Join(node.DataDir(), s.topic+"-0")); err == nil {
			return fmt.Errorf("%s still has %s", node.Name, s.topic)
		}
		return nil
	})
}
