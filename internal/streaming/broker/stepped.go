package broker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/api"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/wire"
)

// SteppedConfig has the parts and settings of a stepped broker.
type SteppedConfig struct {
	*config.Broker
	Surroundings
	Replication   replication.Config // Self, Epoch, Metadata and Peers are filled in
	Archive       archive.Archive    // of tiered storage, if that is on
	Chunk         int                // of controller.Settings
	StopDrainMax  time.Duration      // the same
	ReadTime      time.Duration      // of each read with which a coordinator loads a partition
	NewProducerID func() int64
	OnBound       func() // called when a server would open its ports
	Logger        *slog.Logger
}

// Stepped is a broker without sockets and goroutines, for the simulator (sim/), which carries the
// requests and runs the loops. It has no logins, and must not get requests that create topics or
// partitions: their handlers use chance and the real time.
type Stepped struct {
	Metadata   *metadata.Cache
	Replicas   *replication.Stepped
	Groups     *group.Coordinator // this and Controller are nil before Start
	Controller *controller.Controller
	config     SteppedConfig
	broker     *Broker
	carrier    *wire.Carrier
}

// NewStepped returns a broker with open logs that has not done anything yet.
func NewStepped(cfg SteppedConfig) *Stepped {
	settings := Config{Broker: cfg.Broker, Archive: cfg.Archive, Logger: cfg.Logger, electionChunk: cfg.Chunk, stopDrainMax: cfg.StopDrainMax}
	b := newBroker(settings, func(*Broker) Surroundings { return cfg.Surroundings })
	b.logs = cfg.Replication.Logs
	cfg.Replication.Self, cfg.Replication.Epoch, cfg.Replication.Metadata, cfg.Replication.Peers = b.id, b.Epoch, b.metadata, cfg.Network
	s := &Stepped{broker: b, config: cfg, Metadata: b.metadata, Replicas: replication.NewStepped(cfg.Replication, cfg.NewRunner())}
	b.replicas = s.Replicas.Manager
	return s
}

// Start runs the start sequence of a server. Then the broker serves requests. A loop calls it.
func (s *Stepped) Start(ctx context.Context) error {
	err := s.broker.start(ctx, s)
	s.Groups, s.Controller = s.broker.groups, s.broker.controller
	return err
}

func (s *Stepped) openLogs(func(string) bool) error { return nil } // they are open

func (s *Stepped) bind() error {
	s.broker.advertised.begin(s.config.AdvertisedListeners)
	s.carrier = s.broker.server.Carrier(s.broker.runner.Do)
	s.config.OnBound()
	s.carrier.Waits = func(r *wire.Request) bool { return r.Key == kmsg.Produce.Int16() && s.Replicas.AppendsWait() }
	return nil
}

func (s *Stepped) startReplication() {
	b := s.broker
	b.newProducerID = func(done func(int64, error)) { done(s.config.NewProducerID(), nil) }
	b.topicLog = slowLog{internalTopicLog{b.replicas}, b.runner, s.config.ReadTime}
}

// slowLog lets time pass while a coordinator loads a partition.
type slowLog struct {
	host.Log
	runner   background.Runner
	readTime time.Duration
}

func (l slowLog) Read(tp cluster.TopicPartition, from cluster.Offset, maxBytes int, buffer []byte) ([]byte, cluster.Offset, cluster.Offset, error) {
	background.Sleep(context.Background(), l.runner, l.readTime)
	return l.Log.Read(tp, from, maxBytes, buffer)
}

// HandOver is the controlled shutdown of a server. A loop calls it.
func (s *Stepped) HandOver(ctx context.Context) { s.broker.handOver(ctx) }

// Epoch is Broker.Epoch.
func (s *Stepped) Epoch() cluster.BrokerEpoch { return s.broker.Epoch() }

// Sick and Verdict return what the broker's witness has last read.
func (s *Stepped) Sick() journal.Sickness   { return s.broker.witness.Sick() }
func (s *Stepped) Verdict() journal.Verdict { return s.broker.witness.Verdict() }

// Clocks is for commitlog.Config.
func (s *Stepped) Clocks(now time.Time) (earliest, latest time.Time) { return s.broker.clock.Span(now) }

// ConfirmSession returns nil if the ensemble still has the broker's registration. A loop calls it.
func (s *Stepped) ConfirmSession(ctx context.Context) error { return s.broker.session.Confirm(ctx) }

// TopicLog reads the configuration of a topic's logs from the ensemble. A loop calls it.
func (s *Stepped) TopicLog(topic string) (commitlog.LogConfig, error) {
	return s.broker.dynamic.TopicLog(topic)
}

// SyncEnsemble is for replication.Config. A loop calls it.
func (s *Stepped) SyncEnsemble() error { return s.broker.zk.Sync() }

// Authorizer has the rights that the broker applies.
func (s *Stepped) Authorizer() access.Authorizer { return s.broker.config.Authorizer }

// Quotas has the limits that the broker applies.
func (s *Stepped) Quotas() *api.Quotas { return s.broker.quotas }

// ReportLogDirFailure returns when the ensemble has stored the report. A loop calls it.
func (s *Stepped) ReportLogDirFailure(dir string) { s.broker.reportLogDirFailure(dir) }

// errConnectionClosed: the handler closed the connection and sent no response.
var errConnectionClosed = errors.New("the broker closed the connection")

// Serve passes a request to its handler, and the response to done, which is called once. Later
// connections have higher numbers. hangUp reports that the client has closed the connection.
func (s *Stepped) Serve(request kmsg.Request, clientID string, connection uint64, done func(kmsg.Response, error)) (hangUp func()) {
	hangUp, err := s.carrier.Carry(request, clientID, s.config.InterBrokerListener, connection, func(outcome wire.Outcome) {
		if outcome.Closed {
			done(nil, errConnectionClosed)
			return
		}
		done(outcome.Response, nil)
	})
	if err != nil {
		done(nil, err)
		return func() {}
	}
	return hangUp
}

// Holds is wire.Carrier.Holds.
func (s *Stepped) Holds(clientID string, connection uint64) bool {
	return s.carrier.Holds(clientID, connection)
}
