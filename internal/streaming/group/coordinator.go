package group

import (
	"log/slog"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
	"understudy/internal/streaming/statemachine/host"
)

// Topic is the internal topic that holds groups and offsets.
const Topic = cluster.OffsetsTopic

// Config configures a Coordinator. All settings must be set.
type Config struct {
	Log host.Log
	// Partitions returns the partition count of Topic: 0 if there is no topic, -1 while it is unknown.
	Partitions func() int32
	Settings   classic.Settings
	Consumer   consumer.Settings // its last three settings are those of Settings and MessageMaxBytes

	CommitAcks      int16         // offsets.commit.required.acks
	CommitTimeout   time.Duration // offsets.commit.timeout.ms
	Codec           record.Codec  // offsets.topic.compression.codec
	LoadBufferBytes int           // offsets.load.buffer.size
	ExpiryInterval  time.Duration // offsets.retention.check.interval.ms
	MessageMaxBytes int32         // bounds combined writes

	// Promotion returns the first leader epoch since the cluster was a standby, or 0. It may be nil.
	Promotion func() cluster.LeaderEpoch
	// SweepTime is that of host.Config.
	SweepTime func(time.Time) time.Time

	Logger *slog.Logger
	Runner background.Runner // nil: goroutines
	UUID   func() [16]byte   // the random part of member ids; nil: from the operating system
}

// Coordinator is the group coordinator of one broker. Its methods may be called from any
// goroutine; the callbacks they take run exactly once, on any goroutine, under no lock.
type Coordinator struct {
	*host.Host[*Group]
	settings classic.Settings
	consumer consumer.Settings
	newUUID  func() [16]byte // the random part of member ids
}

// New starts a coordinator without partitions.
func New(config Config) *Coordinator {
	config.complete()
	return &Coordinator{Host: host.New(config.host()), settings: config.Settings, consumer: config.Consumer, newUUID: config.UUID}
}

func (c *Config) complete() {
	c.Consumer.MaxOffsetMetadata, c.Consumer.OffsetsRetention = c.Settings.MaxOffsetMetadata, c.Settings.OffsetsRetention
	c.Consumer.WriteBytes = int(c.MessageMaxBytes) / 2
	if c.UUID == nil {
		c.UUID = randomUUID
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

func (c *Config) host() host.Config[*Group] {
	settings := &c.Settings
	return host.Config[*Group]{
		Name: "group coordinator", Topic: Topic, Log: c.Log, Partitions: c.Partitions,
		New:           func(id string, now time.Time) *Group { return &Group{classic.New(id, settings, now)} },
		NewImage:      func() host.Image[*Group] { return newImage(settings, &c.Consumer) },
		Sweep:         c.sweep,
		SweepInterval: c.ExpiryInterval, SweepTime: c.SweepTime,
		Acks: c.CommitAcks, WriteTimeout: c.CommitTimeout, Codec: c.Codec,
		LoadBufferBytes: c.LoadBufferBytes, MessageMaxBytes: c.MessageMaxBytes, Logger: c.Logger, Runner: c.Runner,
	}
}

func (c *Config) sweep(g *Group, now time.Time, out *statemachine.Effects) {
	before := len(out.Writes)
	g.Expire(now, out)
	if c.Promotion != nil && c.Promotion() > 0 && len(out.Writes) == before { // a commit would undo a deletion
		g.Offsets().DropEpochsBelow(c.Promotion(), out)
	}
}
