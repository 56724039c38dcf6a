package trial

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// probeTimeout is how long a probe waits for one answer before it asks elsewhere.
const probeTimeout = 50 * time.Millisecond

// Probe finds out when a partition can be written to again. It sends records to each partition of a
// topic, one at a time, with a pause of 10 ms after each attempt. After a failure, it asks
// another broker for the leader. A full client would distort the result: it waits for a server that hangs,
// even after another one has taken over. The records of a probe are not part of a ledger.
type Probe struct {
	topic   string
	brokers direct
	admin   *kgo.Client // for requests that may take longer
	gaps    []Gap       // by partition
	pace    Pace
	stop    context.CancelFunc
	done    sync.WaitGroup
}

// StartProbe starts a probe. If the topic is missing, it creates the topic with a replica of each
// partition on every broker.
func StartProbe(ctx context.Context, bootstrap []string, topic string, partitions int32) (*Probe, error) {
	return StartPacedProbe(ctx, bootstrap, topic, partitions, Pace{retryEvery, probeTimeout})
}

// Pace is a probe's pause after a success, and its wait for an answer. A slower probe is cheaper, and less exact.
type Pace struct{ Pause, Timeout time.Duration }

// StartPacedProbe is StartProbe with another pace.
func StartPacedProbe(ctx context.Context, bootstrap []string, topic string, partitions int32, pace Pace) (*Probe, error) {
	brokers, err := newDirect(bootstrap, "trial-probe", pace.Timeout)
	if err != nil {
		return nil, err
	}
	patient, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ClientID("trial-probe-admin"), kgo.MetadataMinAge(retryEvery))
	if err != nil {
		brokers.client.Close()
		return nil, err
	}
	p := &Probe{topic: topic, brokers: brokers, admin: patient, gaps: make([]Gap, partitions), pace: pace}
	created, err := kadm.NewClient(patient).CreateTopic(ctx, partitions, int16(len(bootstrap)), map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}, topic)
	if err == nil {
		err = created.Err
	}
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		err = p.meetBrokers(ctx)
	}
	if err != nil {
		brokers.client.Close()
		patient.Close()
		return nil, fmt.Errorf("start the probe on %s: %w", topic, err)
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p.stop = cancel
	for partition := range partitions {
		p.done.Go(func() { p.run(running, partition) })
	}
	return p, nil
}

// meetBrokers waits until the probing client knows the brokers, however slow they are.
func (p *Probe) meetBrokers(ctx context.Context) error {
	return fleet.Poll(ctx, retryEvery, func() error {
		brokers, err := kadm.NewClient(p.brokers.client).BrokerMetadata(ctx)
		p.brokers.ids = brokers.Brokers.NodeIDs()
		return err
	})
}

// Close ends the probe.
func (p *Probe) Close() {
	p.stop()
	p.done.Wait()
	p.brokers.client.Close()
	p.admin.Close()
}

func (p *Probe) run(ctx context.Context, partition int32) {
	leader, ask := p.brokers.ids[0], int(partition)
	for ctx.Err() == nil {
		sent, pause := time.Now(), retryEvery
		if err := p.produce(ctx, leader, partition); err == nil {
			p.gaps[partition].Success(sent)
			pause = p.pace.Pause
		} else {
			if ask++; p.brokers.inTurn(ask) == leader {
				ask++
			}
			if known, err := p.leaderOf(ctx, p.brokers.inTurn(ask), partition); err == nil && known >= 0 {
				leader = known
			}
		}
		_ = fleet.Sleep(ctx, pause) // the loop checks the context
	}
}

func (p *Probe) produce(ctx context.Context, leader, partition int32) error {
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(p.pace.Timeout.Milliseconds())
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = partition, record.Single(time.Now().UnixMilli(), []byte("probe"))
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = p.topic, []kmsg.ProduceRequestTopicPartition{part}
	request.Topics = []kmsg.ProduceRequestTopic{topic}
	answer, err := request.RequestWith(ctx, p.brokers.at(leader))
	if err != nil {
		return err
	}
	for _, topic := range answer.Topics {
		for _, part := range topic.Partitions {
			return kerr.ErrorForCode(part.ErrorCode)
		}
	}
	return fmt.Errorf("the answer names no partition")
}

// leaderOf asks a broker for the leader of a partition.
func (p *Probe) leaderOf(ctx context.Context, broker, partition int32) (int32, error) {
	request := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &p.topic
	request.Topics = []kmsg.MetadataRequestTopic{topic}
	answer, err := request.RequestWith(ctx, p.brokers.at(broker))
	if err != nil {
		return -1, err
	}
	for _, topic := range answer.Topics {
		for _, part := range topic.Partitions {
			if part.Partition == partition {
				return part.Leader, kerr.ErrorForCode(part.ErrorCode)
			}
		}
	}
	return -1, fmt.Errorf("broker %d does not know partition %d", broker, partition)
}

// AwaitLedBy waits until a broker leads some of the probed partitions, and returns them.
func (p *Probe) AwaitLedBy(ctx context.Context, broker int32) ([]int32, error) {
	return awaitLedBy(ctx, kadm.NewClient(p.admin), p.topic, broker)
}

func awaitLedBy(ctx context.Context, admin *kadm.Client, topic string, broker int32) ([]int32, error) {
	for {
		metadata, err := admin.Metadata(ctx, topic)
		if err != nil {
			return nil, err
		}
		var led []int32
		for _, partition := range metadata.Topics[topic].Partitions.Sorted() {
			if partition.Leader == broker {
				led = append(led, partition.Partition)
			}
		}
		if len(led) > 0 {
			return led, nil
		}
		if fleet.Sleep(ctx, retryEvery) != nil {
			return nil, fmt.Errorf("broker %d leads no partition of %s: %w", broker, topic, ctx.Err())
		}
	}
}

// Strike applies a fault and returns the longest time without an acknowledgement of any of
// the partitions.
func (p *Probe) Strike(ctx context.Context, name string, partitions []int32, fault Fault) (Outcome, error) {
	return Strike(ctx, p.gaps, name, partitions, fault)
}

// Gap returns the times without an acknowledgement of a partition.
func (p *Probe) Gap(partition int) *Gap { return &p.gaps[partition] }

// Acknowledges reports whether each partition has acknowledged a record that was sent after a time.
func (p *Probe) Acknowledges(since time.Time) bool {
	for i := range p.gaps {
		if !p.gaps[i].Since(since) {
			return false
		}
	}
	return true
}
