package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	strainHold = 30 * time.Second
	busyLoops  = 30
	floodTopic = "flood"
)

// strains are kinds of load. The witnesses must not mistake them for failures.
var strains = []*fault{
	{
		name: "flood", title: "a producer writes at full speed", onlyTogether: true, hold: strainHold,
		brokers: map[string]string{"log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "0"},
		prepare: createFloodTopic, strike: strain(flood), repair: endStrain(0),
	},
	{
		name: "distance", title: "links with 50 ms of delay and 1 % loss", onlyTogether: true, needs: machines, hold: strainHold,
		strike: strain(func(ctx context.Context, s *stage) (func(), error) {
			return s.Network.Distance(ctx, s.Nodes(), 50*time.Millisecond, 0.01)
		}),
		repair: endStrain(0),
	},
	{
		name: "busy", title: "30 busy loops next to the servers", onlyTogether: true, hold: strainHold,
		strike: strain(spin), repair: endStrain(6),
	},
}

func strain(begin func(context.Context, *stage) (end func(), err error)) part {
	return func(ctx context.Context, s *stage) (err error) {
		if s.epochs, err = s.leaderEpochs(ctx); err != nil {
			return err
		}
		s.endStrain, err = begin(ctx, s)
		return err
	}
}

// endStrain fails if the leader epoch of a partition has risen by more than the limit.
func endStrain(limit int32) part {
	return func(ctx context.Context, s *stage) error {
		s.endStrain()
		s.endStrain = nil
		epochs, err := s.leaderEpochs(ctx)
		if err != nil {
			return err
		}
		var most int32
		for partition, epoch := range epochs {
			most = max(most, epoch-s.epochs[partition])
		}
		if most > limit {
			return fmt.Errorf("a partition has got %d new leader epochs, and %d are allowed", most, limit)
		}
		s.note("at most %d new leader epochs", most)
		return nil
	}
}

func (s *stage) leaderEpochs(ctx context.Context) (map[string]int32, error) {
	metadata, err := s.Load.Admin().Metadata(ctx)
	epochs := map[string]int32{}
	metadata.Topics.EachPartition(func(p kadm.PartitionDetail) { epochs[fmt.Sprint(p.Topic, "-", p.Partition)] = p.LeaderEpoch })
	return epochs, err
}

func createFloodTopic(ctx context.Context, s *stage) error {
	small := kadm.StringPtr("67108864")
	created, err := s.Load.Admin().CreateTopic(ctx, 6, 3, map[string]*string{
		"min.insync.replicas": kadm.StringPtr("2"), "segment.bytes": small, "retention.bytes": small, "file.delete.delay.ms": kadm.StringPtr("1000"),
	}, floodTopic)
	return errors.Join(err, created.Err)
}

func flood(ctx context.Context, s *stage) (end func(), err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.DefaultProduceTopic(floodTopic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	sent := make(chan int)
	go func() {
		value, records := make([]byte, 1024), 0
		for ; ctx.Err() == nil; records++ {
			client.Produce(ctx, kgo.SliceRecord(value), nil)
		}
		sent <- records
	}()
	return func() {
		cancel()
		s.note("%d MiB were sent", <-sent/1024)
		client.Close()
	}, nil
}

func spin(ctx context.Context, _ *stage) (end func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var loops []*exec.Cmd
	end = func() {
		cancel()
		for _, loop := range loops {
			_ = loop.Wait() // it was killed
		}
	}
	for range busyLoops {
		loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := loop.Start(); err != nil {
			end()
			return nil, err
		}
		loops = append(loops, loop)
	}
	return end, nil
}
