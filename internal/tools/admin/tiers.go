package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

const (
	// RemoteMetadataTopic lists the segments in tiered storage. Brokers do not mark it as internal.
	RemoteMetadataTopic = cluster.RemoteMetadataTopic
	// TierRemedy gives a broker tiered storage.
	TierRemedy = "copy the keys remote.log.*, rsm.config.* and rlmm.config.* of the other brokers into its server.properties, and restart it"

	topicTiering = "remote.storage.enable"

	earliestLocal, latestTiered = -4, -5 // times of ListOffsets
)

// Tiered reports whether a topic is known to copy its segments to tiered storage.
func (t *Topic) Tiered() bool {
	return strings.EqualFold(t.Settings[topicTiering], "true") && !cluster.RulesOf(t.Name).NeverTiered
}

// Tiers says where the leader of a partition has its records. -1 is unknown: Apache's brokers tell no remote sizes.
type Tiers struct {
	LocalFirst   int64 `json:"localFirst"` // earlier records are only in the store
	Uncopied     int64 `json:"uncopied"`   // from this offset on, they are only on the disks
	LocalBytes   int64 `json:"localBytes"`
	RemoteBytes  int64 `json:"remoteBytes"`
	WaitingBytes int64 `json:"waitingBytes"` // of the closed segments without a copy
}

// TopicTiers has the Tiers of each partition. It is nil for a topic without tiered storage.
type TopicTiers []Tiers

var unknownTiers = Tiers{-1, -1, -1, -1, -1}

// Of also takes a partition that is newer than the list.
func (t TopicTiers) Of(partition int32) Tiers {
	if int(partition) >= len(t) {
		return unknownTiers
	}
	return t[partition]
}

// RemoteBytes returns the sum of all partitions, or -1.
func (t TopicTiers) RemoteBytes() (bytes int64) {
	for _, one := range t {
		if one.RemoteBytes < 0 {
			return -1
		}
		bytes += one.RemoteBytes
	}
	return bytes
}

// ReadTiers asks the leaders of topics that have their settings. The result has those that are tiered, or still have
// remote records.
func ReadTiers(ctx context.Context, client *Client, topics ...Topic) map[string]TopicTiers {
	var asked []kmsg.DescribeLogDirsRequestTopic
	leaders := map[int32]bool{}
	for _, topic := range topics {
		one := kmsg.DescribeLogDirsRequestTopic{Topic: topic.Name}
		for _, p := range topic.Partitions {
			if p.Leader >= 0 {
				one.Partitions, leaders[p.Leader] = append(one.Partitions, p.Partition), true
			}
		}
		asked = append(asked, one)
	}
	folders, _, _ := decodeFolders(askBrokers(ctx, client, slices.Collect(maps.Keys(leaders)), func() kmsg.Request {
		request := &kmsg.DescribeLogDirsRequest{Topics: asked}
		request.UnknownTags.Set(cluster.TierTag, nil)
		return request
	}))
	return tiersOf(ctx, client, topics, folders)
}

// tiersOf takes what the leaders have said of their folders, and asks the other leaders for offsets.
func tiersOf(ctx context.Context, client *Client, topics []Topic, folders []Folder) map[string]TopicTiers {
	byTopic := map[string][]*Folder{}
	for i := range folders {
		byTopic[folders[i].Topic] = append(byTopic[folders[i].Topic], &folders[i])
	}
	all := map[string]TopicTiers{}
	var untold []Topic
	for _, topic := range topics {
		if !topic.Tiered() && !slices.ContainsFunc(byTopic[topic.Name], func(f *Folder) bool { return f.Tier != nil && f.OtherID == "" }) {
			continue
		}
		topic.Partitions = slices.Clone(topic.Partitions)
		tiers := slices.Repeat(TopicTiers{unknownTiers}, len(topic.Partitions))
		for _, f := range byTopic[topic.Name] {
			if uint(f.Partition) < uint(len(tiers)) && topic.Partitions[f.Partition].Leader == f.Broker {
				if tiers[f.Partition] = f.tiers(); f.Tier != nil {
					topic.Partitions[f.Partition].Leader = -1
				}
			}
		}
		all[topic.Name], untold = tiers, append(untold, topic)
	}
	readOffsets(ctx, client, untold, OffsetQuery{replica: -1, timestamp: earliestLocal}, func(topic string, p *kmsg.ListOffsetsResponseTopicPartition) {
		all[topic][p.Partition].LocalFirst = p.Offset
	})
	readOffsets(ctx, client, untold, OffsetQuery{replica: -1, timestamp: latestTiered}, func(topic string, p *kmsg.ListOffsetsResponseTopicPartition) {
		if one := &all[topic][p.Partition]; one.LocalFirst >= 0 {
			one.Uncopied = max(one.LocalFirst, p.Offset+1)
		}
	})
	return all
}

func (f *Folder) tiers() Tiers {
	t := unknownTiers
	if t.LocalBytes = f.Size; f.Tier == nil {
		return t
	}
	t.LocalFirst = int64(f.Tier.LocalStart)
	if remote := f.Tier.Remote; remote != nil {
		t.Uncopied, t.RemoteBytes, t.WaitingBytes = int64(remote.Uncopied), remote.Bytes, remote.CopyLagBytes
	}
	return t
}

// readTiers adds Tiers and TierSettings. It sends no request in a cluster without tiered topics.
func (s *ClusterState) readTiers(ctx context.Context, client *Client) {
	if s.Tiers = tiersOf(ctx, client, WithoutLeaders(s.Topics, s.Unanswered), s.Folders); len(s.Tiers) == 0 {
		return
	}
	names := append(slices.Collect(maps.Keys(s.Tiers)), RemoteMetadataTopic)
	described, err := glanceAtSettings(ctx, client, names, "retention.ms", "retention.bytes", "segment.bytes")
	if err != nil {
		s.Unread = append(s.Unread, "the retention of tiered topics")
	}
	s.TierSettings = map[string]map[string]string{}
	for name, resource := range described {
		s.TierSettings[name] = map[string]string{}
		for _, setting := range resource.Configs {
			if setting.Value != nil {
				s.TierSettings[name][setting.Name] = *setting.Value
			}
		}
	}
}

// LacksTier reports whether a broker's settings show that it has no tiered storage.
func (s *ClusterState) LacksTier(broker int32) bool {
	setting := s.Settings[broker]["remote.log.storage.system.enable"]
	return strings.EqualFold(setting.MaybeValue(), "false")
}

// WithoutTier returns those of some brokers that are known to have no tiered storage.
func WithoutTier(ctx context.Context, client *Client, brokers []int32) []int32 {
	var s ClusterState
	s.Settings, _, _ = brokerSettings(ctx, client, brokers)
	return slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return !s.LacksTier(id) })
}

// mayBeRemote reports whether a fetch can have come back empty because its records are still being downloaded.
func mayBeRemote(ctx context.Context, client *Client, topic string, partition int32, offset int64) bool {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	p := cluster.TopicPartition{Topic: topic, Partition: partition}
	local := OffsetsAt(ctx, client, []cluster.TopicPartition{p}, earliestLocal)[p]
	if refusal := new(kerr.Error); errors.As(local.Err, &refusal) && !refusal.Retriable { // the broker knows no tiers
		return false
	}
	return local.Err != nil || offset < local.Offset
}

// checkNoTiers returns an error unless RemoteMetadataTopic is known to be out of use.
func checkNoTiers(ctx context.Context, client *Client) error {
	s, err := readBrokers(ctx, client, false)
	if err != nil {
		return err
	}
	const lists, anyway = "the brokers need it to find the records in tiered storage", "kafka-topics --delete does not check this"
	if len(s.Tiers) > 0 {
		return Refused(kerr.PolicyViolation, fmt.Sprintf("%s: first delete %s; %s", lists, Some(slices.Sorted(maps.Keys(s.Tiers))), anyway))
	}
	if len(s.Gaps())+len(s.Hidden) > 0 {
		return Refused(kerr.PolicyViolation, lists+", and it is not known whether topics have some; "+anyway)
	}
	return nil
}
