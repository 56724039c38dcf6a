// Package cruisecontrol writes a broker's metrics to the topic from which Cruise Control reads them, in the place of its
// Java class CruiseControlMetricsReporter. It connects as brokers do among themselves, so their user must be allowed to
// write the topic.
//
// Reference: linkedin/cruise-control, RawMetricType for the kinds of values, and BrokerLoad for those that it needs.
package cruisecontrol

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/metric"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

const (
	// batchBytesMax keeps a batch below the usual max.message.bytes.
	batchBytesMax = 500_000
	// reportTimeout bounds the requests of one report.
	reportTimeout = 10 * time.Second
)

// Reporter has the parts of a broker that it uses.
type Reporter struct {
	config.CruiseControl
	Broker   cluster.BrokerID
	Metrics  func() []metric.Metric // under the names of package broker
	Metadata *metadata.Cache
	Peers    peers.Network
	Logger   *slog.Logger
}

// Run reports at each interval until ctx ends. A report that fails is not repeated: the next one replaces it.
func (r *Reporter) Run(ctx context.Context) {
	if _, err := r.Metadata.WaitFor(ctx, func(image *metadata.Image) bool { return image.Alive(r.Broker) && image.Complete() }); err != nil {
		return
	}
	ticker := time.NewTicker(r.Interval)
	defer ticker.Stop()
	before := newReading(time.Now(), r.Metrics())
	err := r.report(ctx, before.at, nil) // Cruise Control does not start without the topic
	for {
		if err != nil && ctx.Err() == nil {
			r.Logger.Warn("cannot write the metrics for Cruise Control", "topic", r.Topic, "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := newReading(time.Now(), r.Metrics())
		before, err = now, r.report(ctx, now.at, samples(before, now, runtime.GOMAXPROCS(0)))
	}
}

func (r *Reporter) report(ctx context.Context, at time.Time, all []sample) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := r.createTopic(ctx); err != nil {
		return err
	}
	options := record.DefaultOptions()
	options.Codec = record.Gzip
	for len(all) > 0 {
		builder := record.NewBuilder(options)
		for ; len(all) > 0 && builder.Size() < batchBytesMax; all = all[1:] {
			builder.Append(at.UnixMilli(), strconv.AppendInt(nil, int64(r.Broker), 10), all[0].encode(at.UnixMilli(), int32(r.Broker)))
		}
		batch, err := builder.Build()
		if err == nil {
			err = r.produce(ctx, batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// createTopic creates the topic if it is missing: with the reporter's settings, or else as a producer's question would.
func (r *Reporter) createTopic(ctx context.Context) error {
	if r.Metadata.Image().Topic(r.Topic) != nil {
		return nil
	}
	if r.Partitions <= 0 {
		request := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &r.Topic}}}
		response, err := r.Peers.Ask(ctx, r.Broker, request)
		if err != nil {
			return err
		}
		for _, topic := range response.(*kmsg.MetadataResponse).Topics {
			err = kerr.ErrorForCode(topic.ErrorCode)
		}
		return creationError(err, kerr.LeaderNotAvailable)
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: r.Topic, NumPartitions: r.Partitions, ReplicationFactor: r.Factor}
	for name, value := range r.TopicConfig {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version, request.Topics, request.TimeoutMillis = 5, []kmsg.CreateTopicsRequestTopic{topic}, int32(reportTimeout.Milliseconds()/2)
	response, err := r.Peers.AskController(ctx, request)
	if err != nil {
		return err
	}
	for _, topic := range response.(*kmsg.CreateTopicsResponse).Topics {
		err = kerr.ErrorForCode(topic.ErrorCode)
	}
	return creationError(err, kerr.TopicAlreadyExists)
}

func creationError(err, harmless error) error {
	if err == nil || errors.Is(err, harmless) {
		return nil
	}
	return fmt.Errorf("create the topic: %w", err)
}

// produce writes a batch to the first partition that takes it. Each broker begins with another one.
func (r *Reporter) produce(ctx context.Context, batch record.Batch) error {
	image, err := r.Metadata.WaitFor(ctx, func(image *metadata.Image) bool { return image.Topic(r.Topic) != nil })
	if err != nil {
		return err
	}
	partitions := image.Topic(r.Topic).Partitions
	err = kerr.LeaderNotAvailable
	for i := range partitions {
		number := (int(r.Broker) + i) % len(partitions)
		if partitions[number] == nil || !image.Alive(partitions[number].Leader) {
			continue
		}
		request := kmsg.NewPtrProduceRequest()
		request.Version, request.Acks = 9, 1 // the connection is shared, and must not wait for followers
		request.Topics = []kmsg.ProduceRequestTopic{{
			Topic: r.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(number), Records: batch}},
		}}
		var response kmsg.Response
		if response, err = r.Peers.Ask(ctx, partitions[number].Leader, request); err != nil {
			continue
		}
		for _, topic := range response.(*kmsg.ProduceResponse).Topics {
			for _, p := range topic.Partitions {
				err = kerr.ErrorForCode(p.ErrorCode)
			}
		}
		if err == nil {
			break
		}
	}
	return err
}
