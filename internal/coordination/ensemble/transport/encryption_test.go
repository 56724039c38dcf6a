package transport

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// ZooKeeper 3.9 runs with such certificates by default, so the refusal has to name the way on.
func TestCertificateForAnotherHost(t *testing.T) {
	ca := testkeys.New(t)
	own := ca.Issue(filepath.Join(t.TempDir(), "key.pem"), "member")
	listener, err := tls.Listen("tcp", "[::1]:0", &tls.Config{Certificates: []tls.Certificate{own}})
	if err != nil {
		listener, err = tls.Listen("tcp", "127.0.0.2:0", &tls.Config{Certificates: []tls.Certificate{own}})
	}
	must.NoError(t, err)
	defer listener.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if conn, err := listener.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 1)) // makes the handshake
			_ = conn.Close()
		}
	}()
	e, err := (&Security{TLS: keystore.TLS{Keys: keystore.Files{TrustPath: ca.Path}}}).start(slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	if _, err := e.dial(t.Context(), listener.Addr().String()); !strings.Contains(fmt.Sprint(err), "set ssl.quorum.hostnameVerification=false") {
		t.Fatal(err)
	}
	<-done
}
