package service_test

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/schemas/service"
	"understudy/internal/security/keystore"
	"understudy/internal/security/throwaway"
)

// public is a listener on loopback that names the address of all interfaces.
type public struct{ net.Listener }

func (p public) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4zero, Port: p.Listener.Addr().(*net.TCPAddr).Port}
}

func listenPublicly(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	return public{listener}
}

func login(user, password string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(user, password) }
}

func TestASecuredClusterStaysClosed(t *testing.T) {
	s := newStage(t, understudy.Config{Listeners: []understudy.Listener{{Protocol: "SASL_PLAINTEXT"}}})
	config := s.config()
	if _, err := service.Start(config); !errors.Is(err, service.ErrOpensCluster) {
		t.Errorf("without passwords: %v", err)
	}
	config.Passwords, config.Listener = map[string]string{"ann": "secret"}, listenPublicly(t)
	if _, err := service.Start(config); !errors.Is(err, service.ErrClearPasswords) {
		t.Errorf("without TLS: %v", err)
	}

	folder := t.TempDir()
	trust, err := throwaway.Write(folder, "localhost", "ann")
	must.NoError(t, err)
	config.TLS, config.Listener = &keystore.TLS{Keys: keystore.Files{KeyPath: filepath.Join(folder, throwaway.Server)}}, listenPublicly(t)
	i := start(t, config)
	i.http.Transport = &http.Transport{TLSClientConfig: trust}
	for name, change := range map[string]func(*http.Request){
		"no login": func(*http.Request) {}, "wrong password": login("ann", "secre"), "unknown user": login("bob", ""),
		"no TLS": func(r *http.Request) { r.SetBasicAuth("ann", "secret"); r.URL.Scheme = "http" },
	} {
		for _, path := range []string{"/subjects/s/versions", "/"} {
			if a := i.call("POST", path, bodyOf("a"), change); a.fields.Code != 401 && (name != "no TLS" || a.status == 200) {
				t.Errorf("%s: %+v", name, a)
			}
		}
	}
	if a := i.call("POST", "/subjects/s/versions", bodyOf("b"), login("ann", "secret")); a.fields.ID != 1 {
		t.Errorf("with the password: %+v", a)
	}

	// Client certificates are a login, too.
	config.Passwords, config.Listener = nil, nil
	config.TLS.ClientAuth, config.TLS.Keys.TrustPath = tls.RequireAndVerifyClientCert, filepath.Join(folder, throwaway.Authority)
	i = start(t, config)
	i.http.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trust.RootCAs}}
	if a := i.call("GET", "/subjects", ""); a.status != 0 {
		t.Errorf("without a certificate: %+v", a)
	}
	i.http.Transport = &http.Transport{TLSClientConfig: trust}
	i.expect("GET", "/subjects", "", `["s"]`)

	config.Client = []kgo.Opt{kgo.SeedBrokers(s.Kafka()...), kgo.SASL(plain.Auth{User: "admin", Pass: "wrong"}.AsMechanism())}
	if err := start(t, config).Ready(harness.Limited(t)); err == nil || !strings.Contains(err.Error(), "SASL_AUTHENTICATION_FAILED") {
		t.Errorf("with a wrong login at the brokers: %v", err)
	}
}

func TestWebsitesCannotUseALocalRegistry(t *testing.T) {
	i := newStage(t, understudy.Config{}).start()
	for _, test := range []struct {
		header, value string
		want          int
	}{
		{"Host", "rebound.example.com", 403}, {"Origin", "https://example.com", 403}, {"Sec-Fetch-Site", "cross-site", 403},
		{"Content-Type", "text/plain", 415}, {"Content-Type", "application/json; charset=utf-8", 200},
		{"Host", "localhost:8081", 200}, {"Host", "[::1]:8081", 200}, {"Host", "host.docker.internal", 200},
	} {
		a := i.call("POST", "/subjects/s/versions", bodyOf("a"), func(r *http.Request) {
			if r.Header.Set(test.header, test.value); test.header == "Host" {
				r.Host = test.value
			}
		})
		if a.status != test.want {
			t.Errorf("%s: %s: %+v", test.header, test.value, a)
		}
	}
}

func TestTheRightsThatARegistryNeeds(t *testing.T) {
	s := newStage(t, understudy.Config{
		Listeners: []understudy.Listener{{Protocol: "SASL_PLAINTEXT"}}, Users: map[string]string{"registry": "secret"},
		Properties: map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "offsets.topic.num.partitions": "1"},
	})
	config := s.config()
	config.Client = []kgo.Opt{kgo.SeedBrokers(s.Kafka()...), kgo.SASL(plain.Auth{User: "registry", Pass: "secret"}.AsMechanism())}
	config.Passwords = map[string]string{"ann": "secret"}
	i := start(t, config)
	allow := func(acls *kadm.ACLBuilder) {
		_, err := s.admin.CreateACLs(t.Context(), acls.Allow("User:registry").ResourcePatternType(kadm.ACLPatternLiteral))
		must.NoError(t, err)
	}
	await := func(want string) {
		harness.Until(t, want, func() error {
			if a := i.call("POST", "/subjects/s/versions", bodyOf("a"), login("ann", "secret")); !strings.Contains(a.body, want) {
				return errors.New(a.body)
			}
			return nil
		})
	}
	await("TOPIC_AUTHORIZATION_FAILED")
	allow(kadm.NewACLs().Topics(service.DefaultTopic).Operations(kadm.OpCreate, kadm.OpRead, kadm.OpWrite, kadm.OpDescribeConfigs))
	await("GROUP_AUTHORIZATION_FAILED")
	allow(kadm.NewACLs().Groups(service.DefaultGroup).Operations(kadm.OpDescribe))
	await(`"id":1,`)
}

func TestAStartWarnsIfWritesWouldBeRefused(t *testing.T) {
	s := newStage(t, understudy.Config{
		Listeners: []understudy.Listener{{Protocol: "SASL_PLAINTEXT"}}, Users: map[string]string{"registry": "secret"},
		Properties: map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "offsets.topic.num.partitions": "1"},
	})
	s.createTopic(1, nil)
	var log strings.Builder // only Ready logs
	config := s.config()
	config.Client = []kgo.Opt{kgo.SeedBrokers(s.Kafka()...), kgo.SASL(plain.Auth{User: "registry", Pass: "secret"}.AsMechanism())}
	config.Passwords, config.Logger = map[string]string{"ann": "secret"}, slog.New(slog.NewTextHandler(&log, nil))
	i := start(t, config)
	allow := func(acls *kadm.ACLBuilder) {
		_, err := s.admin.CreateACLs(t.Context(), acls.Allow("User:registry").ResourcePatternType(kadm.ACLPatternLiteral))
		must.NoError(t, err)
	}
	await := func(want string) {
		harness.Until(t, "the warning "+want, func() error {
			log.Reset()
			if err := i.Ready(t.Context()); err != nil || !strings.Contains(log.String(), want) || want == "" && log.Len() > 0 {
				return errors.Join(err, errors.New(log.String()))
			}
			return nil
		})
	}
	allow(kadm.NewACLs().Topics(service.DefaultTopic).Operations(kadm.OpRead))
	await("the right Write")
	allow(kadm.NewACLs().Topics(service.DefaultTopic).Operations(kadm.OpWrite))
	await("read its settings")
	allow(kadm.NewACLs().Topics(service.DefaultTopic).Operations(kadm.OpDescribeConfigs))
	await("cleanup.policy")
	harness.ConfigureTopics(t, s.admin, compacted, service.DefaultTopic)
	await("GROUP_AUTHORIZATION_FAILED")
	allow(kadm.NewACLs().Groups(service.DefaultGroup).Operations(kadm.OpDescribe))
	await("")
}
