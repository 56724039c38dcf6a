package streaming

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	keys "understudy/internal/process/config"
	"understudy/internal/streaming/background"
	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	consumerprotocol "understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/tiering"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/txn"
)

const messageMaxBytes = 2000

// settings returns the product's defaults, except for those that a run cannot use. The copy shares its maps and slices
// with all runs, so replace them instead of changing them.
func (b *broker) settings() *keys.Broker {
	w := b.w
	s := *keys.DefaultBroker()

	s.ID = b.id
	s.Rack = b.rack
	s.NewClusterID = w.id
	s.AdvertisedListeners = []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: hostOf(b.id), Port: 9092}}

	// These would reach the real machine.
	s.Listeners = nil          // a start tries their ports
	s.LogDirs = nil            // a start looks for their devices
	s.AutoCreateTopics = false // its handler uses chance and the time

	// The seed has drawn these.
	s.Values = map[string]string{"min.insync.replicas": strconv.Itoa(w.config.minISR)}
	s.ZooKeeperSessionTimeout = w.config.sessionTimeout
	s.SilenceTimeout = w.config.silenceTimeout
	s.ACLs = w.config.reconfigures
	s.AllowWithoutACL = true
	if w.config.tier.Enabled {
		s.Tiering = w.config.tier.Config
	}
	if w.Seed%2 == 1 { // groups use the first one: here range, otherwise uniform
		s.ConsumerAssignors = consumerprotocol.Assignors()
	}

	// Times that pass within a run of some seconds.
	s.ZooKeeperConnectionTimeout = 5 * time.Second
	s.ControllerSocketTimeout = 400 * time.Millisecond
	s.RequestTimeout = 500 * time.Millisecond
	s.ElectionReplicaWait = replicaWait
	s.LeaderImbalanceCheckInterval = w.Between(time.Second, 3*time.Second)
	s.GroupMinSessionTimeout = 200 * time.Millisecond
	s.GroupInitialRebalanceDelay = 60 * time.Millisecond
	s.ConsumerSessionTimeout = memberSession
	s.ConsumerHeartbeatInterval = 100 * time.Millisecond
	s.OffsetsRetentionCheckInterval = w.Between(500*time.Millisecond, time.Second)
	s.OffsetsCommitTimeout = 500 * time.Millisecond

	// Limits that a few small clients reach.
	s.MessageMaxBytes = messageMaxBytes
	s.FetchMaxBytes = 5000
	s.MaxFetchSessions = 8
	s.OffsetsLoadBufferBytes = 500
	s.Transactions.LoadBufferBytes = 500
	return &s
}

// tierSettings returns the product's defaults for tiered storage, turned on.
func tierSettings(interval time.Duration, memory int64, metadataPartitions int) tiering.Config {
	s := keys.DefaultBroker().Tiering
	s.Enabled = true
	s.Interval = interval
	s.Memory = memory
	s.MetadataPartitions = metadataPartitions
	s.FetchWait = 200 * time.Millisecond
	s.DeleteDelay = 0 // a run checks that unneeded copies go
	return s
}

// steppedConfig has a broker's settings and its simulated surroundings.
func (b *broker) steppedConfig() streaming.SteppedConfig {
	w, loops, owners := b.w, b.loops, b.owners
	config := streaming.SteppedConfig{
		Broker: b.settings(),
		Surroundings: streaming.Surroundings{
			NewRunner: func() background.Runner { return countingRunner{background.NewStepped(b.clock, loops), owners} },
			Network:   peersOf{b}, Ping: peersOf{b}.ping, StoreTimeout: 400 * time.Millisecond,
			Reconnect: func(cluster.Endpoint) {}, // simulated connections time out by themselves
			UUID: func() (uuid [16]byte) {
				w.uuids++
				binary.BigEndian.PutUint64(uuid[:], w.uuids)
				return uuid
			},
			Surroundings: registration.Surroundings{
				Connect: b.connect, CloseSession: b.closeSession, Sessions: sessionFile{b},
				Abandon: func(cause error) { w.Fail("session-life", "broker %d gives up without a reason: %v", b.id, cause) },
			},
		},
		Replication: b.replicationConfig(), Chunk: w.config.chunk, ReadTime: 12 * time.Millisecond, Archive: archive.Plain(&w.bucket),
		NewProducerID: func() int64 {
			w.producerIDs++
			return w.producerIDs
		},
		OnBound: func() { b.bound = true },
		Logger:  b.logger(),
	}
	if w.config.scripted {
		useDefaults(&config, w.config.lagTime)
		config.Reconnect = b.reconnect
	}
	if w.config.ages {
		useLongTimes(&config)
	}
	if w.sites != nil {
		w.sites.equip(b, &config)
	}
	return config
}

func (b *broker) replicationConfig() replication.Config {
	settings := replication.Settings(keys.DefaultBroker().Replication)
	settings.ReplicaLagTimeMax, settings.FetchMaxWait, settings.SocketTimeout = b.w.config.lagTime, 100*time.Millisecond, 500*time.Millisecond
	settings.FetchMaxBytes, settings.FetchResponseMaxBytes = 700, 1500
	silence := min(b.w.config.lagTime/3, time.Second)
	return replication.Config{
		Logs:           b.logs,
		TopicConfig:    b.readTopicConfig,
		SyncEnsemble:   func() error { return b.serving.SyncEnsemble() },
		ConfirmSession: b.confirmSession,
		Settings:       settings,
		PauseLimit:     pauseLimit,
		Logger:         b.logger(),

		FollowerSilenceMax:  silence,
		ConfirmationWaitMax: silence,
		StallCheckEvery:     silence,
	}
}

// topicConfig has the settings that fit a run. They replace the defaults of a broker.
func (w *world) topicConfig(topic string) commitlog.LogConfig {
	config := commitlog.DefaultLogConfig()
	config.MinInsyncReplicas = int32(w.config.minISROf(topic))
	config.SegmentBytes = w.config.segmentBytes
	if topic == group.Topic && w.config.consumers > 0 { // their writes fill whole batches, which must fit
		config.SegmentBytes = max(config.SegmentBytes, messageMaxBytes)
	}
	config.IndexIntervalBytes = 200
	config.RetentionMs = -1
	if w.config.durable {
		config.FlushMessages = 1
	}
	if topic == cluster.RemoteMetadataTopic { // a batch has the events of many deletions
		config.SegmentBytes += 8 << 10
	}
	if tier := &w.config.tier; w.config.tiers(topic) {
		config.Tiered, config.LocalRetentionMs, config.LocalRetentionBytes = true, tier.localMs, tier.localBytes
		config.RetentionMs, config.RetentionBytes = tier.totalMs, tier.totalBytes
	}
	if w.config.compactsTopic(topic) {
		config.Delete, config.Compact = false, true
		config.Compaction.MinDirtyRatio, config.Compaction.DeleteRetentionMs = 0.2, 0
		if topic == transactional && w.config.keepsDeletions {
			config.Compaction.DeleteRetentionMs = time.Hour.Milliseconds()
		}
	}
	if s := w.sites; s != nil && topic == transactional && s.deleteRetention > 0 {
		config.Delete, config.Compact, config.SegmentMs = false, true, 300
		config.Compaction.MinDirtyRatio, config.Compaction.DeleteRetentionMs = 0.05, s.deleteRetention.Milliseconds()
	}
	if w.config.ages && topic == cluster.RemoteMetadataTopic { // it only grows, so the census measures it as one file
		config.SegmentBytes, config.SegmentMs = math.MaxInt32, math.MaxInt64
	} else if w.config.ages {
		config.RetentionMs = keptFor.Milliseconds()
		config.Compact = topic == group.Topic || topic == txn.Topic
		config.Delete = !config.Compact
	}
	return config
}

func (c *config) logPeriods() commitlog.Periods {
	periods := keys.DefaultBroker().LogPeriods
	if c.tier.Enabled {
		periods.InitialDelay = time.Second
		periods.RetentionCheck = time.Second
	}
	return periods
}

// syncAfter is mostly that of a slow disk, which loses more with its power. With flusherInterval, a scripted disk stays
// just within its second.
func (c *config) syncAfter() time.Duration {
	if c.scripted {
		return 700 * time.Millisecond
	}
	return time.Duration(c.flushBytes%3) * time.Minute
}

func (w *world) flusherInterval() time.Duration {
	if w.config.scripted || w.config.ages {
		return 250 * time.Millisecond
	}
	return w.Between(300*time.Millisecond, 1200*time.Millisecond)
}

// useDefaults gives a broker of Sequences the settings of a server.
func useDefaults(config *streaming.SteppedConfig, lagTime time.Duration) {
	usual := keys.DefaultBroker()
	config.ControllerSocketTimeout, config.RequestTimeout = usual.ControllerSocketTimeout, usual.RequestTimeout
	config.LeaderImbalanceCheckInterval, config.OffsetsRetentionCheckInterval = usual.LeaderImbalanceCheckInterval, usual.OffsetsRetentionCheckInterval
	config.FetchMaxBytes, config.MaxFetchSessions, config.ElectionReplicaWait = usual.FetchMaxBytes, usual.MaxFetchSessions, scriptedReplicaWait
	config.Replication.Settings, config.Replication.PauseLimit = replication.Settings(usual.Replication), background.PauseLimit
	config.Replication.ReplicaLagTimeMax, config.StopDrainMax = lagTime, scriptedDrain
	config.MessageMaxBytes = usual.MessageMaxBytes
}
