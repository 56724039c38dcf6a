package replication

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	keys "understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// testCluster has managers that are connected over loopback, and a simple controller. The test
// elects leaders. The controller notifies the brokers, and commits ISR changes.
type testCluster struct {
	t       testing.TB
	brokers map[cluster.BrokerID]*testBroker
	logger  *slog.Logger
	config  func(*Config)
	topic   commitlog.LogConfig
	fs      vfs.FS // of brokers that start from now on; nil: the system's

	syncAfter time.Duration     // of the same brokers
	runner    background.Runner // of the next one; nil: a new one

	mu       sync.Mutex
	states   map[cluster.TopicPartition]*cluster.PartitionState
	replicas map[cluster.TopicPartition][]cluster.BrokerID
	refuse   error         // the error in AlterPartition responses; may be nil
	altered  chan struct{} // a token per committed ISR change
	// intercept is called first for AlterPartition, and reports whether it has ended the request; may be nil.
	intercept func(*wire.Request) bool
}

type testBroker struct {
	id       cluster.BrokerID
	dir      string
	second   string // another log directory, or ""
	epoch    cluster.BrokerEpoch
	logs     *commitlog.Manager
	metadata *metadata.Cache
	peers    *peers.Pool
	manager  *Manager
	server   *wire.Server
	handlers *wire.Server // without a listener
	address  *net.TCPAddr
	sessions *FetchSessions
	alive    bool

	connected    atomic.Int32 // full fetches, with which a follower begins a connection
	askedForZero atomic.Int32 // fetches that name partition 0
	dialHangs    atomic.Bool  // new connections of this broker get no answer
	dialFails    atomic.Bool  // they are refused
}

func (b *testBroker) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if b.dialHangs.Load() {
		<-ctx.Done()
	}
	if b.dialFails.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

var testTopicID = cluster.TopicID{1, 2, 3, 4, 15: 7}

func newTestCluster(t testing.TB, count int, config func(*Config)) *testCluster {
	t.Helper()
	c := &testCluster{
		t: t, brokers: map[cluster.BrokerID]*testBroker{}, config: config,
		states: map[cluster.TopicPartition]*cluster.PartitionState{}, replicas: map[cluster.TopicPartition][]cluster.BrokerID{},
		altered: make(chan struct{}, 1000), topic: commitlog.DefaultLogConfig(),
		logger: slog.New(slog.DiscardHandler),
	}
	if os.Getenv("UNDERSTUDY_TEST_LOG") != "" {
		c.logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	for id := cluster.BrokerID(1); id <= cluster.BrokerID(count); id++ {
		b := &testBroker{id: id, dir: t.TempDir(), epoch: cluster.BrokerEpoch(100 * id)}
		c.brokers[id] = b
		c.start(b)
	}
	c.publish()
	t.Cleanup(func() {
		for _, b := range c.brokers {
			c.kill(b.id)
		}
	})
	return c
}

func (c *testCluster) start(b *testBroker) {
	c.t.Helper()
	dirs := []string{b.dir}
	if b.second != "" {
		dirs = append(dirs, b.second)
	}
	logs, err := commitlog.Open(commitlog.Config{
		Dirs: dirs, FS: c.fs, ClusterID: "test", BrokerID: b.id, Periods: keys.DefaultBroker().LogPeriods, Logger: c.logger,
		SyncAfter:    c.syncAfter,
		OnDirFailure: func(dir string, _ error) { go b.manager.LogDirFailed(dir) },
	})
	must.NoError(c.t, err)
	b.logs, b.metadata, b.alive = logs, metadata.New(), true
	b.peers = peers.New(peers.Config{Self: b.id, Listener: "PLAINTEXT", Metadata: b.metadata, Dial: b.dial})
	config := Config{
		Self: b.id, Logs: logs, Metadata: b.metadata, Logger: c.logger.With("broker", b.id),
		Settings:    Settings(keys.DefaultBroker().Replication),
		Peers:       b.peers,
		Epoch:       func() cluster.BrokerEpoch { return b.epoch },
		TopicConfig: func(string) (commitlog.LogConfig, error) { return c.topic, nil },

		poisonBuffers: true,
	}
	if c.config != nil {
		c.config(&config)
	}
	b.manager = newManager(config, cmp.Or[background.Runner](c.runner, background.New()))
	c.runner = nil
	b.sessions = NewFetchSessions(100)
	b.handlers = RealHandlers(c.t.Context(), b.manager, config, b.sessions, testTopicID)
	b.server = wire.NewServer(wire.ServerOptions{})
	b.server.Handle(1, 12, 17, b.handleFetch)
	b.server.Handle(2, 5, 9, b.handle)
	b.server.Handle(18, 0, 3, b.handleAPIVersions)
	b.server.Handle(56, 0, 3, c.handleAlterPartition)
	address := "127.0.0.1:0"
	listener, err := net.Listen("tcp", address)
	must.NoError(c.t, err)
	b.address = listener.Addr().(*net.TCPAddr)
	b.server.Serve(listener, "PLAINTEXT")
	b.server.Enable()
}

// kill stops a broker without a clean shutdown of its logs.
func (c *testCluster) kill(id cluster.BrokerID) {
	b := c.brokers[id]
	if !b.alive {
		return
	}
	b.alive = false
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // killed: it answers nothing after that
	b.manager.Close()
	b.peers.Close()
	_ = b.server.Close(ctx)
	_ = b.logs.Close(false)
}

// failDisk makes a broker's log directory fail, by a flush of t-0, which must have a record.
func (c *testCluster) failDisk(id cluster.BrokerID) {
	c.t.Helper()
	b := c.brokers[id]
	path := filepath.Join(b.dir, "t-0") // one rename: the log may be writing files there
	must.NoError(c.t, os.Rename(path, path+".gone"))
	if err := b.logs.Get(t0).Flush(); err == nil {
		c.t.Fatal("a log without its directory was flushed")
	}
}

func (c *testCluster) restart(id cluster.BrokerID) {
	b := c.brokers[id]
	b.epoch++
	c.start(b)
	c.publish()
}

// publish sends all brokers the list of live ones. The first of them is the controller.
func (c *testCluster) publish() {
	request := kmsg.NewPtrUpdateMetadataRequest()
	request.SetVersion(8)
	request.ControllerID = -1
	for id := cluster.BrokerID(1); int(id) <= len(c.brokers); id++ {
		b := c.brokers[id]
		if !b.alive {
			continue
		}
		if request.ControllerID < 0 {
			request.ControllerID = int32(id)
		}
		live := kmsg.UpdateMetadataRequestLiveBroker{ID: int32(id)}
		endpoint := kmsg.UpdateMetadataRequestLiveBrokerEndpoint{Host: "127.0.0.1", Port: int32(b.address.Port), ListenerName: "PLAINTEXT"}
		live.Endpoints = append(live.Endpoints, endpoint)
		request.LiveBrokers = append(request.LiveBrokers, live)
	}
	for _, b := range c.brokers {
		if b.alive {
			b.metadata.ApplyUpdateMetadata(request)
		}
	}
}

// elect commits a leader and an ISR, and notifies these brokers; without any, all live ones.
func (c *testCluster) elect(tp cluster.TopicPartition, leader cluster.BrokerID, isr []cluster.BrokerID, tell ...cluster.BrokerID) {
	c.t.Helper()
	c.mu.Lock()
	state := c.states[tp]
	if state == nil {
		state = &cluster.PartitionState{LeaderEpoch: -1}
		c.states[tp] = state
		c.replicas[tp] = slices.Clone(isr)
	}
	state.Leader, state.ISR = leader, slices.Clone(isr)
	state.LeaderEpoch++
	state.PartitionEpoch++
	c.mu.Unlock()
	if len(tell) == 0 {
		tell = []cluster.BrokerID{leader} // first, as the controller does
		for id := range c.brokers {
			if id != leader {
				tell = append(tell, id)
			}
		}
	}
	for _, id := range tell {
		if c.brokers[id].alive {
			c.tell(id, tp)
		}
	}
}

// tell sends one broker LeaderAndIsr with the current state of partitions.
func (c *testCluster) tell(id cluster.BrokerID, tps ...cluster.TopicPartition) *kmsg.LeaderAndISRResponse {
	b := c.brokers[id]
	request := c.leaderAndISR(b.epoch, tps...)
	return b.manager.LeaderAndISR(request)
}

func (c *testCluster) leaderAndISR(epoch cluster.BrokerEpoch, tps ...cluster.TopicPartition) *kmsg.LeaderAndISRRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	request := &kmsg.LeaderAndISRRequest{Version: 7, ControllerEpoch: 1, BrokerEpoch: int64(epoch)}
	for _, tp := range tps {
		state := c.states[tp]
		partition := kmsg.NewLeaderAndISRRequestTopicPartition()
		partition.Partition = tp.Partition
		partition.Leader, partition.LeaderEpoch = int32(state.Leader), int32(state.LeaderEpoch)
		partition.ZKVersion = int32(state.PartitionEpoch)
		partition.ISR, partition.Replicas = cluster.Int32s(state.ISR), cluster.Int32s(c.replicas[tp])
		partition.IsNew = true
		topic := kmsg.LeaderAndISRRequestTopicState{Topic: tp.Topic, TopicID: testTopicID}
		topic.PartitionStates = append(topic.PartitionStates, partition)
		request.TopicStates = append(request.TopicStates, topic)
	}
	return request
}

func (c *testCluster) handleAlterPartition(request *wire.Request) {
	body := request.Body.(*kmsg.AlterPartitionRequest)
	response := kmsg.NewPtrAlterPartitionResponse()
	committed := 0
	c.mu.Lock()
	if c.intercept != nil && c.intercept(request) {
		c.mu.Unlock()
		return
	}
	for _, topic := range body.Topics {
		answer := kmsg.AlterPartitionResponseTopic{TopidID: topic.TopicID}
		for _, part := range topic.Partitions {
			entry := kmsg.AlterPartitionResponseTopicPartition{Partition: part.Partition}
			for tp, state := range c.states {
				if tp.Partition != part.Partition {
					continue
				}
				switch {
				case c.refuse != nil:
					entry.ErrorCode = refusal.Code(c.refuse)
				case cluster.LeaderEpoch(part.LeaderEpoch) != state.LeaderEpoch:
					entry.ErrorCode = kerr.FencedLeaderEpoch.Code
				case cluster.PartitionEpoch(part.PartitionEpoch) != state.PartitionEpoch:
					entry.ErrorCode = kerr.InvalidUpdateVersion.Code
				default:
					state.ISR = nil
					for _, member := range part.NewEpochISR {
						state.ISR = append(state.ISR, cluster.BrokerID(member.BrokerID))
					}
					state.PartitionEpoch++
					committed++
				}
				entry.LeaderID, entry.LeaderEpoch = int32(state.Leader), int32(state.LeaderEpoch)
				entry.ISR, entry.PartitionEpoch = cluster.Int32s(state.ISR), int32(state.PartitionEpoch)
			}
			answer.Partitions = append(answer.Partitions, entry)
		}
		response.Topics = append(response.Topics, answer)
	}
	c.mu.Unlock()
	request.Reply(response)
	for range committed {
		c.altered <- struct{}{}
	}
}

func (b *testBroker) handleAPIVersions(request *wire.Request) {
	response := kmsg.NewPtrApiVersionsResponse()
	for _, api := range b.server.APIs() {
		key := kmsg.ApiVersionsResponseApiKey{ApiKey: api.Key, MinVersion: api.Min, MaxVersion: api.Max}
		response.ApiKeys = append(response.ApiKeys, key)
	}
	request.Reply(response)
}

func (b *testBroker) handleFetch(request *wire.Request) {
	body := request.Body.(*kmsg.FetchRequest)
	if body.SessionEpoch == 0 {
		b.connected.Add(1)
	}
	for i := range body.Topics {
		if slices.ContainsFunc(body.Topics[i].Partitions, func(p kmsg.FetchRequestTopicPartition) bool { return p.Partition == 0 }) {
			b.askedForZero.Add(1)
		}
	}
	b.handle(request)
}

// handle passes a request to the broker's real handler.
func (b *testBroker) handle(request *wire.Request) {
	carrier := b.handlers.Carrier(func(task func()) { go task() })
	hangUp, err := carrier.Carry(request.Body, request.ClientID, request.Listener, request.Connection, func(outcome wire.Outcome) {
		if outcome.Closed {
			request.CloseConnection()
		} else {
			request.Reply(outcome.Response)
		}
	})
	if err != nil {
		panic(err)
	}
	request.OnClose(hangUp)
}

// RealHandlers is set by handlers_test.go: the tests inside this package cannot import broker/api.
var RealHandlers func(context.Context, *Manager, Config, *FetchSessions, cluster.TopicID) *wire.Server

var t0 = cluster.TopicPartition{Topic: "t", Partition: 0}

func batchOf(values ...string) []byte {
	builder := record.NewBuilder(record.DefaultOptions())
	for _, value := range values {
		builder.Append(time.Now().UnixMilli(), nil, []byte(value))
	}
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// produce appends one batch and returns the channel of its outcome.
func (c *testCluster) produce(id cluster.BrokerID, tp cluster.TopicPartition, acks int16, values ...string) <-chan AppendResult {
	done := make(chan AppendResult, 1)
	c.brokers[id].manager.Append(AppendRequest{
		Parts: []AppendPart{{TP: tp, Records: batchOf(values...)}}, Acks: acks, Timeout: 30 * time.Second, Origin: commitlog.Client,
	}, func(results []AppendResult) { done <- results[0] })
	return done
}

func (c *testCluster) await(done <-chan AppendResult) AppendResult {
	c.t.Helper()
	select {
	case result := <-done:
		return result
	case <-time.After(10 * time.Second):
		c.t.Fatal("the append was never answered")
		return AppendResult{}
	}
}

func (c *testCluster) mustProduce(id cluster.BrokerID, tp cluster.TopicPartition, values ...string) {
	c.t.Helper()
	if result := c.await(c.produce(id, tp, AcksAll, values...)); result.Err != nil {
		c.t.Fatalf("produce to broker %d: %v", id, result.Err)
	}
}

// eventually polls a condition that no event shows.
func (c *testCluster) eventually(what string, condition func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for !condition() {
		if time.Now().After(deadline) {
			for id, b := range c.brokers {
				if b.alive {
					for _, h := range b.manager.partitions.all() {
						c.t.Logf("broker %d: %+v", id, h.describe())
					}
				}
			}
			c.t.Fatalf("never: %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

func (c *testCluster) describe(id cluster.BrokerID, tp cluster.TopicPartition) PartitionDescription {
	description, _ := c.brokers[id].manager.Describe(tp)
	return description
}

// values reads a replica's whole log.
func (c *testCluster) values(id cluster.BrokerID, tp cluster.TopicPartition) []string {
	c.t.Helper()
	log := c.brokers[id].logs.Get(tp)
	var values []string
	for from := log.StartOffset(); from < log.EndOffset(); {
		slice, err := log.Read(from, 1<<20, log.EndOffset(), true)
		must.NoError(c.t, err)
		data, err := slice.ReadAll()
		must.NoError(c.t, err)
		from = slice.NextOffset()
		_ = slice.Close()
		values = append(values, valuesOf(c.t, data)...)
	}
	return values
}

func valuesOf(t testing.TB, data []byte) []string {
	t.Helper()
	var values []string
	for batch, err := range record.All(data) {
		must.NoError(t, err)
		for entry, err := range batch.Records(1 << 20) {
			must.NoError(t, err)
			values = append(values, string(entry.Value))
		}
	}
	return values
}

func stopReplica(epoch cluster.BrokerEpoch, tp cluster.TopicPartition, leaderEpoch int32, remove bool) *kmsg.StopReplicaRequest {
	request := &kmsg.StopReplicaRequest{Version: 4, ControllerEpoch: 1, BrokerEpoch: int64(epoch)}
	topic := kmsg.StopReplicaRequestTopic{Topic: tp.Topic}
	state := kmsg.StopReplicaRequestTopicPartitionState{Partition: tp.Partition, LeaderEpoch: leaderEpoch, Delete: remove}
	topic.PartitionStates = append(topic.PartitionStates, state)
	request.Topics = append(request.Topics, topic)
	return request
}

// listOffsets is Manager.ListOffsets, and waits for the results.
func listOffsets(m *Manager, replica cluster.BrokerID, isolation int8, parts []ListOffsetsPart) []ListOffsetsResult {
	answered := make(chan []ListOffsetsResult, 1)
	m.ListOffsets(replica, isolation, parts, func(results []ListOffsetsResult) { answered <- results })
	return <-answered
}
