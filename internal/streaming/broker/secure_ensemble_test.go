package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// TestSecureEnsemble: a broker connects to an ensemble that requires a certificate and a password,
// and protects its znodes from other clients.
func TestSecureEnsemble(t *testing.T) {
	t.Parallel()
	ca, dir := testkeys.New(t), t.TempDir()
	keys, jaas := filepath.Join(dir, "keys.pem"), filepath.Join(dir, "jaas.conf")
	ca.Issue(keys, "server")
	if err := os.WriteFile(jaas,
		[]byte(`Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="kafka" password="secret"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	servers := membertest.Start(t, member.Config{
		Logger:           testLogger(t),
		SecureClientAddr: "127.0.0.1:0",
		TLS:              &keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
		Authentication:   zkserver.Authentication{Passwords: map[string]string{"kafka": "secret", "guest": "guest"}, Required: []string{"sasl"}},
	}).Addr()
	newTestCluster(t, 1, map[string]string{
		"zookeeper.connect": servers + "/kafka", "zookeeper.set.acl": "true", "java.security.auth.login.config": jaas,
		"zookeeper.ssl.client.enable": "true", "zookeeper.ssl.keystore.location": keys, "zookeeper.ssl.truststore.location": ca.Path,
	}).createTopic("songs", 1, 1, nil)

	guest, err := zkclient.Connect(t.Context(), zkclient.Config{
		Servers: servers + "/kafka", User: "guest", Password: "guest",
		Dial: func(_ context.Context, addr string) (net.Conn, error) {
			return tls.Dial("tcp", addr, ca.Client("guest"))
		},
	})
	must.NoError(t, err)
	defer guest.Abandon()
	for _, test := range []struct {
		op   zkclient.Op
		want error
	}{
		{zkclient.GetData("/brokers/ids/1", false), nil},
		{zkclient.SetData("/brokers/topics/songs", nil, zkclient.AnyVersion), jute.NoAuth},
		{zkclient.Create("/brokers/ids/2", nil, zkclient.Persistent), jute.NoAuth},
		{zkclient.Children("/config/users", false), jute.NoAuth},
		{zkclient.Create("/consumers/old", nil, zkclient.Persistent), nil},
	} {
		if result := guest.Do(t.Context(), test.op); !errors.Is(result.Err, test.want) {
			t.Errorf("%v %s: %v", test.op.Code, test.op.Path, result.Err)
		}
	}
}
