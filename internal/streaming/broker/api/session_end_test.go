package api

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/security/authentication"
	"understudy/internal/streaming/wire"
)

// pipes is a listener for connections in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if connection, open := <-p; open {
		return connection, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// TestSessionsEnd: a client that has to authenticate every minute may do so on the same connection,
// and otherwise loses the connection.
func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, err := authentication.New(nil, map[string]authentication.SASL{"SASL": {
			Enabled: []string{authentication.Plain, authentication.OAuthBearer}, Passwords: map[string]string{"alice": "a", "bob": "b"},
			SessionMax: map[string]time.Duration{authentication.Plain: time.Minute},
		}}, slog.New(slog.DiscardHandler))
		must.NoError(t, err)
		server, listener := wire.NewServer(wire.ServerOptions{Authenticator: authenticator}), make(pipes)
		b := bare(t)
		b.metadata.Complete(b.metadata.Image(), nil)
		h := &saslHandlers{node: b.node, authenticator: authenticator}
		b.serve(server, []api{h.handshakeAPI(), h.authenticateAPI(), {key: 12, max: 4, handle: func(r *wire.Request) { r.Reply(r.Body.ResponseKind()) }}})
		server.Serve(listener, "SASL")
		server.Enable()
		here, there := net.Pipe()
		listener <- there
		client, err := wire.Dial(t.Context(), "server",
			wire.ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return here, nil }})
		must.NoError(t, err)
		defer func() {
			client.Close()
			close(listener)
			_ = server.Close(context.Background())
		}()
		do := func(request kmsg.Request) kmsg.Response {
			t.Helper()
			response, err := client.Do(t.Context(), request)
			must.NoError(t, err)
			return response
		}
		handshake := func(mechanism string) error {
			t.Helper()
			request := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}
			return kerr.ErrorForCode(do(request).(*kmsg.SASLHandshakeResponse).ErrorCode)
		}
		logIn := func(token string) *kmsg.SASLAuthenticateResponse {
			t.Helper()
			request := &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(token)}
			return do(request).(*kmsg.SASLAuthenticateResponse)
		}

		for range 3 {
			must.NoError(t, handshake(authentication.Plain))
			if response := logIn("\x00alice\x00a"); response.ErrorCode != 0 || response.SessionLifetimeMillis != 60_000 {
				t.Fatalf("logging in: %+v", response)
			}
			if err := handshake(authentication.Plain); err != kerr.IllegalSaslState { //nolint:errorlint // not wrapped
				t.Errorf("authenticating again at once: %v", err)
			}
			time.Sleep(59 * time.Second)
			do(kmsg.NewPtrHeartbeatRequest())
		}
		if err := handshake(authentication.OAuthBearer); err != kerr.IllegalSaslState { //nolint:errorlint // not wrapped
			t.Errorf("authenticating in another way: %v", err)
		}
		time.Sleep(2 * time.Second)
		if _, err := client.Do(t.Context(), kmsg.NewPtrHeartbeatRequest()); err == nil {
			t.Error("a request after the end of the session was answered")
		}
	})
}
