package replication

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/partition"
)

// TestDefaultsOfManyTopics: a change of the defaults must not copy all hosted partitions for each topic.
func TestDefaultsOfManyTopics(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	m := c.brokers[1].manager
	log := m.partitions.get(t0).log
	allocated := func(topics int) uint64 {
		for i := range topics { // they share one log, to save the test's time
			tp := cluster.TopicPartition{Topic: fmt.Sprintf("topic-%d", i)}
			h := &hosted{m: m, tp: tp, log: log}
			h.replica = partition.New(&m.settings, 0, 0, h.broken)
			m.partitions.add(h)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m.UpdateTopicConfigs()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := allocated(200), allocated(4000); many > 40*few+1<<20 {
		t.Errorf("%d bytes for 200 topics, %d for 4000", few, many)
	}
}

// TestEnsembleThatDoesNotAnswer: while the configuration of a new partition's topic cannot be read, the
// broker carries out other requests of controllers. The deletion of the topic is one.
func TestEnsembleThatDoesNotAnswer(t *testing.T) {
	asked, answers := make(chan struct{}), make(chan commitlog.LogConfig)
	c := newTestCluster(t, 1, func(config *Config) {
		config.TopicConfig = func(string) (commitlog.LogConfig, error) {
			asked <- struct{}{}
			return <-answers, nil
		}
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.elect(t0, 1, ids(1))
	}()
	<-asked
	b := c.brokers[1]
	if err := b.manager.CheckControl(b.epoch, 1); err != nil {
		t.Error(err)
	}
	if response := b.manager.StopReplica(stopReplica(b.epoch, t0, 0, true)); response.ErrorCode != 0 {
		t.Errorf("error %d", response.ErrorCode)
	}
	answers <- c.topic
	<-done
}

// TestLateConfiguration: the first of two reads of a configuration ends last.
func TestLateConfiguration(t *testing.T) {
	answers := make(chan chan commitlog.LogConfig)
	var slow atomic.Bool
	var c *testCluster
	c = newTestCluster(t, 1, func(config *Config) {
		config.TopicConfig = func(string) (commitlog.LogConfig, error) {
			if !slow.Load() {
				return c.topic, nil
			}
			answer := make(chan commitlog.LogConfig)
			answers <- answer
			return <-answer, nil
		}
	})
	c.elect(t0, 1, ids(1))
	slow.Store(true)
	m := c.brokers[1].manager
	update := func() (answer chan commitlog.LogConfig, done chan struct{}) {
		done = make(chan struct{})
		go func() {
			defer close(done)
			m.UpdateTopicConfig("t")
		}()
		return <-answers, done
	}
	first, firstDone := update()
	second, secondDone := update()
	older, newer := c.topic, c.topic
	older.MinInsyncReplicas, newer.MinInsyncReplicas = 2, 3
	second <- newer
	<-secondDone
	first <- older
	<-firstDone
	if h := m.partitions.get(t0); h.minISR != 3 {
		t.Errorf("min.insync.replicas is %d, not the newer 3", h.minISR)
	}
}
