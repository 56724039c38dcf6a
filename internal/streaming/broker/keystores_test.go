package broker

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/must"
	"understudy/internal/security/keystore/testkeys"
)

// An administrator renews a certificate as Kafka's manual says. The new file counts after a restart, too,
// when the old one is gone.
func TestKeystoreIsSetByAlterConfigs(t *testing.T) {
	t.Parallel()
	const location, password = "listener.name.ssl.ssl.keystore.location", "listener.name.ssl.ssl.keystore.password"
	ca, dir := testkeys.New(t), t.TempDir()
	c, first := secureCluster(t, ca, 1, map[string]string{"password.encoder.secret": "secret"})
	admin := kadm.NewClient(c.client())
	set := func(name, value string) string {
		t.Helper()
		answers, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, 1)
		must.NoError(t, err)
		return fmt.Sprint(answers[0].Err, answers[0].ErrMessage)
	}
	served := func() *big.Int {
		t.Helper()
		connection, err := tls.Dial("tcp", c.seeds()[0], ca.Client("alice"))
		must.NoError(t, err)
		defer connection.Close()
		return connection.ConnectionState().PeerCertificates[0].SerialNumber
	}
	second, renamed, foreign, text := filepath.Join(dir, "2"), filepath.Join(dir, "3"), filepath.Join(dir, "4"), filepath.Join(dir, "5")
	leaf, err := x509.ParseCertificate(ca.Issue(second, "broker").Certificate[0])
	must.NoError(t, err)
	ca.Issue(renamed, "other")
	testkeys.New(t).Issue(foreign, "broker")
	must.NoError(t, os.WriteFile(text, []byte("private"), 0o600))
	const unusable = "listener SSL: its key store or trust store cannot be used; the broker's log says why"
	for path, want := range map[string]string{
		first: "<nil>", renamed: "set ssl.allow.dn.changes=true", foreign: "add its authority to the trust stores first",
		text: unusable, dir: unusable, filepath.Join(dir, "missing"): unusable,
	} {
		if got := set(location, path); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	before := served()
	ca.Issue(first, "other")
	if got := set(location, first); !strings.Contains(got, "ssl.allow.dn.changes") || served().Cmp(before) != 0 {
		t.Errorf("the same path with another subject: %s", got)
	}
	testkeys.New(t).Issue(first, "broker")
	if got := set(location, first); !strings.HasSuffix(got, unusable) || served().Cmp(before) != 0 {
		t.Errorf("the same path with a foreign certificate: %s", got)
	}
	if got := set("log.cleaner.threads", "2"); got != "<nil>" {
		t.Errorf("another setting, while the file is wrong: %s", got)
	}
	ca.Issue(first, "broker")
	if got := set(password, "changeit") + set(location, second); got != "<nil><nil>" {
		t.Fatal(got)
	}
	c.until("the new certificate is used", func() bool { return served().Cmp(leaf.SerialNumber) == 0 })
	stored, err := c.brokers[1].registry.BrokerConfig(t.Context(), 1)
	if err != nil || stored[password] == "" || strings.Contains(stored[password], "changeit") {
		t.Errorf("stored: %v, %v", stored, err)
	}
	described, err := admin.DescribeBrokerConfigs(t.Context(), 1)
	must.NoError(t, err)
	shown := map[string]string{}
	for _, entry := range described[0].Configs {
		shown[entry.Key] = fmt.Sprint(entry.MaybeValue(), " ", entry.Sensitive)
	}
	if shown[location] != second+" false" || shown[password] != " true" {
		t.Errorf("described: %q, %q", shown[location], shown[password])
	}
	renewed := served()
	c.shutdown(1)
	must.NoError(t, os.Remove(first))
	c.start(1)
	if served().Cmp(renewed) != 0 {
		t.Error("after a restart, the broker has the certificate of server.properties")
	}
	for _, old := range []string{"secret", ""} { // one start with the old secret is enough
		c.shutdown(1)
		c.extra["password.encoder.secret"], c.extra["password.encoder.old.secret"] = "new", old
		_, err := c.start(1).dynamic.Layers().Stores()
		must.NoError(t, err)
	}

	// The stores of server.properties do not return, even if they work.
	c.shutdown(1)
	ca.Issue(first, "broker")
	c.extra["password.encoder.secret"] = "wrong"
	c.start(1)
	if served().Cmp(renewed) != 0 {
		t.Error("with a wrong secret, the broker has the certificate of server.properties")
	}
	c.shutdown(1)
	must.NoError(t, os.Remove(second))
	if err := c.tryStart(1); !strings.Contains(fmt.Sprint(err), "/config/brokers/1") {
		t.Errorf("a start without the renewed file: %v", err)
	}
}

func TestFileThatATextReplacesIsRefused(t *testing.T) {
	t.Parallel()
	ca, key := testkeys.New(t), filepath.Join(t.TempDir(), "key")
	ca.Issue(key, "broker")
	texts := map[string]string{}
	for name, path := range map[string]string{"ssl.keystore.key": key, "ssl.truststore.certificates": ca.Path} {
		content, err := os.ReadFile(path)
		must.NoError(t, err)
		texts[name] = string(content)
	}
	c, _ := secureCluster(t, ca, 1, texts)
	admin := kadm.NewClient(c.client())
	for name, path := range map[string]string{"ssl.keystore.location": key, "ssl.truststore.location": ca.Path} {
		answers, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "listener.name.ssl." + name, Value: &path}}, 1)
		must.NoError(t, err)
		if !strings.Contains(answers[0].ErrMessage, "would not be read") {
			t.Errorf("%s: %+v", name, answers[0])
		}
	}
}
