package controller

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// Settings are the controller's settings from the broker's configuration.
type Settings struct {
	AutoLeaderRebalance     bool          // auto.leader.rebalance.enable
	LeaderImbalancePercent  int           // leader.imbalance.per.broker.percentage
	LeaderImbalanceInterval time.Duration // leader.imbalance.check.interval.seconds
	UncleanLeaderElection   bool          // unclean.leader.election.enable of this broker
	DeleteTopics            bool          // delete.topic.enable
	// MinISR returns min.insync.replicas of a topic without that setting. nil means 1.
	MinISR func() int
	// ReplicaWait is how long a partition waits for missing replicas after its whole ISR has restarted;
	// 0 means 10 s. See package inquiry.
	ReplicaWait time.Duration
	// WaitForAll removes that limit while a missing replica may have records that the others have lost.
	WaitForAll bool
	// Chunk is how many conditional writes, or reads of a takeover, are in flight together; 0 means 1000. The brokers learn the
	// result after each chunk. So after the loss of a broker with ten thousand partitions, the first
	// clients wait for one chunk and not for all writes.
	Chunk          int
	StopDrainMax   time.Duration // how long a controlled shutdown waits for followers; 0 means 20 s
	SocketTimeout  time.Duration // controller.socket.timeout.ms, for each attempt to connect
	RequestTimeout time.Duration // request.timeout.ms, for each request to a broker
	SessionTimeout time.Duration // zookeeper.session.timeout.ms: how long an unclean election waits for a failed broker
}

// Config of a Controller.
type Config struct {
	Self     cluster.BrokerID
	Registry *registry.Registry
	// Register registers the broker under /brokers/ids again after a new session, before the
	// controller takes part in an election. The controller's goroutine calls it.
	Register func(ctx context.Context) error
	// Listener is the name of the listener on which the controller reaches brokers
	// (control.plane.listener.name or the inter-broker listener).
	Listener string
	Peers    peers.Network
	// Runner runs the controller's loops, and Stop stops it; nil: goroutines.
	Runner   background.Runner
	Settings Settings
	Logger   *slog.Logger
	// TopicID returns the id that the brokers know for a topic whose znode has none, or the zero id. nil:
	// they know none.
	TopicID func(topic string) cluster.TopicID
	// Hint, if not nil, is called when this broker becomes the controller.
	Hint func() Hint
	// OnChange, if not nil, is called when this broker becomes the controller or resigns.
	OnChange func(active bool, epoch cluster.ControllerEpoch)
}

// SessionChange is a change of the broker's ZooKeeper session.
type SessionChange int

const (
	// SessionExpired: the session has ended, and with it /controller.
	SessionExpired SessionChange = iota + 1
	// SessionRenewed: the registry uses a new session.
	SessionRenewed
)

// New returns a controller. It takes part in no election before Start.
func New(config Config) *Controller { return newController(config) }

// Start takes part in elections. The broker must be registered already.
func (c *Controller) Start() { c.start() }

// Stop resigns. It returns when all goroutines have ended, or when ctx ends. It does not delete
// /controller: that ends with the session, which the broker closes last.
func (c *Controller) Stop(ctx context.Context) error { return c.stop(ctx) }

// Active reports whether this broker is the controller.
func (c *Controller) Active() bool { return c.active.Load() }

// Epoch returns the epoch of this broker's last election, 0 if there was none.
func (c *Controller) Epoch() cluster.ControllerEpoch { return c.won.Load().Epoch }

// Registry returns the registry for work that this broker does as the controller. Its writes fail once the term is over
// that is the last one now.
func (c *Controller) Registry() *registry.Registry { return c.config.Registry.Fenced(*c.won.Load()) }

// OnZkEvent handles a watch event of the broker's ZooKeeper client. It does not block.
func (c *Controller) OnZkEvent(event zkclient.Event) { c.onZkEvent(event) }

// OnSession handles a change of the broker's session. It does not block.
func (c *Controller) OnSession(change SessionChange) { c.onSession(change) }

// The following methods process a request to the controller. done is called once, from any
// goroutine. If this broker is not the controller, or resigns before it can answer, the response is
// NOT_CONTROLLER.

// AlterPartition changes ISRs for the leaders of partitions.
func (c *Controller) AlterPartition(req *kmsg.AlterPartitionRequest, done func(*kmsg.AlterPartitionResponse)) {
	c.submit(alterPartition{req}, func(r kmsg.Response) { done(r.(*kmsg.AlterPartitionResponse)) }, notControllerFor(req))
}

// ControlledShutdown moves leaders away from a broker that is about to stop.
func (c *Controller) ControlledShutdown(req *kmsg.ControlledShutdownRequest, done func(*kmsg.ControlledShutdownResponse)) {
	c.submit(controlledShutdown{req}, func(r kmsg.Response) { done(r.(*kmsg.ControlledShutdownResponse)) }, notControllerFor(req))
}

// AllocateProducerIDs assigns a block of producer ids.
func (c *Controller) AllocateProducerIDs(req *kmsg.AllocateProducerIDsRequest, done func(*kmsg.AllocateProducerIDsResponse)) {
	c.submit(allocateProducerIDs{req}, func(r kmsg.Response) { done(r.(*kmsg.AllocateProducerIDsResponse)) }, notControllerFor(req))
}

// ElectLeaders elects preferred leaders, or unclean ones for partitions without a leader.
func (c *Controller) ElectLeaders(req *kmsg.ElectLeadersRequest, done func(*kmsg.ElectLeadersResponse)) {
	c.submit(electLeaders{req}, func(r kmsg.Response) { done(r.(*kmsg.ElectLeadersResponse)) }, notControllerFor(req))
}

// ListPartitionReassignments lists the partitions that are being reassigned.
func (c *Controller) ListPartitionReassignments(req *kmsg.ListPartitionReassignmentsRequest, done func(*kmsg.ListPartitionReassignmentsResponse)) {
	c.submit(listReassignments{req}, func(r kmsg.Response) { done(r.(*kmsg.ListPartitionReassignmentsResponse)) }, notControllerFor(req))
}
