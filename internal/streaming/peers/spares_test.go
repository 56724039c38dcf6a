package peers

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

func refuseLogin(context.Context, string, *wire.Client) error { return kerr.SaslAuthenticationFailed }

// connectNeeded returns the error of a connection that may be a spare.
func (s *stage) connectNeeded(t *testing.T, needed bool) error {
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	client, err := s.pool.Connect(t.Context(), endpoint, wire.ClientOptions{Broker: new(int32(2)), Needed: needed})
	if err == nil {
		t.Cleanup(client.Close)
	}
	return err
}

func TestSparesReplaceNeededConnectionsThatFail(t *testing.T) {
	s, failures := newStage(t), 0
	s.pool.refill(t.Context(), time.Now())
	must.NoError(t, s.connectNeeded(t, true))
	s.pool.config.Login, s.pool.config.OnFailure = refuseLogin, func(cluster.Endpoint) { failures++ }
	if s.connectNeeded(t, false) == nil {
		t.Error("a trial has got a spare")
	}
	s.alter(t)
	for range sparesEach - 1 {
		must.NoError(t, s.connectNeeded(t, true))
	}
	if err := s.connectNeeded(t, true); !errors.Is(err, kerr.SaslAuthenticationFailed) || failures != sparesEach+2 {
		t.Errorf("without spares: %v; %d failures were told", err, failures)
	}
}

func TestASpareReplacesAConnectionThatHangs(t *testing.T) {
	s := newStage(t)
	s.pool.refill(t.Context(), time.Now())
	s.pool.config.Login = func(ctx context.Context, _ string, _ *wire.Client) error {
		<-ctx.Done()
		return ctx.Err()
	}
	s.alter(t)
}

func TestSparesDoNotHideTheEndOfABroker(t *testing.T) {
	s := newStage(t)
	s.pool.refill(t.Context(), time.Now())
	must.NoError(t, s.server.Close(t.Context()))
	if s.connectNeeded(t, true) == nil {
		t.Error("there is a connection")
	}
}

func TestSparesAreMadeSoonAfterARepair(t *testing.T) {
	s, now := newStage(t), time.Now()
	s.pool.config.Login = refuseLogin
	s.pool.refill(t.Context(), now)
	s.pool.config.Login = nil
	if s.pool.refill(t.Context(), now); s.dialled != 1 {
		t.Errorf("%d attempts without a pause", s.dialled)
	}
	must.NoError(t, s.connectNeeded(t, false))
	for range 2 {
		if s.pool.refill(t.Context(), now); s.dialled != 2+sparesEach {
			t.Errorf("%d spares", s.dialled-2)
		}
	}
}

func TestSparesAreReplacedBeforeTheirLoginEnds(t *testing.T) {
	s, now := newStage(t), time.Now()
	s.pool.config.Login = func(ctx context.Context, _ string, client *wire.Client) error {
		_, err := client.Do(ctx, &kmsg.SASLAuthenticateRequest{Version: 2}) // for an hour
		return err
	}
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	s.pool.refill(t.Context(), now)
	first := s.pool.sparesOf(2, endpoint).open()
	if s.pool.refill(t.Context(), now.Add(29*time.Minute)); s.dialled != sparesEach {
		t.Errorf("%d connections in the first half", s.dialled)
	}
	s.pool.refill(t.Context(), now.Add(45*time.Minute))
	second := s.pool.sparesOf(2, endpoint).open()
	if len(second) != sparesEach || slices.ContainsFunc(first, func(old *wire.Client) bool { return old.Err() == nil }) {
		t.Errorf("%d spares in the second half, or an old one is open", len(second))
	}
	s.pool.config.Login = refuseLogin
	if s.pool.refill(t.Context(), now.Add(45*time.Minute)); len(s.pool.sparesOf(2, endpoint).open()) != sparesEach {
		t.Error("a spare was closed without a replacement")
	}
}

// A marker from the connection before may still arrive, and must count as late.
func TestASpareCountsAsTheNewestConnection(t *testing.T) {
	s := newStage(t)
	s.id.Store(2)
	s.pool.refill(t.Context(), time.Now())
	var numbers []uint64
	for range 2 {
		ended := make(chan error)
		go func() {
			_, err := s.pool.Ask(t.Context(), 2, markers())
			ended <- err
		}()
		request := <-s.markers
		numbers = append(numbers, request.Connection)
		request.CloseConnection()
		<-ended
		s.pool.config.Login = refuseLogin
	}
	if numbers[1] <= numbers[0] {
		t.Errorf("the connections have the numbers %v", numbers)
	}
}

func TestIdleConnectionsAreRefreshed(t *testing.T) {
	s := newStage(t)
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	for reuse, want := range map[bool]int64{false: 2, true: 1} {
		client, err := s.pool.Connect(t.Context(), endpoint, wire.ClientOptions{ReuseBuffer: reuse})
		must.NoError(t, err)
		ask := func() int64 {
			before := client.Received()
			if before > 0 {
				s.pool.attempts.refresh()
			}
			_, err := client.Do(t.Context(), kmsg.NewPtrApiVersionsRequest())
			must.NoError(t, err)
			return client.Received() - before
		}
		if one, got := ask(), ask(); got != want*one {
			t.Errorf("with ReuseBuffer %v: %d responses, want %d", reuse, got/one, want)
		}
		client.Close()
	}
}

// A broker knows the pings of witnesses by their client id.
func TestASpareTakesTheClientIDOfItsUser(t *testing.T) {
	s := newStage(t)
	s.pool.refill(t.Context(), time.Now())
	s.pool.config.Login = refuseLogin
	endpoint, err := s.pool.Endpoint(2)
	must.NoError(t, err)
	client, err := s.pool.Connect(t.Context(), endpoint, wire.ClientOptions{ClientID: "user", Broker: new(int32(2)), Needed: true})
	must.NoError(t, err)
	defer client.Close()
	client.Start(markers(), func(kmsg.Response, error) {})
	if id := (<-s.markers).ClientID; id != "user" {
		t.Errorf("the client id is %q", id)
	}
}
