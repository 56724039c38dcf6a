package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

const lookEvery = 250 * time.Millisecond

// views asks each broker what it knows of the cluster.
type views struct {
	brokers map[*fleet.Node]*kgo.Broker
	moved   sync.Map // has the partitions that were seen with another leader than their first replica
}

type topicPartition struct {
	topic     string
	partition int
}

// watch looks at each broker's view until the context ends, because a leader may move and return.
func watch(ctx context.Context, brokers fleet.Nodes) (*views, error) {
	v := &views{brokers: map[*fleet.Node]*kgo.Broker{}}
	for _, node := range brokers {
		client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr))
		if err != nil {
			return nil, err
		}
		v.brokers[node] = client.SeedBrokers()[0]
	}
	for _, node := range brokers {
		go func() {
			for fleet.Sleep(ctx, lookEvery) == nil {
				_, _ = v.of(ctx, node) // it may be down
			}
		}()
	}
	return v, nil
}

func (v *views) of(ctx context.Context, node *fleet.Node) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second) // the last attempt's error is reported
	defer cancel()
	view, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, v.brokers[node])
	if err != nil {
		return nil, fmt.Errorf("no metadata from %s: %w", node.Name, err)
	}
	for _, topic := range view.Topics {
		for _, p := range topic.Partitions {
			if p.Leader >= 0 && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				v.moved.Store(topicPartition{*topic.Topic, int(p.Partition)}, true)
			}
		}
	}
	return view, nil
}

// unsettled returns nil if the running brokers know each other, and agree that they lead, and that
// their replicas are in sync.
func (v *views) unsettled(ctx context.Context, running fleet.Nodes) error {
	runs := func(ids ...int32) (count int) {
		for _, node := range running {
			if slices.Contains(ids, int32(node.ID)) {
				count++
			}
		}
		return count
	}
	for _, node := range running {
		view, err := v.of(ctx, node)
		if err != nil {
			return err
		}
		if len(view.Brokers) != len(running) || runs(view.ControllerID) == 0 {
			return fmt.Errorf("%s knows %d brokers, and the controller %d", node.Name, len(view.Brokers), view.ControllerID)
		}
		for _, topic := range view.Topics {
			for _, p := range topic.Partitions {
				if runs(p.Leader) == 0 || runs(p.ISR...) != runs(p.Replicas...) {
					return fmt.Errorf("%s-%d has leader %d, in sync %v of %v", *topic.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
				}
			}
		}
	}
	return nil
}
