package broker

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// clusterReport has the metrics of kafka_exporter: the offsets of all partitions, and how far
// consumer groups are behind. Dashboards expect them once per cluster, so only the controller's
// broker reports them. It asks the other brokers, which can be Apache's.
type clusterReport struct {
	*Broker
	mu struct {
		sync.Mutex
		metrics []metric.Metric
		made    time.Time
	}
}

const (
	// collectInterval bounds what a report costs the cluster, however often it is read.
	collectInterval = 5 * time.Second
	// collectTimeout is the longest wait for a broker. Its part of the report is missing then.
	collectTimeout = 5 * time.Second
	// unresponsiveTimeout replaces it for a broker that was replaced. That is when the metrics are needed most.
	unresponsiveTimeout = 250 * time.Millisecond
)

func (r *clusterReport) read() []metric.Metric {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.mu.made) >= collectInterval {
		r.mu.metrics, r.mu.made = r.collect(), time.Now()
	}
	return r.mu.metrics
}

// brokerReport is one broker's contribution to a report.
type brokerReport struct {
	oldest, newest map[cluster.TopicPartition]int64 // offsets of the partitions that it leads
	members        map[string]int                   // by group that it coordinates
	committed      []kmsg.OffsetFetchResponseGroup
}

func (r *clusterReport) collect() []metric.Metric {
	image := r.metadata.Image()
	parts := make([]brokerReport, len(image.Brokers()))
	led := partitionsByLeader(image)
	var asking sync.WaitGroup
	for i, broker := range image.Brokers() {
		timeout := collectTimeout
		if slices.Contains(r.witness.Unresponsive(), broker.ID) {
			timeout = unresponsiveTimeout
		}
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			var err error
			if parts[i], err = r.ask(ctx, broker.ID, led[broker.ID]); err != nil {
				r.logger.Warn("metrics of topics and groups are incomplete", "broker", broker.ID, "error", err)
			}
		})
	}
	asking.Wait()

	const seriesOfPartition = 9 // if one group reads it; a list of this size is slow to grow
	list := appendTopicMetrics(make([]metric.Metric, 0, seriesOfPartition*image.PartitionCount()+4*image.TopicCount()), image)
	newest := map[cluster.TopicPartition]int64{}
	for i := range parts {
		for tp, offset := range parts[i].newest {
			newest[tp] = offset
			list = append(list, gauge("kafka_topic_partition_current_offset", offset, partitionLabels(tp)...))
		}
		for tp, offset := range parts[i].oldest {
			list = append(list, gauge("kafka_topic_partition_oldest_offset", offset, partitionLabels(tp)...))
		}
	}
	for i := range parts {
		for group, members := range parts[i].members {
			list = append(list, gauge("kafka_consumergroup_members", int64(members), metric.Label{Name: "consumergroup", Value: group}))
		}
		for j := range parts[i].committed {
			list = append(list, lagMetrics(image, &parts[i].committed[j], newest)...)
		}
	}
	return list
}

// ask collects a broker's part. If the broker fails, the result has what it answered before.
func (r *clusterReport) ask(ctx context.Context, id cluster.BrokerID, leads []cluster.TopicPartition) (p brokerReport, err error) {
	const oldest, newest = -2, -1 // timestamps with a special meaning
	if p.newest, err = r.offsets(ctx, id, leads, newest); err != nil {
		return p, err
	}
	if p.oldest, err = r.offsets(ctx, id, leads, oldest); err != nil {
		return p, err
	}
	groups, err := r.send(ctx, id, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return p, err
	}
	describe, fetch := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrOffsetFetchRequest()
	consumers := kmsg.NewPtrConsumerGroupDescribeRequest()
	for _, group := range groups.(*kmsg.ListGroupsResponse).Groups {
		if group.GroupType == "consumer" {
			consumers.Groups = append(consumers.Groups, group.Group)
		} else {
			describe.Groups = append(describe.Groups, group.Group)
		}
		wanted := kmsg.NewOffsetFetchRequestGroup() // all topics
		wanted.Group = group.Group
		fetch.Groups = append(fetch.Groups, wanted)
	}
	if len(fetch.Groups) == 0 {
		return p, nil
	}
	described, err := r.send(ctx, id, describe)
	if err != nil {
		return p, err
	}
	p.members = map[string]int{}
	for _, group := range described.(*kmsg.DescribeGroupsResponse).Groups {
		if group.ErrorCode == 0 {
			p.members[group.Group] = len(group.Members)
		}
	}
	if len(consumers.Groups) > 0 {
		described, err := r.peers.Ask(ctx, id, consumers) // in version 0, which every broker knows
		if err != nil {
			return p, err
		}
		for _, group := range described.(*kmsg.ConsumerGroupDescribeResponse).Groups {
			if group.ErrorCode == 0 {
				p.members[group.Group] = len(group.Members)
			}
		}
	}
	fetched, err := r.send(ctx, id, fetch)
	if err != nil {
		return p, err
	}
	p.committed = fetched.(*kmsg.OffsetFetchResponse).Groups
	return p, nil
}

// send uses the newest version that the broker serves.
func (r *clusterReport) send(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	request.SetVersion(request.MaxVersion())
	return r.peers.Ask(ctx, id, request)
}

// partitionsByLeader keeps the partitions of a topic together.
func partitionsByLeader(image *metadata.Image) map[cluster.BrokerID][]cluster.TopicPartition {
	led := map[cluster.BrokerID][]cluster.TopicPartition{}
	for topic := range image.Topics() {
		for number, p := range topic.Partitions {
			if p != nil {
				led[p.Leader] = append(led[p.Leader], cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)})
			}
		}
	}
	return led
}

// offsets asks for an offset of each partition that the broker leads.
func (r *clusterReport) offsets(
	ctx context.Context, leader cluster.BrokerID, leads []cluster.TopicPartition, timestamp int64,
) (map[cluster.TopicPartition]int64, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = int32(cluster.NoBroker) // a consumer
	for i, tp := range leads {
		if i == 0 || leads[i-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		asked, partition := &request.Topics[len(request.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition, partition.Timestamp = tp.Partition, timestamp
		asked.Partitions = append(asked.Partitions, partition)
	}
	if len(request.Topics) == 0 {
		return nil, nil
	}
	response, err := r.send(ctx, leader, request)
	if err != nil {
		return nil, err
	}
	offsets := map[cluster.TopicPartition]int64{}
	for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
		for _, partition := range topic.Partitions {
			if partition.ErrorCode == 0 {
				offsets[cluster.TopicPartition{Topic: topic.Topic, Partition: partition.Partition}] = partition.Offset
			}
		}
	}
	return offsets, nil
}

func partitionLabels(tp cluster.TopicPartition) []metric.Label {
	return []metric.Label{{Name: "topic", Value: tp.Topic}, {Name: "partition", Value: strconv.Itoa(int(tp.Partition))}}
}

func brokerMetrics(image *metadata.Image, listener string) []metric.Metric {
	list := []metric.Metric{gauge("kafka_brokers", int64(len(image.Brokers())))}
	for _, broker := range image.Brokers() {
		endpoint, _ := image.Endpoint(broker.ID, listener)
		list = append(list, gauge("kafka_broker_info", 1, metric.Label{Name: "id", Value: strconv.Itoa(int(broker.ID))},
			metric.Label{Name: "address", Value: endpoint.Address()}))
	}
	return list
}

func appendTopicMetrics(list []metric.Metric, image *metadata.Image) []metric.Metric {
	for topic := range image.Topics() {
		list = append(list, gauge("kafka_topic_partitions", int64(len(topic.Partitions)), metric.Label{Name: "topic", Value: topic.Name}))
		for number, p := range topic.Partitions {
			if p == nil {
				continue
			}
			labels := partitionLabels(cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)})
			list = append(list,
				gauge("kafka_topic_partition_leader", int64(p.Leader), labels...),
				gauge("kafka_topic_partition_leader_is_preferred", oneIf(len(p.Replicas) > 0 && p.Leader == p.Replicas[0]), labels...),
				gauge("kafka_topic_partition_replicas", int64(len(p.Replicas)), labels...),
				gauge("kafka_topic_partition_in_sync_replica", int64(len(p.ISR)), labels...),
				gauge("kafka_topic_partition_under_replicated_partition", oneIf(len(p.ISR) < len(p.Replicas)), labels...))
		}
	}
	return list
}

// lagMetrics returns the committed offsets of a group, and how far they are behind the newest ones.
// In a topic for which the group has committed offsets, both are -1 for the other partitions.
func lagMetrics(image *metadata.Image, group *kmsg.OffsetFetchResponseGroup, newest map[cluster.TopicPartition]int64) (list []metric.Metric) {
	owner := metric.Label{Name: "consumergroup", Value: group.Group}
	for _, asked := range group.Topics {
		topic := image.Topic(asked.Topic)
		if topic == nil {
			continue
		}
		committed := map[int32]int64{}
		for _, p := range asked.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				committed[p.Partition] = p.Offset
			}
		}
		var offsets, lags int64
		for number := range topic.Partitions {
			tp := cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)}
			end, known := newest[tp]
			if !known {
				continue
			}
			offset, lag := int64(-1), int64(-1)
			if at, found := committed[tp.Partition]; found {
				offset, lag = at, end-at
				offsets, lags = offsets+offset, lags+lag
			}
			labels := append([]metric.Label{owner}, partitionLabels(tp)...)
			list = append(list, gauge("kafka_consumergroup_current_offset", offset, labels...), gauge("kafka_consumergroup_lag", lag, labels...))
		}
		ofTopic := []metric.Label{owner, {Name: "topic", Value: topic.Name}}
		list = append(list, gauge("kafka_consumergroup_current_offset_sum", offsets, ofTopic...), gauge("kafka_consumergroup_lag_sum", lags, ofTopic...))
	}
	return list
}
