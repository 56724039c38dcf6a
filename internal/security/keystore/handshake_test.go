package keystore_test

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// TestHandshakesLeaveProcessors makes a handshake wait while others compute on half of the processors.
func TestHandshakesLeaveProcessors(t *testing.T) {
	ca, path := testkeys.New(t), filepath.Join(t.TempDir(), "server.pem")
	ca.Issue(path, "server")
	endpoint, err := keystore.NewEndpoint(keystore.TLS{Keys: keystore.Files{KeyPath: path}}, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	user := ca.Client("alice")
	user.ServerName = "localhost"
	handshake := func(maxWait time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), maxWait)
		defer cancel()
		client, server := net.Pipe()
		defer client.Close()
		go func() { _ = tls.Client(client, user).Handshake() }()
		return keystore.Handshake(ctx, endpoint.Server(server))
	}
	finish := keystore.ComputeAll()
	if err := handshake(10 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a handshake too many: %v", err)
	}
	finish()
	for range 2 * keystore.ComputingMax { // each leaves its place to the next one
		must.NoError(t, handshake(time.Minute))
	}
}
