package peers

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// stage is a pool and the broker that it asks, which is also the controller. Requests for
// transaction markers stay without an answer until the test gives one.
type stage struct {
	pool    *Pool
	cache   *metadata.Cache
	dialled int // read it when no request is in flight
	markers chan *wire.Request
	server  *wire.Server
	id      atomic.Int32 // that the broker tells; 0: none, as with Apache's
}

func newStage(t *testing.T) *stage {
	listener := porttest.Listen(t)
	s := &stage{markers: make(chan *wire.Request, 10), server: wire.NewServer(wire.ServerOptions{})}
	s.server.Handle(int16(kmsg.WriteTxnMarkers), 0, 1, func(request *wire.Request) { s.markers <- request })
	s.server.Handle(int16(kmsg.AlterPartition), 0, 2, func(request *wire.Request) { request.Reply(request.Body.ResponseKind()) })
	s.server.Handle(int16(kmsg.SASLAuthenticate), 0, 2, func(request *wire.Request) {
		request.Reply(&kmsg.SASLAuthenticateResponse{Version: 2, SessionLifetimeMillis: time.Hour.Milliseconds()})
	})
	s.server.Handle(int16(kmsg.ApiVersions), 0, 3, func(request *wire.Request) {
		response := request.Body.ResponseKind().(*kmsg.ApiVersionsResponse)
		if id := s.id.Load(); id != 0 {
			wire.TellID(request.Body.(*kmsg.ApiVersionsRequest), response, id)
		}
		for _, api := range s.server.APIs() {
			response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: api.Key, MinVersion: api.Min, MaxVersion: api.Max})
		}
		request.Reply(response)
	})
	s.server.Serve(listener, "PLAINTEXT")
	s.server.Enable()

	cache := metadata.New()
	update := kmsg.NewPtrUpdateMetadataRequest()
	update.Version, update.ControllerID = 8, 2
	update.LiveBrokers = []kmsg.UpdateMetadataRequestLiveBroker{{ID: 2, Endpoints: []kmsg.UpdateMetadataRequestLiveBrokerEndpoint{
		{Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port), ListenerName: "PLAINTEXT"},
	}}}
	cache.ApplyUpdateMetadata(update)
	s.cache = cache
	s.pool = New(Config{Self: 1, Listener: "PLAINTEXT", Metadata: cache, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		s.dialled++
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}})
	t.Cleanup(func() {
		s.pool.Close()
		_ = s.server.Close(t.Context()) // it has ended, so a request that a test has left unanswered is not awaited
	})
	return s
}

func (s *stage) alter(t *testing.T) {
	t.Helper()
	request := kmsg.NewPtrAlterPartitionRequest()
	request.SetVersion(3)
	if _, err := s.pool.AskController(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	if request.GetVersion() != 2 {
		t.Errorf("asked in version %d, which the broker does not serve", request.GetVersion())
	}
}

func markers() kmsg.Request {
	request := &kmsg.WriteTxnMarkersRequest{Version: 1}
	return request
}

// The replication of transaction markers may wait for a change of the in-sync replicas. So the
// request for the change must not wait for the answer to the markers.
func TestTheControllerAnswersWhileMarkersWait(t *testing.T) {
	s := newStage(t)
	written := make(chan error)
	go func() {
		_, err := s.pool.Ask(t.Context(), 2, markers())
		written <- err
	}()
	waiting := <-s.markers
	s.alter(t)
	waiting.Reply(waiting.Body.ResponseKind())
	must.NoError(t, <-written)
	s.alter(t)
	if s.dialled != 2 {
		t.Errorf("%d connections to one broker, want one for the controller and one for the markers", s.dialled)
	}
}

// A connection that does not answer in time, or that the other side has closed, is replaced.
func TestConnectionsAreReplaced(t *testing.T) {
	s := newStage(t)
	ctx, pass := context.WithCancelCause(t.Context())
	go func() {
		<-s.markers
		pass(context.DeadlineExceeded)
	}()
	if _, err := s.pool.Ask(ctx, 2, markers()); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("without an answer: %v", err)
	}
	go func() { request := <-s.markers; request.Reply(request.Body.ResponseKind()) }()
	if _, err := s.pool.Ask(t.Context(), 2, markers()); err != nil {
		t.Fatalf("on the next connection: %v", err)
	}
	before := s.dialled
	s.pool.mu.connections[sharedBy{broker: 2}].client.Close()
	go func() { request := <-s.markers; request.Reply(request.Body.ResponseKind()) }()
	if _, err := s.pool.Ask(t.Context(), 2, markers()); err != nil {
		t.Fatalf("after the connection has ended: %v", err)
	}
	if s.dialled != before+1 {
		t.Errorf("dialled %d times, want once", s.dialled-before)
	}
	if _, err := s.pool.Ask(t.Context(), 3, markers()); err == nil {
		t.Error("asked a broker that is not in the cluster")
	}
	s.pool.Close()
	if _, err := s.pool.Ask(t.Context(), 2, markers()); !errors.Is(err, wire.ErrClientClosed) {
		t.Errorf("after Close: %v", err)
	}
	var none cluster.Endpoint
	if endpoint, err := s.pool.Endpoint(3); err == nil || endpoint != none {
		t.Errorf("a broker that is not in the cluster is at %v", endpoint)
	}
}

// A broker reaches itself, whatever happens to its port.
func TestConnectionToItself(t *testing.T) {
	s := newStage(t)
	s.pool.config.Self, s.pool.config.ConnectOwn = 2, s.server.ConnectOwn
	s.pool.config.Login = func(context.Context, string, *wire.Client) error { return errors.New("the password has changed") }
	s.alter(t)
	if s.dialled != 0 {
		t.Errorf("it has dialled %d times", s.dialled)
	}
	s.server.StopAccepting()
	if err := s.pool.Answers(t.Context(), 2); err == nil {
		t.Error("a broker that stops takes a new connection")
	}
}

func TestIdentify(t *testing.T) {
	s := newStage(t)
	s.server.Handle(int16(kmsg.DescribeConfigs), 0, 4, func(request *wire.Request) {
		response := request.Body.ResponseKind().(*kmsg.DescribeConfigsResponse)
		answer := kmsg.NewDescribeConfigsResponseResource()
		if request.Body.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName != "2" {
			answer.ErrorCode = kerr.InvalidRequest.Code
		}
		response.Resources = append(response.Resources, answer)
		request.Reply(response)
	})
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	nowhere := endpoint
	nowhere.Port = 1
	for _, test := range []struct {
		id       cluster.BrokerID
		endpoint cluster.Endpoint
		want     Answer
	}{{2, endpoint, Expected}, {3, endpoint, Another}, {2, nowhere, Unknown}} {
		broker := cluster.Broker{ID: test.id, Endpoints: []cluster.Endpoint{test.endpoint}}
		if got := s.pool.Identify(t.Context(), &broker); got != test.want {
			t.Errorf("broker %d at %v: %v, want %v", test.id, test.endpoint, got, test.want)
		}
	}
}

// A paused controller answers nothing. Its successor need not wait for that.
func TestAskControllerEndsWithItsTerm(t *testing.T) {
	s := newStage(t)
	answered := make(chan error)
	go func() {
		_, err := s.pool.AskController(context.Background(), markers())
		answered <- err
	}()
	asked := <-s.markers
	defer asked.Reply(asked.Body.ResponseKind()) // too late; the server waits for it
	update := kmsg.NewPtrUpdateMetadataRequest()
	update.Version, update.ControllerID = 8, 3
	s.cache.ApplyUpdateMetadata(update)
	if err := <-answered; !errors.Is(err, errControllerReplaced) {
		t.Errorf("the request ended with %v", err)
	}
}

// A check whether a broker is alive costs a request, not a connection.
func TestAnswersKeepsItsConnection(t *testing.T) {
	s := newStage(t)
	for range 10 {
		must.NoError(t, s.pool.Answers(t.Context(), 2))
	}
	if s.dialled != 1 {
		t.Errorf("%d connections", s.dialled)
	}
	must.NoError(t, s.server.Close(t.Context()))
	for range 2 { // the old connection has ended, and the next one is refused
		if err := s.pool.Answers(t.Context(), 2); err == nil {
			t.Error("a broker that has ended answers")
		}
	}
	if err := s.pool.Answers(t.Context(), 2); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a closed port: %v", err)
	}
}

func TestReconnectKeepsWhatItCannotReplace(t *testing.T) {
	s := newStage(t)
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	client, err := s.pool.open(t.Context(), endpoint, wire.ClientOptions{})
	must.NoError(t, err)
	defer client.Close()
	s.pool.config.Login = func(context.Context, string, *wire.Client) error { return kerr.SaslAuthenticationFailed }
	if s.pool.Reconnect(t.Context(), endpoint); client.Err() != nil {
		t.Errorf("without a new connection: %v", client.Err())
	}
	s.pool.config.Login = nil
	if s.pool.Reconnect(t.Context(), endpoint); client.Err() == nil {
		t.Error("the connection is still open")
	}
}

func TestAConnectionToAnotherBrokerEnds(t *testing.T) {
	s := newStage(t)
	failures := make(chan cluster.Endpoint, 1)
	s.pool.config.OnFailure = func(endpoint cluster.Endpoint) { failures <- endpoint }
	s.id.Store(3)
	if err := s.pool.Answers(t.Context(), 2); err == nil || !strings.Contains(err.Error(), "broker 3 answers at") {
		t.Fatalf("got %v", err)
	}
	<-failures
	s.id.Store(2)
	must.NoError(t, s.pool.Answers(t.Context(), 2))
}
