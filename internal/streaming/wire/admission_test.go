package wire

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/access"
)

// slowDown is a quota manager for tests. It maps the API key of a request to the pause after it.
type slowDown map[int16]time.Duration

func (s slowDown) Throttle(request *Request, _ int) time.Duration { return s[request.Key] }

// TestThrottledConnectionIsMuted: the response leaves immediately, and the next request is handled
// when the pause is over, whether it was sent before or after the response.
func TestThrottledConnectionIsMuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(ServerOptions{Quotas: slowDown{12: 3 * time.Second}})
		answer := make(chan func(), 1)
		server.Handle(12, 0, 4, func(r *Request) { answer <- func() { r.Reply(r.Body.ResponseKind()) } })
		server.Handle(13, 0, 4, func(r *Request) { r.Reply(r.Body.ResponseKind()) })
		server.Enable()
		client := pipe(t, server)

		began := time.Now()
		heartbeat := client.start(heartbeat(4))
		synctest.Wait()
		leave := &kmsg.LeaveGroupRequest{Version: 4}
		(<-answer)() // while the connection waits for the next request
		response := (<-heartbeat).(*kmsg.HeartbeatResponse)
		if waited := time.Since(began); response.ThrottleMillis != 3000 || waited != 0 {
			t.Errorf("throttle time %d ms after %v", response.ThrottleMillis, waited)
		}
		if left := (<-client.start(leave)).(*kmsg.LeaveGroupResponse); left.ThrottleMillis != 0 || time.Since(began) != 3*time.Second {
			t.Errorf("the next request was answered after %v", time.Since(began))
		}
	})
}

// password makes clients authenticate with their first request.
type password struct{ anonymous }

func (password) Authenticate(net.Conn, string) (access.Principal, error) {
	return access.Principal{}, nil
}

func TestRequestsHaveThePrincipalOfTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(ServerOptions{Authenticator: password{}})
		var principals []access.Principal
		server.Handle(12, 0, 4, func(r *Request) {
			principals = append(principals, r.Principal)
			r.Authenticated(access.Principal{Type: "User", Name: "alice"}, time.Time{}, false)
			r.Reply(r.Body.ResponseKind())
		})
		server.Enable()
		client := pipe(t, server)
		<-client.start(heartbeat(4))
		<-client.start(heartbeat(4))
		if len(principals) != 2 || principals[0] != (access.Principal{}) || principals[1].Name != "alice" {
			t.Errorf("principals %v", principals)
		}
	})
}

// piped is a client whose connection is in memory, so that time can be simulated.
type piped struct {
	t      *testing.T
	client *Client
}

func pipe(t *testing.T, server *Server) piped {
	here, there := net.Pipe()
	server.adopt(there, "PLAINTEXT")
	client, err := Dial(t.Context(), "server", ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return here, nil }})
	must.NoError(t, err)
	t.Cleanup(func() {
		client.Close()
		_ = server.Close(context.Background())
	})
	return piped{t, client}
}

// start sends a request. The response arrives on the channel.
func (p piped) start(request kmsg.Request) <-chan kmsg.Response {
	answer := make(chan kmsg.Response, 1)
	p.client.Start(request, func(response kmsg.Response, err error) {
		if err != nil && !errors.Is(err, ErrClientClosed) {
			p.t.Error(err)
		}
		answer <- response
	})
	return answer
}
