package member

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// connect opens a session, with the certificate of a user, or without TLS if ca is nil.
func connect(t *testing.T, ca *testkeys.Authority, addr, user string) *zkclient.Client {
	t.Helper()
	config := zkclient.Config{Servers: addr}
	if ca != nil {
		keys := filepath.Join(t.TempDir(), "client.pem")
		ca.Issue(keys, user)
		endpoint, err := keystore.NewEndpoint(keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}}, slog.New(slog.DiscardHandler))
		must.NoError(t, err)
		config.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return endpoint.Dial(ctx, "tcp", addr) }
	}
	ctx, cancel := context.WithTimeout(t.Context(), maxWait)
	defer cancel()
	client, err := zkclient.Connect(ctx, config)
	must.NoError(t, err)
	t.Cleanup(client.Abandon)
	return client
}

// TestTLS: clients of both ports have the identity of their certificate, and ACLs of the scheme x509
// use it. A renewed certificate is used without a restart.
func TestTLS(t *testing.T) {
	longtest.Slow(t)
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "server.pem")
	ca.Issue(keys, "server")
	config := Config{
		DataDir: t.TempDir(), ClientAddr: "127.0.0.1:0", SecureClientAddr: "127.0.0.1:0", Unified: true,
		Authentication: zkserver.Authentication{SuperX509: "CN=admin"},
		TLS:            &keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
	}
	c, err := Start(t.Context(), config)
	must.NoError(t, err)
	defer stop(t, c)
	secure := c.secure.address()

	alice := connect(t, ca, secure, "alice")
	private := zkclient.Create("/private", []byte("secret"), zkclient.Persistent)
	private.ACL = []jute.ACL{{Perms: jute.PermAll, ID: jute.ID{Scheme: znode.SchemeAuth}}}
	shared := zkclient.Create("/shared", nil, zkclient.Persistent)
	shared.ACL = []jute.ACL{{Perms: jute.PermRead, ID: jute.ID{Scheme: znode.SchemeX509, ID: "CN=bob"}}}
	for _, op := range []zkclient.Op{private, shared} {
		if result := alice.Do(t.Context(), op); result.Err != nil {
			t.Fatal(op.Path, result.Err)
		}
	}
	for _, test := range []struct {
		addr, user, path string
		want             error
	}{
		{secure, "alice", "/private", nil},
		{c.Addr(), "alice", "/private", nil},
		{secure, "bob", "/private", jute.NoAuth},
		{secure, "admin", "/private", nil},
		{secure, "bob", "/shared", nil},
		{secure, "alice", "/shared", jute.NoAuth},
	} {
		if result := connect(t, ca, test.addr, test.user).Do(t.Context(), zkclient.GetData(test.path, false)); !errors.Is(result.Err, test.want) {
			t.Errorf("%+v: %v", test, result.Err)
		}
	}
	plain := connect(t, nil, c.Addr(), "")
	for path, want := range map[string]error{"/shared": jute.NoAuth, "/": nil} {
		if result := plain.Do(t.Context(), zkclient.GetData(path, false)); !errors.Is(result.Err, want) {
			t.Errorf("%s without TLS: %v", path, result.Err)
		}
	}

	ca.Issue(keys, "renewed")
	later := time.Now().Add(time.Minute)
	must.NoError(t, os.Chtimes(keys, later, later))
	client := ca.Client("alice")
	for deadline, name := time.Now().Add(maxWait), ""; name != "renewed"; {
		connection, err := tls.Dial("tcp", secure, client)
		must.NoError(t, err)
		name = connection.ConnectionState().PeerCertificates[0].Subject.CommonName
		_ = connection.Close()
		if time.Now().After(deadline) {
			t.Fatal("the renewed certificate is never used")
		}
	}
}

// TestCertificateWithoutSubject: such a client is not taken for a super user that is not configured.
func TestCertificateWithoutSubject(t *testing.T) {
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "server.pem")
	ca.Issue(keys, "server")
	c, err := Start(t.Context(), Config{
		DataDir: t.TempDir(), SecureClientAddr: "127.0.0.1:0",
		TLS: &keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
	})
	must.NoError(t, err)
	defer stop(t, c)
	private := zkclient.Create("/private", nil, zkclient.Persistent)
	private.ACL = []jute.ACL{{Perms: jute.PermAll, ID: jute.ID{Scheme: znode.SchemeAuth}}}
	if result := connect(t, ca, c.Addr(), "alice").Do(t.Context(), private); result.Err != nil {
		t.Fatal(result.Err)
	}
	if result := connect(t, ca, c.Addr(), "").Do(t.Context(), zkclient.GetData("/private", false)); !errors.Is(result.Err, jute.NoAuth) {
		t.Errorf("a client without a name reads: %v", result.Err)
	}
}
