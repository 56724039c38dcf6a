package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
)

// topicConfigs keeps the configuration of hosted topics up to date. A topic's configuration is read
// from the ensemble when the broker hosts its first partition, and again after each announced
// change. If a read fails, or a change is announced between the read and the hosting of the
// partition, the configuration is read again.
type topicConfigs struct {
	m         *Manager
	announced atomic.Uint64 // changes so far

	// mu is held while the logs get a configuration. The reads before that are numbered, so that a
	// late one does not replace a newer one (hosted.configRead).
	mu    sync.Mutex
	reads atomic.Uint64
}

// configRetry returns the pauses after failed reads of a topic's configuration.
func configRetry() background.Retry {
	return background.Retry{First: 100 * time.Millisecond, Last: time.Second}
}

// UpdateTopicConfig reads a topic's configuration again, after an announcement in
// /config/changes, and gives it to the topic's logs.
func (m *Manager) UpdateTopicConfig(topic string) {
	m.configs.announced.Add(1)
	m.configs.refresh(topic)
}

// UpdateTopicConfigs does the same for all topics. It is called after a change of the defaults.
func (m *Manager) UpdateTopicConfigs() {
	m.configs.announced.Add(1)
	all := m.partitions.all() // by topic
	for len(all) > 0 {
		topic, count := all[0].tp.Topic, 1
		for count < len(all) && all[count].tp.Topic == topic {
			count++
		}
		m.configs.update(topic, all[:count], configRetry())
		all = all[count:]
	}
}

func (c *topicConfigs) refresh(topic string) {
	c.update(topic, c.m.partitions.of(topic), configRetry())
}

// update reads a topic's configuration, and gives it to the partitions.
func (c *topicConfigs) update(topic string, hosts []*hosted, retry background.Retry) {
	if len(hosts) == 0 { // a LeaderAndIsr that is under way notices the announcement
		return
	}
	read := c.reads.Add(1)
	config, err := c.m.config.TopicConfig(topic)
	if err != nil {
		c.m.logger.Warn("cannot read a topic's configuration; trying again", "topic", topic, "err", err)
		c.m.wheel.later(retry.Next(), func() { c.update(topic, c.m.partitions.of(topic), retry) })
		return
	}
	effects := takeEffects()
	defer effects.run() // after the lock
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range hosts {
		if read < h.configRead {
			continue
		}
		h.configRead = read
		h.log.SetConfig(config)
		h.mu.Lock()
		h.minISR = int(config.MinInsyncReplicas)
		h.setDurableLocked(config.FlushMessages)
		h.syncSoonLocked()
		env := h.environment()
		effects.submit(h, h.replica.ReviewEligible(&env))
		if h.replica.Reconsider(&env) {
			h.highWatermarkMovedLocked(effects)
		}
		h.mu.Unlock()
	}
}
