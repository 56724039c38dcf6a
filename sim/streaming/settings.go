package streaming

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"understudy/internal/coordination/jute"
	keys "understudy/internal/process/config"
	"understudy/internal/streaming/background"
	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	consumerprotocol "understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/txn"
)

const messageMaxBytes = 2000

// steppedConfig has Kafka's settings, with times and sizes that fit a run of some seconds.
func (b *broker) steppedConfig() streaming.SteppedConfig {
	w, loops, owners := b.w, b.loops, b.owners
	config := streaming.SteppedConfig{
		Broker: &keys.Broker{
			ID: b.id, Rack: b.rack, NewClusterID: w.id, InterBrokerListener: "PLAINTEXT",
			Values:                  map[string]string{"min.insync.replicas": strconv.Itoa(w.config.minISR)},
			AdvertisedListeners:     []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: hostOf(b.id), Port: 9092}},
			ZooKeeperSessionTimeout: w.config.sessionTimeout, ZooKeeperConnectionTimeout: 5 * time.Second, ZooKeeperRequestMaxBytes: jute.DefaultMaxBuffer,
			AutoLeaderRebalance: true, LeaderImbalancePerBroker: 10, LeaderImbalanceCheckInterval: w.Between(time.Second, 3*time.Second),
			DeleteTopics: true, ControllerSocketTimeout: 400 * time.Millisecond, RequestTimeout: 500 * time.Millisecond,
			ACLs: w.config.reconfigures, AllowWithoutACL: true, QuotaSamples: keys.DefaultBroker().QuotaSamples, QuotaSample: keys.DefaultBroker().QuotaSample,
			SilenceTimeout: w.config.silenceTimeout, ElectionReplicaWait: replicaWait,
			FetchMaxBytes: 5000, MaxFetchSessions: 8, MessageMaxBytes: messageMaxBytes, Tiering: w.config.tier.Config,

			GroupMinSessionTimeout: 200 * time.Millisecond, GroupInitialRebalanceDelay: 60 * time.Millisecond, GroupMaxSize: keys.DefaultBroker().GroupMaxSize,
			GroupMaxSessionTimeout: keys.DefaultBroker().GroupMaxSessionTimeout, OffsetsCommitRequiredAcks: -1,
			OffsetsRetention: time.Hour, OffsetsRetentionCheckInterval: w.Between(500*time.Millisecond, time.Second),
			OffsetMetadataMaxBytes: 100, OffsetsCommitTimeout: 500 * time.Millisecond, OffsetsLoadBufferBytes: 500,
			ConsumerProtocol: true, ConsumerAssignors: consumerprotocol.Assignors(),
			ConsumerSessionTimeout: memberSession, ConsumerHeartbeatInterval: 100 * time.Millisecond, ConsumerMaxSize: 10,
			Transactions: keys.Transactions{MaxTimeout: time.Minute, Expiration: 7 * 24 * time.Hour, ExpirationInterval: time.Hour, LoadBufferBytes: 500},
		},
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
		useDefaults(&config)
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
func useDefaults(config *streaming.SteppedConfig) {
	usual := keys.DefaultBroker()
	config.ControllerSocketTimeout, config.RequestTimeout = usual.ControllerSocketTimeout, usual.RequestTimeout
	config.ControlledShutdownMaxRetries, config.ControlledShutdownRetryBackoff = usual.ControlledShutdownMaxRetries, usual.ControlledShutdownRetryBackoff
	config.LeaderImbalanceCheckInterval, config.OffsetsRetentionCheckInterval = usual.LeaderImbalanceCheckInterval, usual.OffsetsRetentionCheckInterval
	config.FetchMaxBytes, config.MaxFetchSessions, config.ElectionReplicaWait = usual.FetchMaxBytes, usual.MaxFetchSessions, scriptedReplicaWait
	config.Replication.Settings, config.Replication.PauseLimit = replication.Settings(usual.Replication), background.PauseLimit
	config.Replication.ReplicaLagTimeMax, config.StopDrainMax = scriptedLagTime, scriptedDrain
}
