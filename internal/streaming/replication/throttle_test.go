package replication

import (
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/quota"
)

// TestThrottle makes an out-of-sync replica copy its leader's log while one side is throttled. Only
// this replica waits.
func TestThrottle(t *testing.T) {
	longtest.Slow(t)
	moving, settled := cluster.TopicPartition{Topic: "t"}, cluster.TopicPartition{Topic: "t", Partition: 1}
	for _, test := range []struct {
		name             string
		leader, follower int64 // rates
	}{{"by the leader", 1, quota.Unlimited}, {"by the follower", quota.Unlimited, 1}} {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t, 2, func(config *Config) {
				config.FetchMaxBytes, config.FetchMaxWait = 2000, 20*time.Millisecond
				config.ThrottleSample = time.Hour // the rate counts all bytes of the test
			})
			c.topic.ThrottledLeaders, c.topic.ThrottledFollowers = quota.ParseReplicas("0:1"), quota.ParseReplicas("0:2")
			c.states[moving], c.replicas[moving] = &cluster.PartitionState{}, ids(1, 2)
			c.elect(settled, 1, ids(1, 2))
			c.elect(moving, 1, ids(1), 1)
			for range 20 {
				c.mustProduce(1, moving, strings.Repeat("x", 1000))
			}
			for _, b := range c.brokers {
				b.manager.SetThrottles(test.leader, test.follower)
			}
			c.tell(2, moving)
			c.eventually("the first records, which are not delayed", func() bool { return c.describe(2, moving).LogEnd > 0 })
			for range 50 {
				c.mustProduce(1, settled, "in sync")
			}
			if end := c.describe(2, moving).LogEnd; end == 20 {
				t.Fatal("the whole log was copied")
			}
			for _, b := range c.brokers {
				b.manager.SetThrottles(quota.Unlimited, quota.Unlimited)
			}
			c.eventually("the replica in sync", func() bool { return len(c.describe(1, moving).ISR) == 2 })
		})
	}
}

func TestAReplicaThatLeftTheISREarlyIsNotThrottled(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) {
		config.FetchMaxBytes, config.ThrottleSample, config.ReplicaLagTimeMax = 2000, time.Hour, time.Hour
	})
	c.topic.ThrottledLeaders, c.topic.ThrottledFollowers = quota.ParseReplicas("*"), quota.ParseReplicas("*")
	for _, b := range c.brokers {
		b.manager.SetThrottles(1, 1)
	}
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "in sync")
	c.elect(t0, 1, ids(1), 1) // and the follower's fetches are fenced
	for range 20 {
		c.mustProduce(1, t0, strings.Repeat("x", 1000))
	}
	c.tell(2, t0)
	c.eventually("the replica in sync", func() bool { return len(c.describe(1, t0).ISR) == 2 })
}
