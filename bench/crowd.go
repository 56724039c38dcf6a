package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/fleet"
)

// crowd sends requests about very many partitions. With so many, a client library would take more
// time than the servers.
type crowd struct{ *fleet.Fleet }

type (
	topicPartition = cluster.TopicPartition
	partitionState = kmsg.MetadataResponseTopicPartition
)

const (
	topicPartitions = 10
	topicsAtATime   = 1000 // in a request to create or delete them
	crowdTimeoutMs  = 60_000
)

func partitionsOf(topics []string) (all []topicPartition) {
	for _, topic := range topics {
		for number := range int32(topicPartitions) {
			all = append(all, topicPartition{Topic: topic, Partition: number})
		}
	}
	return all
}

func topicsOf(partitions []topicPartition) (topics []string) {
	for _, tp := range partitions {
		topics = append(topics, tp.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

func byLeader(view *kmsg.MetadataResponse, partitions []topicPartition) map[int32][]topicPartition {
	leaders := map[topicPartition]int32{}
	for _, topic := range view.Topics {
		for _, state := range topic.Partitions {
			leaders[topicPartition{Topic: *topic.Topic, Partition: state.Partition}] = state.Leader
		}
	}
	led := map[int32][]topicPartition{}
	for _, tp := range partitions {
		if leader, found := leaders[tp]; found {
			led[leader] = append(led[leader], tp)
		}
	}
	return led
}

// persist repeats an attempt until it succeeds. Its pauses add at most 10 ms and 5 % to the time.
func persist(ctx context.Context, attempt func() error) error {
	for began := time.Now(); ; {
		err := attempt()
		if err == nil {
			return nil
		}
		if ended := fleet.Sleep(ctx, 10*time.Millisecond+time.Since(began)/20); ended != nil {
			return fmt.Errorf("%w: %w", ended, err)
		}
	}
}

// askNode sends one request on a connection of its own.
func askNode(ctx context.Context, node *fleet.Node, request kmsg.Request, response kmsg.Response) error {
	c, err := dialBroker(node.Addr)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	defer context.AfterFunc(ctx, func() { _ = c.conn.Close() })()
	return c.ask(request, response)
}

// metadata asks the first broker that answers.
func (c crowd) metadata(ctx context.Context, topics []string) (view *kmsg.MetadataResponse, err error) {
	request := &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, len(topics))}
	for i := range topics {
		request.Topics[i].Topic = &topics[i]
	}
	view = &kmsg.MetadataResponse{}
	for _, node := range c.Brokers {
		if err = askNode(ctx, node, request, view); err == nil {
			break
		}
	}
	return view, err
}

func (c crowd) askController(ctx context.Context, request kmsg.Request, response kmsg.Response) error {
	var controller *fleet.Node
	if err := persist(ctx, func() error {
		view, err := c.metadata(ctx, nil)
		if controller, _ = c.Broker(view.ControllerID); err == nil && (controller == nil || len(view.Brokers) < len(c.Brokers)) {
			err = errors.New("the controller or a broker is missing")
		}
		return err
	}); err != nil {
		return err
	}
	return askNode(ctx, controller, request, response)
}

// await returns when each partition of the topics has had a leader and a good state.
func (c crowd) await(ctx context.Context, topics []string, good func(*partitionState) bool) error {
	return persist(ctx, func() error {
		view, err := c.metadata(ctx, topics)
		if err != nil {
			return err
		}
		topics = nil
		for _, topic := range view.Topics {
			if len(topic.Partitions) < topicPartitions ||
				slices.ContainsFunc(topic.Partitions, func(state partitionState) bool { return state.Leader < 0 || !good(&state) }) {
				topics = append(topics, *topic.Topic)
			}
		}
		if len(topics) > 0 {
			return fmt.Errorf("%d topics are not ready", len(topics))
		}
		return nil
	})
}

// accepted returns the error of a code. After a timeout the controller continues, so that is none.
func accepted(code int16) error {
	if code == kerr.RequestTimedOut.Code {
		return nil
	}
	return kerr.ErrorForCode(code)
}

func (c crowd) create(ctx context.Context, topics []string, replicas int) error {
	for some := range slices.Chunk(topics, topicsAtATime) {
		request, response := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: crowdTimeoutMs}, &kmsg.CreateTopicsResponse{}
		for _, name := range some {
			request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: topicPartitions, ReplicationFactor: int16(replicas)})
		}
		if err := c.askController(ctx, request, response); err != nil {
			return err
		}
		for _, topic := range response.Topics {
			if err := accepted(topic.ErrorCode); err != nil {
				return err
			}
		}
	}
	return c.await(ctx, topics, func(*partitionState) bool { return true })
}

// remove begins the deletion of topics.
func (c crowd) remove(ctx context.Context, topics []string) error {
	for some := range slices.Chunk(topics, topicsAtATime) {
		response := &kmsg.DeleteTopicsResponse{}
		if err := c.askController(ctx, &kmsg.DeleteTopicsRequest{Version: 4, TopicNames: some}, response); err != nil {
			return err
		}
		for _, topic := range response.Topics {
			if err := accepted(topic.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitTopics returns when the ensemble has no more than count topics.
func (c crowd) awaitTopics(ctx context.Context, count int) error {
	ensemble, err := zkclient.Connect(ctx, zkclient.Config{Servers: c.ZooKeeperConnect()})
	if err != nil {
		return err
	}
	defer func() { _ = ensemble.Close() }()
	return persist(ctx, func() error {
		topics := ensemble.Do(ctx, zkclient.Exists(registry.PathTopics, false))
		if int(topics.Stat.NumChildren) > count {
			return fmt.Errorf("%d topics are left", topics.Stat.NumChildren)
		}
		return topics.Err
	})
}

func (c crowd) prefer(ctx context.Context, topics []string) error {
	if err := c.askController(ctx, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: crowdTimeoutMs}, &kmsg.ElectLeadersResponse{}); err != nil {
		return err
	}
	return c.await(ctx, topics, func(state *partitionState) bool { return state.Leader == state.Replicas[0] })
}

// throttle sets a rate on each broker, as kafka-reassign-partitions does, and reads it back.
func (c crowd) throttle(ctx context.Context) error {
	key, rate := "leader.replication.throttled.rate", "1000000000"
	return c.Brokers.Each(func(node *fleet.Node) error {
		id := fmt.Sprint(node.ID)
		if err := askNode(ctx, node, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: id,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &rate}},
		}}}, &kmsg.IncrementalAlterConfigsResponse{}); err != nil {
			return err
		}
		return persist(ctx, func() error {
			response := &kmsg.DescribeConfigsResponse{}
			if err := askNode(ctx, node, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: id,
			}}}, response); err != nil {
				return err
			}
			for _, config := range response.Resources[0].Configs {
				if config.Name == key && config.Source == kmsg.ConfigSourceDynamicBrokerConfig {
					return nil
				}
			}
			return fmt.Errorf("%s has no throttle", node.Name)
		})
	})
}

// write returns when each partition has acknowledged a record. The partitions are in order.
func (c crowd) write(ctx context.Context, partitions []topicPartition) error {
	partitions = slices.Clone(partitions)
	return persist(ctx, func() error {
		view, err := c.metadata(ctx, topicsOf(partitions))
		if err != nil {
			return err
		}
		led := byLeader(view, partitions)
		responses := make([]kmsg.ProduceResponse, len(c.Brokers))
		err = inParallel(len(c.Brokers), func(i int) error {
			if its := led[int32(c.Brokers[i].ID)]; len(its) > 0 {
				return askNode(ctx, c.Brokers[i], oneRecordEach(its), &responses[i])
			}
			return nil
		})
		written := map[topicPartition]bool{}
		for _, response := range responses {
			for _, topic := range response.Topics {
				for _, part := range topic.Partitions {
					written[topicPartition{Topic: topic.Topic, Partition: part.Partition}] = part.ErrorCode == 0
				}
			}
		}
		if partitions = slices.DeleteFunc(partitions, func(tp topicPartition) bool { return written[tp] }); len(partitions) > 0 {
			return errors.Join(fmt.Errorf("%d partitions took no write", len(partitions)), err)
		}
		return nil
	})
}

func oneRecordEach(partitions []topicPartition) *kmsg.ProduceRequest {
	request, batch := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: crowdTimeoutMs}, record.Single(time.Now().UnixMilli(), []byte("x"))
	for i, tp := range partitions {
		if i == 0 || partitions[i-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.ProduceRequestTopic{Topic: tp.Topic})
		}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: tp.Partition, Records: batch})
	}
	return request
}
