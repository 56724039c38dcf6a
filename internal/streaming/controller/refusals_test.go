package controller

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// links are the connections between the brokers of a stage. A firewall can refuse some.
type links struct {
	sync.Mutex
	refused  map[link]bool
	refusals map[link]int
	counted  queue.Signal // refusals has changed
	open     map[link][]net.Conn
}

type link struct {
	from cluster.BrokerID
	to   string // address
}

func (l *links) from(id cluster.BrokerID) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		l.Lock()
		refused := l.refused[link{id, address}]
		if refused {
			l.refusals[link{id, address}]++
			l.counted.Wake()
		}
		l.Unlock()
		if refused {
			return nil, syscall.ECONNREFUSED
		}
		conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if err == nil {
			l.Lock()
			defer l.Unlock()
			if l.refused[link{id, address}] { // since the dial began
				_ = conn.Close()
				return nil, syscall.ECONNREFUSED
			}
			if l.open == nil {
				l.open = map[link][]net.Conn{}
			}
			l.open[link{id, address}] = append(l.open[link{id, address}], conn)
		}
		return conn, err
	}
}

func (l *links) refuse(from cluster.BrokerID, to string) {
	l.Lock()
	defer l.Unlock()
	if l.refused == nil {
		l.refused, l.refusals, l.counted = map[link]bool{}, map[link]int{}, queue.NewSignal()
	}
	l.refused[link{from, to}] = true
	for _, conn := range l.open[link{from, to}] {
		_ = conn.Close()
	}
}

// A firewall begins to reject connections between the controller and another broker. Both run, so
// neither the controller nor the leader is replaced.
func TestRunningBrokersCannotReachEachOther(t *testing.T) {
	longtest.Slow(t)
	s := newStageThatIsTold(t, 3, true)
	controller := s.awaitController(0)
	other := s.brokers[1+controller.id%3]
	third := s.brokers[1+other.id%3]
	s.createTopic("t", ids(other.id, third.id))
	s.awaitLeader(third.id, other.id, "t")
	addresses := []string{controller.listener.Addr().String(), other.listener.Addr().String()}
	s.links.refuse(controller.id, addresses[1])
	s.links.refuse(other.id, addresses[0])

	const enough = 10 // the pauses between them grow to more than registry.DeathGrace
	for deadline := time.After(awaitLimit); ; {
		s.links.Lock()
		refusals := min(s.links.refusals[link{controller.id, addresses[1]}], s.links.refusals[link{other.id, addresses[0]}])
		if s.links.Unlock(); refusals >= enough {
			break
		}
		select {
		case <-s.links.counted.Ready():
		case <-deadline:
			t.Fatalf("only %d refusals", refusals)
		}
	}
	if epoch := controller.controller.Epoch(); epoch != 1 || !controller.controller.Active() {
		t.Errorf("the controller was replaced: epoch %d", epoch)
	}
	states, err := third.registry.States(t.Context(), []cluster.TopicPartition{{Topic: "t"}})
	if err != nil || states[0].Leader != other.id || states[0].LeaderEpoch != 0 {
		t.Errorf("the leader was replaced: %+v, %v", states, err)
	}
}

// Two brokers refuse each other's connections, and the ensemble does not tell whether they run.
func TestTakeoversBecomeRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newController(Config{})
		defer c.sessionContext(false)
		takeovers := 0
		for range 36_000 { // an hour
			if !time.Now().Before(c.takeoverAt) {
				c.tookOver()
				takeovers++
			}
			time.Sleep(100 * time.Millisecond)
		}
		if takeovers > 30 {
			t.Errorf("%d takeovers within an hour", takeovers)
		}
		time.Sleep(time.Hour)
		if c.tookOver(); time.Until(c.takeoverAt) > takeoverFirst {
			t.Errorf("after a quiet hour, the next takeover has to wait %v", time.Until(c.takeoverAt))
		}
	})
}

// A link that keeps moving makes each broker the better controller in turn.
func TestABrokerPausesBetweenItsTakeovers(t *testing.T) {
	s := newStage(t, 2)
	first := s.awaitController(0)
	second := s.brokers[3-first.id]
	second.controller.takeovers = background.Retry{First: time.Hour, Last: time.Hour} // it is read only in a takeover
	challenge := func(heir, incumbent *scriptedBroker) (won bool) {
		for deadline := time.Now().Add(awaitLimit); heir.controller.ObservedEpoch() < incumbent.controller.Epoch(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("broker %d does not learn of the controller", heir.id)
			}
		}
		heir.controller.Replace(incumbent.epoch, false)
		heir.controller.AwaitAnnouncements(t.Context()) // events are handled in order
		return heir.controller.Active()
	}
	got := []bool{challenge(second, first), challenge(first, second), challenge(second, first)}
	if !slices.Equal(got, []bool{true, true, false}) {
		t.Errorf("the takeovers succeed: %v; only the second one of the same broker must wait", got)
	}
}

func TestAUselessControllerShortensThePauseBetweenTakeovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newController(Config{})
		defer c.sessionContext(false)
		for range 10 {
			c.tookOver()
		}
		c.incumbent = &incumbent{broker: cluster.Broker{Epoch: 7}}
		c.replace(controllerUnresponsive{epoch: 7})
		c.replace(controllerUnresponsive{epoch: 8, useless: true})
		before := time.Until(c.takeoverAt)
		if c.replace(controllerUnresponsive{epoch: 7, useless: true}); before < time.Minute || time.Until(c.takeoverAt) != takeoverFirst {
			t.Errorf("the pause is %v, and then %v", before, time.Until(c.takeoverAt))
		}
	})
}

// A proxy accepts connections while the broker after it is down, and closes them.
func TestChannelToAProxyWithoutABroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := 0
		ch := newChannel(channelConfig{
			runner: background.New(),
			broker: 2, brokerEpoch: 1, logger: slog.New(slog.DiscardHandler), endpoint: cluster.Endpoint{Host: "proxy", Port: 9092},
			settings: Settings{SocketTimeout: time.Second, RequestTimeout: time.Second},
			absences: &absences{byID: map[cluster.BrokerID]*absence{}}, post: func(Event) {},
			presence: func(context.Context) (registry.Presence, error) { return registry.Present, nil },
			peers: peers.New(peers.Config{Dial: func(context.Context, string, string) (net.Conn, error) {
				dials++
				near, far := net.Pipe()
				return near, far.Close()
			}}),
		})
		ended := make(chan struct{})
		go func() { defer close(ended); ch.run() }()
		time.Sleep(time.Minute)
		ch.close()
		<-ended
		if dials < 10 || dials > 100 {
			t.Errorf("%d connections within a minute", dials)
		}
	})
}

// The pauses for a proxy must not delay the news of a death, also of a broker that has just been reached.
func TestDeathSoonAfterTheFirstConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials, reported := 0, make(chan time.Time, 1)
		ch := newChannel(channelConfig{
			runner: background.New(),
			broker: 2, brokerEpoch: 1, logger: slog.New(slog.DiscardHandler), endpoint: cluster.Endpoint{Host: "dying", Port: 9092},
			settings: Settings{SocketTimeout: time.Second, RequestTimeout: time.Second},
			absences: &absences{byID: map[cluster.BrokerID]*absence{}}, post: func(Event) { reported <- time.Now() },
			presence: func(context.Context) (registry.Presence, error) { return registry.Absent, nil },
			peers: peers.New(peers.Config{Dial: func(context.Context, string, string) (net.Conn, error) {
				if dials++; dials > hangUpsOfDeath {
					return nil, syscall.ECONNREFUSED
				}
				near, far := net.Pipe()
				return near, far.Close()
			}}),
		})
		died := time.Now()
		go ch.run()
		defer ch.close()
		if took := (<-reported).Sub(died); took != 0 {
			t.Errorf("reported after %v", took)
		}
	})
}

// deniesTwice is a broker that lacks the controller's right for a while.
type deniesTwice struct {
	peers.Network
	peers.Connection
	got []int32 // the controller epochs of the requests
	err error   // if set, the two requests fail with it instead
}

func (d *deniesTwice) Dial(context.Context, cluster.Endpoint, wire.ClientOptions) (peers.Connection, error) {
	return d, nil
}

func (d *deniesTwice) Do(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	response := kmsg.NewPtrUpdateMetadataResponse()
	if d.got = append(d.got, request.(*kmsg.UpdateMetadataRequest).ControllerEpoch); len(d.got) <= 2 {
		if d.err != nil {
			return nil, d.err
		}
		response.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	}
	return response, nil
}

func (*deniesTwice) Closed() <-chan struct{} { return nil }
func (*deniesTwice) Err() error              { return nil }
func (*deniesTwice) Close()                  {}

func TestADeniedRequestIsRepeatedBeforeTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &deniesTwice{}
		ch := newChannel(channelConfig{
			runner: background.New(), logger: slog.New(slog.DiscardHandler), peers: broker,
			absences: &absences{byID: map[cluster.BrokerID]*absence{}}, post: func(Event) {},
		})
		ch.send(&kmsg.UpdateMetadataRequest{ControllerEpoch: 1})
		ch.send(&kmsg.UpdateMetadataRequest{ControllerEpoch: 2})
		go ch.run()
		defer ch.close()
		unconnected := func() bool { return !ch.works.Load() }
		if synctest.Wait(); !unconnected() {
			t.Error("the controller relies on a broker that it cannot tell")
		}
		if ch.awaitAnswers(t.Context()); !slices.Equal(broker.got, []int32{1, 1, 1, 2}) || unconnected() {
			t.Errorf("the broker got %v, and is unconnected: %v", broker.got, unconnected())
		}
	})
}

func TestAnUnansweredRequestIsRepeatedBeforeTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &deniesTwice{err: context.DeadlineExceeded}
		ch := newChannel(channelConfig{
			runner: background.New(), logger: slog.New(slog.DiscardHandler), peers: broker,
			absences: &absences{byID: map[cluster.BrokerID]*absence{}}, post: func(Event) {},
		})
		ch.send(&kmsg.UpdateMetadataRequest{ControllerEpoch: 1})
		ch.send(&kmsg.UpdateMetadataRequest{ControllerEpoch: 2})
		time.AfterFunc(time.Minute, ch.close)
		if ch.run(); !slices.Equal(broker.got, []int32{1, 1, 1, 2}) {
			t.Errorf("the broker got %v", broker.got)
		}
	})
}
