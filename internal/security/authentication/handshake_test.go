package authentication

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// TestHandshakeTimeout: the broker does not wait forever for a client that stops in its handshake.
func TestHandshakeTimeout(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key.pem")
	testkeys.New(t).Issue(path, "broker")
	a, err := New(map[string]TLS{"SSL": {TLS: keystore.TLS{Keys: keystore.Files{KeyPath: path}}}}, nil, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go func() { _, _ = client.Write([]byte{0x16, 3, 1, 0x40, 0}) }()
		began := time.Now()
		_, err := a.Authenticate(a.Wrap(server, "SSL"), "SSL")
		if after := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || after != handshakeBound {
			t.Errorf("%v after %v", err, after)
		}
	})
}
