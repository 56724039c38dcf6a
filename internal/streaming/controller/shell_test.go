package controller

import (
	"context"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// awaitLimit is how long a test waits for something before it fails.
const awaitLimit = 30 * time.Second

// stage is an ensemble with scripted brokers, each with a controller.
type stage struct {
	t        testing.TB
	servers  string
	received chan received
	brokers  map[cluster.BrokerID]*scriptedBroker
	told     bool // the ensemble tells whether a process runs
	links    links
}

type received struct {
	by      cluster.BrokerID
	request kmsg.Request
}

// newStage uses the ensemble in UNDERSTUDY_TEST_ZOOKEEPER, for example Apache's. Without that it
// starts one in this process.
func newStage(t testing.TB, brokers int) *stage { return newStageThatIsTold(t, brokers, false) }

func newStageThatIsTold(t testing.TB, brokers int, told bool) *stage {
	s := &stage{t: t, told: told, received: make(chan received, 10_000), brokers: map[cluster.BrokerID]*scriptedBroker{}}
	if servers := os.Getenv("UNDERSTUDY_TEST_ZOOKEEPER"); servers != "" {
		s.servers = servers + "/" + t.Name() + strconv.FormatInt(time.Now().UnixNano(), 36)
	} else {
		s.servers = membertest.Start(t, member.Config{}).Addr()
	}
	for id := cluster.BrokerID(1); id <= cluster.BrokerID(brokers); id++ {
		s.start(id)
	}
	return s
}

// scriptedBroker accepts every control request, and reports it to the stage.
type scriptedBroker struct {
	s          *stage
	id         cluster.BrokerID
	listener   net.Listener
	server     *wire.Server
	client     *zkclient.Client
	registry   *registry.Registry
	controller *Controller
	follower   atomic.Pointer[Controller] // gets the watch events
	epoch      cluster.BrokerEpoch
	heard      *metadata.Cache
	once       sync.Once
	busy       sync.Mutex  // a test locks it to keep the broker from answering
	frozen     atomic.Bool // busy also holds up pings
	answered   sync.Map    // the topics of the LeaderAndIsr requests that it has answered
}

func testLogger(t testing.TB) *slog.Logger {
	var level slog.Level
	if text := os.Getenv("UNDERSTUDY_TEST_LOG"); text == "" || level.UnmarshalText([]byte(text)) != nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})).With("test", t.Name())
}

func (s *stage) start(id cluster.BrokerID) *scriptedBroker {
	s.t.Helper()
	b := &scriptedBroker{s: s, id: id, heard: metadata.New()}
	listener, err := net.Listen("tcp", porttest.Address(s.t))
	if err != nil {
		s.t.Fatal(err)
	}
	b.serve(listener)
	config := zkclient.Config{Servers: s.servers, SessionTimeout: 40 * time.Second, FastExpiry: s.told, OnEvent: func(event zkclient.Event) {
		if controller := b.follower.Load(); controller != nil {
			controller.OnZkEvent(event)
		}
	}}
	if err := registry.EnsureChroot(s.t.Context(), config); err != nil {
		s.t.Fatal(err)
	}
	if b.client, err = zkclient.Connect(s.t.Context(), config); err != nil {
		s.t.Fatal(err)
	}
	b.registry = registry.New(b.client, nil)
	if err := b.registry.EnsurePaths(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	address := listener.Addr().(*net.TCPAddr)
	b.epoch, err = b.registry.RegisterBroker(s.t.Context(), registry.Registration{Broker: cluster.Broker{
		ID: id, Ours: true, Endpoints: []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: int32(address.Port)}},
	}})
	if err != nil {
		s.t.Fatal(err)
	}
	b.controller = New(Config{
		Self: id, Registry: b.registry, Listener: "PLAINTEXT", Logger: testLogger(s.t).With("broker", id),
		Hint:  func() Hint { return b.heard.Image() },
		Peers: peers.New(peers.Config{Self: id, Dial: s.links.from(id)}), Settings: Settings{LeaderImbalancePercent: 10, DeleteTopics: true},
	})
	b.follower.Store(b.controller)
	b.controller.Start()
	s.brokers[id] = b
	s.t.Cleanup(b.stop)
	return b
}

func (b *scriptedBroker) serve(listener net.Listener) {
	b.listener = listener
	b.server = wire.NewServer(wire.ServerOptions{})
	for key, version := range map[int16]int16{4: leaderAndISRVersion, 5: stopReplicaVersion, 6: updateMetadataVersion} {
		b.server.Handle(key, 0, version, func(request *wire.Request) {
			if body, ok := request.Body.(*kmsg.UpdateMetadataRequest); ok {
				b.heard.ApplyUpdateMetadata(body)
			}
			b.s.received <- received{b.id, request.Body}
			b.busy.Lock()
			defer b.busy.Unlock()
			response := request.Body.ResponseKind()
			if body, ok := request.Body.(*kmsg.LeaderAndISRRequest); ok {
				for _, states := range body.TopicStates {
					b.answered.Store(states.Topic, true)
				}
				response = acceptRoles(body)
			}
			request.Reply(response)
		})
	}
	b.server.Handle(kmsg.ApiVersions.Int16(), 0, 3, func(request *wire.Request) {
		b.s.received <- received{b.id, request.Body}
		if b.frozen.Load() {
			b.busy.Lock()
			defer b.busy.Unlock()
		}
		request.Reply(request.Body.ResponseKind())
	})
	b.server.Serve(listener, "PLAINTEXT")
	b.server.Enable()
}

// stop stops everything in order, and ends the session.
func (b *scriptedBroker) stop() {
	b.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = b.controller.Stop(ctx)
		_ = b.server.Close(ctx)
		_ = b.client.Close()
	})
}

// silence looks like kill -9 to the other brokers. The port and the connections are closed, but the
// session lasts for the rest of its 40 seconds.
func (b *scriptedBroker) silence() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // do not wait for requests in progress
	_ = b.server.Close(ctx)
	if b.s.told {
		b.client.Abandon()
	}
}

func (s *stage) await(what string, matches func(received) bool) received {
	s.t.Helper()
	limit := time.After(awaitLimit)
	for {
		select {
		case got := <-s.received:
			if matches(got) {
				return got
			}
		case <-limit:
			s.t.Fatalf("waited in vain for %s", what)
		}
	}
}

// awaitLeader waits until the broker by learns that leader leads the partition.
func (s *stage) awaitLeader(by, leader cluster.BrokerID, topic string, isr ...int32) *kmsg.LeaderAndISRRequestTopicPartition {
	s.t.Helper()
	var found *kmsg.LeaderAndISRRequestTopicPartition
	s.await("LeaderAndIsr to "+strconv.Itoa(int(by)), func(got received) bool {
		request, ok := got.request.(*kmsg.LeaderAndISRRequest)
		if !ok || got.by != by {
			return false
		}
		for _, states := range request.TopicStates {
			for i, state := range states.PartitionStates {
				if states.Topic == topic && state.Leader == int32(leader) && (isr == nil || slices.Equal(state.ISR, isr)) {
					found = &states.PartitionStates[i]
				}
			}
		}
		return found != nil
	})
	return found
}

// awaitWatched waits until each other broker has connected to a controller. If the ensemble does not tell
// whether a process runs, refusals count only after that.
func (s *stage) awaitWatched(controller *scriptedBroker) {
	s.t.Helper()
	connected := func(from cluster.BrokerID) bool {
		s.links.Lock()
		defer s.links.Unlock()
		return len(s.links.open[link{from, controller.listener.Addr().String()}]) > 0
	}
	deadline := time.Now().Add(awaitLimit)
	for id := range s.brokers {
		for ; id != controller.id && !connected(id); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				s.t.Fatalf("broker %d does not connect to the controller", id)
			}
		}
	}
}

// awaitController waits until a broker other than not is the controller.
func (s *stage) awaitController(not cluster.BrokerID) *scriptedBroker {
	s.t.Helper()
	for deadline := time.Now().Add(awaitLimit); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		for id, b := range s.brokers {
			if id != not && b.controller.Active() {
				return b
			}
		}
	}
	s.t.Fatal("no controller")
	return nil
}

func (s *stage) createTopic(name string, partitions ...[]cluster.BrokerID) {
	s.t.Helper()
	topic := registry.NewTopic{Name: name, Assignment: registry.TopicAssignment{ID: registry.NewTopicID(), Partitions: map[int32]registry.Assignment{}}}
	for i, replicas := range partitions {
		topic.Assignment.Partitions[int32(i)] = registry.Assignment{Replicas: replicas}
	}
	if errs := s.brokers[1].registry.CreateTopics(s.t.Context(), []registry.NewTopic{topic}); errs[0] != nil {
		s.t.Fatal(errs[0])
	}
}

func TestShellElectsCreatesAndReplaces(t *testing.T) {
	s := newStage(t, 3)
	controller := s.awaitController(0)
	if controller.controller.Epoch() != 1 {
		t.Errorf("epoch %d", controller.controller.Epoch())
	}
	s.createTopic("t", ids(3, 2, 1))
	s.awaitLeader(3, 3, "t", 3, 2, 1)

	// The session of the controller's broker ends, and with it its registration. Another broker
	// takes over.
	controller.stop()
	next := s.awaitController(controller.id)
	if next.controller.Epoch() != 2 {
		t.Errorf("epoch %d", next.controller.Epoch())
	}
	told := map[cluster.BrokerID]bool{}
	s.await("UpdateMetadata of the new controller", func(got received) bool {
		request, ok := got.request.(*kmsg.UpdateMetadataRequest)
		if ok && request.ControllerID == int32(next.id) && len(request.LiveBrokers) == 2 && len(request.TopicStates) == 1 {
			told[got.by] = true
		}
		return len(told) == 2
	})
}

func TestShellActsOnRefusedConnections(t *testing.T) {
	s := newStage(t, 3)
	controller := s.awaitController(0)
	victim := s.brokers[1+controller.id%3]
	heir := s.brokers[1+victim.id%3]
	s.createTopic("t", ids(victim.id, heir.id))
	s.awaitLeader(heir.id, victim.id, "t")
	// Refusals count once the controller has reached the victim, and the election shrinks the ISR once the heir has
	// answered. A later request to each shows both.
	for _, b := range []*scriptedBroker{victim, heir} {
		topic := "only-on-" + strconv.Itoa(int(b.id))
		s.createTopic(topic, ids(b.id))
		s.awaitLeader(b.id, b.id, topic)
	}
	address := victim.listener.Addr().String()

	victim.silence()
	state := s.awaitLeader(heir.id, heir.id, "t", int32(heir.id))
	if state.LeaderEpoch != 1 {
		t.Errorf("leader epoch %d", state.LeaderEpoch)
	}
	if _, err := victim.registry.Brokers(t.Context(), false); err != nil {
		t.Fatal("the victim's session was to live on: ", err)
	}

	// The same incarnation answers again. It learns its partitions, and may rejoin the ISR.
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	victim.serve(listener)
	state = s.awaitLeader(victim.id, heir.id, "t")
	request := kmsg.NewPtrAlterPartitionRequest()
	request.Version, request.BrokerID, request.BrokerEpoch = 1, int32(heir.id), int64(heir.epoch)
	part := kmsg.NewAlterPartitionRequestTopicPartition()
	part.LeaderEpoch, part.PartitionEpoch, part.NewISR = state.LeaderEpoch, state.ZKVersion, []int32{int32(heir.id), int32(victim.id)}
	topic := kmsg.NewAlterPartitionRequestTopic()
	topic.Topic = "t"
	topic.Partitions = append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	for deadline := time.Now().Add(awaitLimit); ; time.Sleep(time.Millisecond) {
		answers := make(chan *kmsg.AlterPartitionResponse, 1)
		controller.controller.AlterPartition(request, func(response *kmsg.AlterPartitionResponse) { answers <- response })
		response := <-answers
		if response.ErrorCode != 0 {
			t.Fatal(kerr.ErrorForCode(response.ErrorCode))
		}
		answer := response.Topics[0].Partitions[0]
		if answer.ErrorCode == 0 {
			break
		}
		if answer.ErrorCode != kerr.OperationNotAttempted.Code || time.Now().After(deadline) {
			t.Fatal(kerr.ErrorForCode(answer.ErrorCode)) // it may not join before the controller has learned of the answer
		}
	}
}

// The controller's process dies, but its session lasts for another 40 seconds. The ensemble tells
// that the process is gone, or it does not, as Apache's.
func TestShellDeposesADeadController(t *testing.T) {
	t.Run("untold", func(t *testing.T) { testDeadController(t, false) })
	t.Run("told", func(t *testing.T) { testDeadController(t, true) })
}

func testDeadController(t *testing.T, told bool) {
	s := newStageThatIsTold(t, 3, told)
	controller := s.awaitController(0)
	heir := s.brokers[1+controller.id%3]
	s.createTopic("t", ids(controller.id, heir.id))
	s.awaitLeader(heir.id, controller.id, "t")

	s.awaitWatched(controller)
	controller.silence()
	next := s.awaitController(controller.id)
	if next.controller.Epoch() != 2 {
		t.Errorf("epoch %d", next.controller.Epoch())
	}
	s.awaitLeader(heir.id, heir.id, "t", int32(heir.id))
	if told {
		return // the old controller has lost its ensemble, too
	}
	// In this test the old controller is alive. It sees that it was replaced, and follows the new
	// one, whose process dies next.
	for deadline := time.Now().Add(awaitLimit); controller.controller.Active(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("there are two controllers")
		}
	}
	s.awaitWatched(next)
	next.silence()
	if last := s.awaitController(next.id); last.controller.Epoch() < 3 {
		t.Errorf("epoch %d", last.controller.Epoch())
	}
}

// A controller that stops waits until its requests have been answered. If a broker is busy with an
// earlier request, a queued one would be lost. The partitions in it would have no leader until the
// next controller notices.
// withBusyBroker returns the controller, and the other broker. That owes an answer until the caller unlocks busy.
func (s *stage) withBusyBroker() (controller, slow *scriptedBroker) {
	controller = s.awaitController(0)
	slow = s.brokers[3-controller.id]
	s.createTopic("first", ids(slow.id, controller.id))
	s.awaitLeader(slow.id, slow.id, "first")
	slow.busy.Lock()
	s.createTopic("second", ids(slow.id, controller.id))
	s.awaitLeader(controller.id, slow.id, "second") // so the request for the slow broker is queued or in flight too
	return controller, slow
}

func TestAwaitAnswersWaitsForWhatIsQueued(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s := newStage(t, 2)
	controller, slow := s.withBusyBroker()
	release := sync.OnceFunc(slow.busy.Unlock)
	defer release()

	cut, cancel := context.WithCancel(t.Context())
	cancel()
	controller.controller.AwaitAnswers(cut) // returns although there is no answer
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		controller.controller.AwaitAnswers(t.Context())
	}()
	for range 2 { // a second ping shows that the controller has continued to wait after the first
		s.await("a ping", func(got received) bool { return got.request.Key() == kmsg.ApiVersions.Int16() })
	}
	release()
	<-answered
	if _, told := slow.answered.Load("second"); !told {
		t.Error("the slow broker has not been told of its partition")
	}
	slow.controller.AwaitAnswers(t.Context()) // returns immediately: this broker is not the controller
}

func TestAwaitAnswersGivesUpOnABrokerThatDoesNotRespond(t *testing.T) {
	longtest.Slow(t)
	for name, fail := range map[string]func(controller, other *scriptedBroker){
		"dead":   func(_, other *scriptedBroker) { _ = other.listener.Close() },
		"frozen": func(controller, other *scriptedBroker) { other.frozen.Store(true) },
		"reported": func(controller, other *scriptedBroker) {
			controller.controller.SetHealth(health.Summary{Verdict: journal.Verdict{{Broker: other.id, Epoch: other.epoch, Directory: "hangs"}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			controller, other := newStage(t, 2).withBusyBroker()
			defer other.busy.Unlock()
			fail(controller, other)
			ctx, cancel := context.WithTimeout(t.Context(), awaitLimit)
			defer cancel()
			if controller.controller.AwaitAnswers(ctx); ctx.Err() != nil {
				t.Error("the controller has used all its time")
			}
		})
	}
}

func TestShellSurvivesItsOwnExpiry(t *testing.T) {
	s := newStage(t, 1)
	b := s.awaitController(0)
	renewed := make(chan struct{})
	b.controller.config.Register = func(ctx context.Context) error { close(renewed); return nil }
	b.controller.OnSession(SessionExpired)
	refused := make(chan int16, 1)
	b.controller.AllocateProducerIDs(kmsg.NewPtrAllocateProducerIDsRequest(), func(r *kmsg.AllocateProducerIDsResponse) { refused <- r.ErrorCode })
	if code := <-refused; code != kerr.NotController.Code {
		t.Errorf("code %d", code)
	}
	_ = b.client.Close() // ends the old session, and with it /controller
	client, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: s.servers, OnEvent: b.controller.OnZkEvent})
	if err != nil {
		t.Fatal(err)
	}
	b.client = client
	b.registry.Attach(client)
	b.controller.OnSession(SessionRenewed)
	<-renewed
	if next := s.awaitController(0); next.controller.Epoch() != 2 {
		t.Errorf("epoch %d", next.controller.Epoch())
	}
}

func TestRequestsToAnotherBrokerAreRefused(t *testing.T) {
	c := New(Config{Self: 1})
	answered := make(chan kmsg.Response, 6)
	c.AlterPartition(kmsg.NewPtrAlterPartitionRequest(), func(r *kmsg.AlterPartitionResponse) { answered <- r })
	c.ControlledShutdown(kmsg.NewPtrControlledShutdownRequest(), func(r *kmsg.ControlledShutdownResponse) { answered <- r })
	c.ElectLeaders(kmsg.NewPtrElectLeadersRequest(), func(r *kmsg.ElectLeadersResponse) { answered <- r })
	c.AlterPartitionReassignments(kmsg.NewPtrAlterPartitionAssignmentsRequest(), func(r *kmsg.AlterPartitionAssignmentsResponse) { answered <- r })
	c.ListPartitionReassignments(kmsg.NewPtrListPartitionReassignmentsRequest(), func(r *kmsg.ListPartitionReassignmentsResponse) { answered <- r })
	for range 5 {
		switch r := (<-answered).(type) {
		case *kmsg.AlterPartitionResponse:
			checkNotController(t, r.ErrorCode)
		case *kmsg.ControlledShutdownResponse:
			checkNotController(t, r.ErrorCode)
		case *kmsg.ElectLeadersResponse:
			checkNotController(t, r.ErrorCode)
		case *kmsg.AlterPartitionAssignmentsResponse:
			checkNotController(t, r.ErrorCode)
		case *kmsg.ListPartitionReassignmentsResponse:
			checkNotController(t, r.ErrorCode)
		}
	}
}

func checkNotController(t *testing.T, code int16) {
	t.Helper()
	if code != kerr.NotController.Code {
		t.Errorf("code %d", code)
	}
}

func TestShellClearsAResignationThatFailed(t *testing.T) {
	s := newStage(t, 1)
	b := s.awaitController(0)
	ctx, cancel := context.WithTimeout(t.Context(), awaitLimit)
	defer cancel()
	if err := b.controller.Stop(ctx); err != nil { // /controller exists until the session ends
		t.Fatal(err)
	}
	b.controller = New(b.controller.config) // this one does not know of the earlier term
	b.follower.Store(b.controller)
	b.controller.Start()
	if next := s.awaitController(0); next.controller.Epoch() != 2 {
		t.Errorf("epoch %d", next.controller.Epoch())
	}
}
