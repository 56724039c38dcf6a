package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

const (
	kafkas       = "org.apache.kafka.common.security."
	plainModule  = kafkas + "plain.PlainLoginModule required "
	digestModule = "org.apache.zookeeper.server.auth.DigestLoginModule required "
)

// Kafka's broker runs with each of these lines.
func TestSecurityValuesOfKafka(t *testing.T) {
	const own, oauth = "listener.name.a.", "listener.name.a.oauthbearer.sasl."
	common := []string{
		"listeners=A://h:1", "listener.security.protocol.map=A:SASL_SSL", "inter.broker.listener.name=A", "ssl.keystore.location=k",
		"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.oauthbearer.jwks.endpoint.url=https://h/keys",
		JAASText + "=KafkaServer { " + plainModule + "username=a password=b user_a=b; " + plainModule + "user_a=other user_c=d; };",
	}
	starts := func(*Broker) bool { return true }
	for lines, effect := range map[string]func(b *Broker) bool{
		"": func(b *Broker) bool {
			return fmt.Sprint(b.SASL["A"].Passwords) == "map[a:b c:d]" && b.TLS["A"].AmongEquals && b.TLS["A"].ToItself
		},

		own + "ssl.client.auth=REQUIRED":       func(b *Broker) bool { return b.TLS["A"].ClientAuth == tls.RequireAndVerifyClientCert },
		own + "connections.max.reauth.ms=5000": func(b *Broker) bool { return b.SASL["A"].SessionMax["PLAIN"] == 5*time.Second },
		own + "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/": func(b *Broker) bool {
			name, _ := b.TLS["A"].Principals.Apply("CN=alice")
			return name == "alice"
		},
		oauth + "oauthbearer.expected.issuer=us": func(b *Broker) bool { return b.SASL["A"].OAuth.Issuer == "us" },
		"javax.net.ssl.trustStore=/t": func(b *Broker) bool {
			return b.TLS["A"].Keys.TrustPath == "/t" && b.SASL["A"].OAuth.Keys.TrustPath == "/t"
		},
		"zookeeper.ssl.client.enable=true\nzookeeper.ssl.protocol=TLS": func(b *Broker) bool { return b.ZooKeeperTLS.MaxVersion == 0 },
		"sasl.mechanism.inter.broker.protocol=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:/token\n" +
			oauth + "jaas.config=OAuthBearerLoginModule required ssl.protocol=TLS ssl.endpoint.identification.algorithm=https;": starts,

		own + "sasl.mechanism=PLAIN\nsuper.users=admin": starts,
		own + "ssl.protocol=TLS\n" + own + "ssl.secure.random.implementation=SHA1PRNG\n" + own + "ssl.keymanager.algorithm=PKIX":  starts,
		own + "sasl.mechanism.inter.broker.protocol=PLAIN\n" + own + "sasl.jaas.config=x required;\nsasl.jaas.config=x required;": starts,
		oauth + "login.refresh.window.factor=0.5\n" + oauth + "login.connect.timeout.ms=15000":                                    starts,
		own + "principal.builder.class=" + kafkas + "authenticator.DefaultKafkaPrincipalBuilder":                                  starts,
		own + "plain.sasl.server.callback.handler.class=" + kafkas + "plain.internals.PlainServerCallbackHandler":                 starts,
		oauth + "server.callback.handler.class=" + kafkas + "oauthbearer.secured.OAuthBearerValidatorCallbackHandler":             starts,
		"sasl.login.callback.handler.class=" + kafkas + "oauthbearer.OAuthBearerLoginCallbackHandler":                             starts,
		"ssl.engine.factory.class=" + kafkas + "ssl.DefaultSslEngineFactory":                                                      starts,
	} {
		b, _, err := ParseBroker(minimal(append(common, strings.FieldsFunc(lines, func(c rune) bool { return c == '\n' })...)...), false)
		if err != nil || !effect(b) {
			t.Errorf("%s: %v", lines, err)
		}
	}
	for line, want := range map[string]string{
		own + "plain.sasl.server.callback.handler.class=com.example.Ldap":                  "a security setting that is not enforced",
		oauth + "server.callback.handler.class=" + kafkas + "x.PlainServerCallbackHandler": "a security setting that is not enforced",
		"super.users=admin\nauthorizer.class.name=" + aclAuthorizer:                        "admin is no principal",
		own + "plain.ssl.client.auth=required":                                             "cannot be set with this prefix; set ssl.client.auth",
		own + "PLAIN.sasl.jaas.config=x required;":                                         "has a mechanism with capital letters",
		own + "connections.max.reauth.ms=soon":                                             "not a whole number",
		"sasl.mechanism.inter.broker.protocol=OAUTHBEARER":                                 "has no address at which brokers get tokens",
	} {
		if _, _, err := ParseBroker(minimal(append(common, strings.Split(line, "\n")...)...), false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

// A system property counts only in a section that is used, and a damaged file is one problem.
func TestProblemsOfJAASFiles(t *testing.T) {
	const server = "KafkaServer { " + plainModule + "username=a password=b user_a=b"
	for text, want := range map[string]string{
		server + `; }; KafkaClient { Krb5LoginModule required ticketCache="${user.home}/x"; };`: "",
		server + ` user_c="${secret}"; };`:                                               "section KafkaServer: the option user_c refers to a system property",
		server + "; }; Client { " + digestModule + `username=a password="${secret}"; };`: "section Client: the option password refers",
		server + "; }": "there is no ;",
	} {
		path := filepath.Join(t.TempDir(), "jaas.conf")
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, _, err := ParseBroker(minimal(jaasFile+"="+path, "listeners=SASL_PLAINTEXT://h:1", "security.inter.broker.protocol=SASL_PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN"), false)
		problems, _ := errors.AsType[Problems](err)
		if (err == nil) != (want == "") || err != nil && (len(problems) != 1 || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want only %q", text, err, want)
		}
	}
}

func TestSectionsOfZooKeepersClient(t *testing.T) {
	const login, ticket = "username=kafka password=secret; };", `Client { Krb5LoginModule required keyTab=k principal="kafka/h"; };`
	for _, test := range []struct{ file, line, want string }{
		{"Client { " + digestModule + login, "", "kafka secret"},
		{"Client { " + plainModule + login, "", "kafka secret"},
		{"Client { " + kafkas + "scram.ScramLoginModule required " + login, "", "kafka secret"},
		{"Client {};", "", " "},
		{"Client { com.example.Vault required; };", "zookeeper.sasl.client=false", " "},
		{"Client { com.example.Vault required; };", "", "has the Java class com.example.Vault in its section Client; use DigestLoginModule"},
		{ticket, "", "kafka/h  to "},
		{ticket, "zookeeper.sasl.client.username=zk", "kafka/h  to zk"},
		{ticket, "zookeeper.server.principal=zk/all@R", "kafka/h  to zk/all"},
	} {
		b, _, err := ParseBroker(minimal(JAASText+"="+test.file, test.line), false)
		got := b.ZooKeeperUser + " " + b.ZooKeeperPassword
		if b.ZooKeeperKerberos != nil {
			got += " to " + b.ZooKeeperKerberos.Peer
		}
		if err == nil && got != test.want || err != nil && (len(test.want) < 30 || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %q, %v", test, got, err)
		}
	}
}

// ZooKeeper's server runs with each of these lines.
func TestSecurityValuesOfZooKeeper(t *testing.T) {
	const secure = "secureClientPort=2281\nssl.keyStore.location=k\nssl.trustStore.location=t\n"
	users := func(want string) func(c *Zoo) bool {
		return func(c *Zoo) bool { return fmt.Sprint(c.Passwords) == want }
	}
	for lines, effect := range map[string]func(c *Zoo) bool{
		JAASText + "=Server { " + plainModule + "username=a password=b user_a=b; };":             users("map[a:b]"),
		JAASText + "=Server { " + digestModule + "user_a=b; " + digestModule + "user_c=d; };":    users("map[a:b c:d]"),
		JAASText + "=Server {}; KafkaServer { " + plainModule + "user_a=b; };":                   users("map[]"),
		"ssl.quorum.protocol=TLS\nssl.protocol=TLSv1.1\nssl.clientAuth=\nssl.quorum.clientAuth=": func(c *Zoo) bool { return c.TLS == nil },

		secure + "ssl.quorum.crl=true\nsslQuorum=false":                                                              users("map[]"),
		secure + "ssl.client.enable=true\nssl.switch=on\nssl.key.password=x\nssl.endpoint.identification.algorithm=": users("map[]"),
		"ssl.ocsp=true\nDigestAuthenticationProvider.digestAlg=SHA\nauthProvider=x.Y":                                users("map[]"),
		"allowSaslFailedClients=no\nssl.quorum.hostnameVerification=No":                                              func(c *Zoo) bool { return !c.KeepFailedLogins },

		secure + "ssl.protocol=tls":     func(c *Zoo) bool { return c.TLS.MinVersion == 0 && c.TLS.MaxVersion == 0 },
		secure + "ssl.protocol=tlsv1.2": func(c *Zoo) bool { return c.TLS.MaxVersion == tls.VersionTLS12 },
		secure + "ssl.clientAuth=":      func(c *Zoo) bool { return c.TLS.ClientAuth == tls.RequireAndVerifyClientCert },
	} {
		values := map[string]string{"dataDir": "/d"}
		for line := range strings.SplitSeq(lines, "\n") {
			name, value, _ := strings.Cut(line, "=")
			values[name] = value
		}
		if c, _, err := ParseZoo(values, false); err != nil || !effect(c) {
			t.Errorf("%s: %v", lines, err)
		}
	}
}

// testdata/password-of-kafka is from the PasswordEncoder of Kafka 3.9.2, with the secret "geheim".
func TestDynamicPasswords(t *testing.T) {
	const name = "listener.name.ssl.ssl.keystore.password"
	static := func(lines ...string) map[string]string { return minimal(append(lines, "listeners=SSL://h:1")...) }
	kafkas, err := os.ReadFile("testdata/password-of-kafka")
	must.NoError(t, err)
	ours, err := BrokerLayers{Static: static("password.encoder.secret=geheim")}.Encrypted(map[string]string{name: "größe"})
	must.NoError(t, err)
	for _, stored := range []string{string(kafkas), ours[name]} {
		for line, want := range map[string]string{
			"password.encoder.secret=geheim": "größe", "password.encoder.old.secret=geheim": "größe", "password.encoder.secret=other": "",
		} {
			stores, err := BrokerLayers{Static: static(line), Dynamic: map[string]string{name: stored}}.Stores()
			if stores["SSL"].KeyPassword != want || (err == nil) != (want != "") {
				t.Errorf("%s: %+v, %v", line, stores, err)
			}
		}
	}
	if _, err := (BrokerLayers{Static: static()}).Encrypted(map[string]string{name: "x"}); !strings.Contains(fmt.Sprint(err), "set password.encoder.secret") {
		t.Errorf("without a secret: %v", err)
	}
}

func TestWarningForFileThatATextReplaces(t *testing.T) {
	s := &settings{table: brokerKeys, values: map[string]string{"ssl.truststore.certificates": "text", "listener.name.a.ssl.truststore.location": "file"}}
	s.tlsOf(cluster.Endpoint{Listener: "A", Protocol: "SSL"})
	if said := fmt.Sprint(s.warnings); !strings.Contains(said, "is not read for listener A, because ssl.truststore.certificates") {
		t.Errorf("warnings: %s", said)
	}
}
