package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/process/config"
)

// extremes returns the largest or the smallest value that each whole number of server.properties
// can have next to the others, except for the keys that contain one of the texts in without.
func extremes(largest bool, without ...string) map[string]string {
	values := map[string]string{"zookeeper.connect": "localhost"}
	entries := config.DescribeBroker(config.BrokerLayers{})
	for _, entry := range slices.Concat(entries, entries) { // twice, for keys that bound each other
		if entry.Type != config.Short && entry.Type != config.Int && entry.Type != config.Long ||
			slices.ContainsFunc(without, func(text string) bool { return strings.Contains(entry.Name, text) }) {
			continue
		}
		candidates := []int64{math.MinInt64, math.MinInt32, -131072, -2, -1, 0, 1, 4, 14, 1024}
		if largest {
			candidates = []int64{math.MaxInt64, math.MaxInt32, math.MaxInt16, 22, 17, 9, 4}
		}
		for _, candidate := range candidates {
			next := maps.Clone(values)
			next[entry.Name] = strconv.FormatInt(candidate, 10)
			if _, _, err := config.ParseBroker(next, false); err == nil {
				values = next
				break
			}
		}
	}
	delete(values, "zookeeper.connect")
	return values
}

// A cluster works with all keys at one end of their range. The exceptions ask for what cannot work, or
// for waits that the test would notice.
func TestClusterWithExtremeValues(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for name, values := range map[string]func() map[string]string{
		"largest": func() map[string]string {
			return extremes(true, "broker.id", "node.id", "num.partitions", "replication.factor", "min.insync", "min.isr",
				"group.min.session", "initial.rebalance.delay", "replica.fetch.min.bytes", "controlled.shutdown.retry", "election.replica.wait")
		},
		"smallest": func() map[string]string {
			return extremes(false, "broker.id", "node.id", "broker.max.id", "timeout.ms", "replica.lag.time", "replica.fetch.wait",
				"max.connection", "request.max.bytes", "message.max.bytes", "segment.bytes", "message.timestamp", "offset.metadata",
				"expiration.ms", "group.consumer.heartbeat")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := values()
			maps.Copy(settings, map[string]string{"transaction.state.log.replication.factor": "2", "transaction.state.log.num.partitions": "1"})
			c := newTestCluster(t, 2, settings)
			c.createTopic("t", 3, 2, nil)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			producer := c.client(kgo.TransactionalID("id"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			for round := range 3 {
				err := producer.BeginTransaction()
				for range 3 {
					err = errors.Join(err, producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: fmt.Append(nil, round)}).FirstErr())
				}
				must.NoError(t, errors.Join(err, producer.EndTransaction(ctx, kgo.TryCommit)))
			}
			reader := c.client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit())
			must.NoError(t, reader.CommitRecords(ctx, consume(t, reader, 9)...))
			reader.Close()
			c.shutdown(1)
			c.start(1)
			admin := kadm.NewClient(c.client())
			offsets, err := admin.FetchOffsets(ctx, "g")
			for kerr.IsRetriable(err) { // until the coordinator has loaded the group, or ctx ends
				offsets, err = admin.FetchOffsets(ctx, "g")
			}
			if err != nil || offsets.Error() != nil || len(offsets["t"]) != 3 {
				t.Errorf("offsets after a restart: %v, %v", offsets, err)
			}
			consume(t, c.client(kgo.ConsumeTopics("t")), 9)
		})
	}
}

func TestImpossibleValuesGiveErrors(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"num.partitions": "2147483647", "default.replication.factor": "32767", "message.max.bytes": "0",
	})
	admin := kadm.NewClient(c.client())
	if _, err := admin.CreateTopic(t.Context(), -1, 1, nil, "t"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("num.partitions: %v", err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, -1, nil, "t"); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("default.replication.factor: %v", err)
	}
	c.createTopic("t", 1, 1, nil)
	if err := c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("message.max.bytes: %v", err)
	}
	c.extra = map[string]string{"broker.id": "-1", "reserved.broker.max.id": "2147483647"}
	if err := c.tryStart(2); err == nil || !strings.Contains(err.Error(), "reserved.broker.max.id") {
		t.Errorf("reserved.broker.max.id: %v", err)
	}
}
