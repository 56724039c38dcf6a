package console

import (
	"io"
	"net/http"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/console/consoletest"
)

const stacksPath = "/debug/pprof/goroutine"

var someStacks = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "goroutine 1") })

func TestProfilesNeedAnAdministrator(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s, keys, trusting := securedStage(t, 1)
	public := local(s.console(Config{Address: everywhere, TLS: keys, Profiles: someStacks}))
	nearby := local(s.console(Config{TLS: keys, Profiles: someStacks}))
	for _, test := range []struct {
		url, text string
		status    int
	}{
		{"https://root:crown@" + public, "goroutine 1", http.StatusOK},
		{"http://root:crown@" + nearby, "goroutine 1", http.StatusOK},
		{"http://root:crown@" + public, "only accepted over TLS", http.StatusForbidden},
		{"https://root:hat@" + public, "does not accept", http.StatusUnauthorized},
		{"https://alice:rabbit@" + public, "may alter the cluster", http.StatusForbidden},
		{"https://" + public, "Log in", http.StatusUnauthorized},
		{"http://" + nearby, "Log in", http.StatusUnauthorized},
	} {
		consoletest.NewReader(t, test.url, trusting.Clone()).Sees(stacksPath).Is(test.status, test.text)
	}
	must(t, s.KillBroker(1))
	consoletest.NewReader(t, "http://"+nearby, nil).Sees(stacksPath, "No broker runs")
}

func TestProfilesWithoutUsers(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, map[string]string{"zookeeper.session.timeout.ms": "6000"})
	s.reader(Config{Address: everywhere, Profiles: someStacks}).Sees(stacksPath).Is(http.StatusForbidden, "use a loopback address")
	r := s.reader(Config{Profiles: someStacks})
	r.Sees(stacksPath, "goroutine 1")

	must(t, s.KillBroker(1))
	r.Sees("/", "what the coordinators know")
	r.Sees(stacksPath, "goroutine 1")
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: s.ZooKeeper()})
	must(t, err)
	defer session.Close()
	must(t, session.Do(t.Context(), zkclient.SetACL("/", jute.ReadOnlyACL, -1)).Err)
	r.Sees(stacksPath, "Only users who may alter")
}

// A coordinator's console gets in without a login, which its visitors would need. Brokers under a chroot look like none.
func TestEnsembleThatRequiresALogin(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s, keys, _ := securedStage(t, 1)
	config := Config{TLS: keys, Profiles: someStacks, Logins: EnsembleLogins{
		Required: true, SuperUsers: []string{"admin", "kerberized"}, Passwords: map[string]string{"admin": "a", "kafka": "k"},
	}}
	r := s.reader(config)
	r.Sees("/", "Name Password").Lacks("secret")
	r.Posts("/login", "user", "root", "password", "crown", "next", "/znodes/brokers/topics").Is(http.StatusOK, "secrets")

	open := newStage(t, 1, nil)
	open.reader(config).Sees("/znodes/", "brokers")

	withoutBrokers := zkclient.Config{Servers: s.ZooKeeper() + "/config"}
	server, err := Start(Config{Address: "127.0.0.1:0", Ensemble: withoutBrokers, Profiles: someStacks, Logins: config.Logins})
	must(t, err)
	defer server.Stop(t.Context())
	for _, path := range []string{"/", "/elections", "/znodes/topics"} {
		consoletest.NewReader(t, "http://"+local(server), nil).Sees(path).Is(http.StatusForbidden, "require a login").Lacks("secret")
	}
	for _, user := range []string{"", "admin:k@", "kafka:k@"} {
		consoletest.NewReader(t, "http://"+user+local(server), nil).Sees(stacksPath).Is(http.StatusForbidden, "superUser")
	}
	consoletest.NewReader(t, "http://kerberized:@"+local(server), nil).Sees(stacksPath).Is(http.StatusBadRequest, "a password")
	consoletest.NewReader(t, "http://admin:a@"+local(server), nil).Sees(stacksPath, "goroutine 1")
}

func TestProfileDoesNotDelayAStop(t *testing.T) {
	t.Parallel()
	began := make(chan struct{})
	server := newStage(t, 1, nil).console(Config{Profiles: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
	})})
	stopped := make(chan error)
	go func() {
		<-began
		stopped <- server.Stop(t.Context())
	}()
	consoletest.NewReader(t, "http://"+local(server), nil).Sees(stacksPath).Is(http.StatusOK, "")
	must(t, <-stopped)
}
