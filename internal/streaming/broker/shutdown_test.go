package broker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
)

// shutdownTogether stops all brokers at the same time, as the shutdown of a machine does. Each must
// stop before its time limit. A broker that waits for a retry reaches the limit.
func (c *testCluster) shutdownTogether() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 25*time.Second)
	defer cancel()
	results := make(chan error, len(c.brokers))
	for id, b := range c.brokers {
		delete(c.brokers, id)
		go func() {
			if err := b.Shutdown(ctx); err != nil {
				results <- fmt.Errorf("broker %d: %w", id, err)
				return
			}
			results <- nil
		}()
	}
	for range cap(results) {
		if err := <-results; err != nil {
			c.t.Error(err)
		}
	}
	if ctx.Err() != nil {
		c.t.Error("the shutdown took all the time it had")
	}
}

// neverAgain sets a pause between two requests for a controlled shutdown that is longer than every
// bound.
var neverAgain = map[string]string{"controlled.shutdown.retry.backoff.ms": "600000"}

func TestBrokersStoppedTogetherDoNotWaitForEachOther(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, neverAgain)
	for _, factor := range []int16{2, 3} {
		c.createTopic(fmt.Sprintf("together-%d", factor), 12, factor, nil)
	}
	c.shutdownTogether()
}

func TestBrokersStopThoughTheEnsembleIsGone(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	ensemble := membertest.Start(t, member.Config{Logger: testLogger(t)})
	c := &testCluster{t: t, dir: t.TempDir(), servers: ensemble.Addr(), brokers: map[int]*Broker{}, extra: neverAgain}
	for id := 1; id <= 3; id++ {
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("orphans", 12, 3, nil)
	must.NoError(t, ensemble.Stop(t.Context()))
	c.shutdownTogether()
}

func TestOnlyMemberWaitsForAFollowerBeforeItStops(t *testing.T) {
	for name, test := range map[string]struct {
		isr, offline []int32 // a second later
		want         time.Duration
	}{
		"it joins":      {[]int32{1, 2}, nil, time.Second},
		"it stops, too": {[]int32{1}, []int32{2}, time.Second},
		"it lags":       {[]int32{1}, nil, successorWaitMax},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := New(Config{Broker: &config.Broker{ID: 1, ControlledShutdownRetryBackoff: time.Minute}})
				announce := func(isr, offline []int32) {
					b.metadata.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{
						Version: 8, LiveBrokers: []kmsg.UpdateMetadataRequestLiveBroker{{ID: 1}, {ID: 2}},
						TopicStates: []kmsg.UpdateMetadataRequestTopicState{{Topic: "t", PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{
							{Leader: 1, ISR: isr, Replicas: []int32{1, 2}, OfflineReplicas: offline},
						}}},
					})
				}
				announce([]int32{1}, nil)
				began := time.Now()
				time.AfterFunc(time.Second, func() { announce(test.isr, test.offline) })
				if b.awaitSuccessors(t.Context()); time.Since(began) != test.want {
					t.Errorf("waited for %v, want %v", time.Since(began), test.want)
				}
			})
		})
	}
}

func TestIrreplaceable(t *testing.T) {
	t.Parallel()
	tp := cluster.TopicPartition{Topic: "t"}
	for _, test := range []struct {
		name     string
		alive    []int32
		replicas []int32
		offline  []int32
		want     bool
	}{
		{"another replica is there", []int32{1, 2}, []int32{1, 2}, nil, false},
		{"the other replica is leaving", []int32{1, 2}, []int32{1, 2}, []int32{2}, true},
		{"the other replica's broker is gone", []int32{1, 3}, []int32{1, 2}, nil, true},
		{"one of the others stays", []int32{1, 2, 3}, []int32{1, 2, 3}, []int32{2}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := New(Config{Broker: &config.Broker{ID: 1}})
			update := kmsg.NewPtrUpdateMetadataRequest()
			update.SetVersion(8)
			for _, id := range test.alive {
				update.LiveBrokers = append(update.LiveBrokers, kmsg.UpdateMetadataRequestLiveBroker{ID: id})
			}
			update.TopicStates = []kmsg.UpdateMetadataRequestTopicState{{Topic: tp.Topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{
				Leader: 1, ISR: []int32{1}, Replicas: test.replicas, OfflineReplicas: test.offline,
			}}}}
			b.metadata.ApplyUpdateMetadata(update)
			if got := b.noOtherLeader(b.metadata.Image(), []cluster.TopicPartition{tp}); got != test.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestReplacedBrokerStopsWithoutTheController(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	c.createTopic("unreplicated", 3, 1, nil)
	victim, _ := c.pick(false)
	if victim.replaced(t.Context()) {
		t.Error("a leader counts as replaced")
	}
	c.cutOff(victim)
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
	defer cancel()
	victim.controlledShutdown(ctx)
	must.NoError(t, ctx.Err())
	c.awaitReplaced(victim)
}
