package broker

import (
	"crypto/tls"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/security/keystore/testkeys"
)

// secureCluster starts brokers that accept only TLS, and require certificates from clients and from
// each other. The clients of the harness connect as the user "admin".
func secureCluster(t *testing.T, ca *testkeys.Authority, brokers int, extra map[string]string) (c *testCluster, keys string) {
	t.Helper()
	keys = filepath.Join(t.TempDir(), "broker.pem")
	ca.Issue(keys, "broker")
	settings := map[string]string{
		"listeners": "SSL://127.0.0.1:0", "security.inter.broker.protocol": "SSL", "ssl.client.auth": "required",
		"ssl.keystore.type": "PEM", "ssl.keystore.location": keys, "ssl.truststore.type": "PEM", "ssl.truststore.location": ca.Path,
	}
	maps.Copy(settings, extra)
	c = newTestCluster(t, brokers, settings)
	c.dial = kgo.DialTLSConfig(ca.Client("admin"))
	return c, keys
}

// TestTLS: a broker refuses clients without a certificate, and uses a renewed certificate without a
// restart.
func TestTLS(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	ca := testkeys.New(t)
	c, keys := secureCluster(t, ca, 3, map[string]string{"ssl.allow.dn.changes": "true"})
	client := ca.Client("alice")
	c.createTopic("songs", 3, 3, nil)
	user := c.client(kgo.ConsumeTopics("songs"))
	for range 10 {
		must.NoError(t, user.ProduceSync(t.Context(), &kgo.Record{Topic: "songs", Value: make([]byte, 50_000)}).FirstErr())
	}
	for read := 0; read < 10; {
		read += user.PollFetches(t.Context()).NumRecords()
	}

	address := c.seeds()[0]
	stranger := &tls.Config{RootCAs: client.RootCAs}
	if connection, err := tls.Dial("tcp", address, stranger); err == nil { // with TLS 1.3 the refusal comes after the handshake
		_ = connection.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := connection.Read(make([]byte, 1)); err == nil {
			t.Error("a client without a certificate gets an answer")
		}
		_ = connection.Close()
	}

	before := c.brokers[1]
	ca.Issue(keys, "renewed")
	later := time.Now().Add(time.Minute)
	must.NoError(t, os.Chtimes(keys, later, later))
	for name := ""; name != "renewed"; {
		connection, err := tls.Dial("tcp", address, client)
		must.NoError(t, err)
		name = connection.ConnectionState().PeerCertificates[0].Subject.CommonName
		_ = connection.Close()
		if t.Context().Err() != nil {
			t.Fatal("the renewed certificate is never used")
		}
	}
	if c.brokers[1] != before {
		t.Error("the broker was restarted")
	}
}
