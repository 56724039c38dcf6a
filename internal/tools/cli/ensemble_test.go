package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/doctor"
	"understudy/internal/tools/fleet"
)

// startMember runs a member in this process, with a zoo.cfg.
func startMember(t *testing.T, zooCfg map[string]string) *member.Server {
	t.Helper()
	settings, _, err := config.ParseZoo(zooCfg, true)
	must.NoError(t, err)
	running, err := member.Start(t.Context(), server.Member(settings, slog.New(slog.DiscardHandler)))
	must.NoError(t, err)
	return running
}

func stopMember(t *testing.T, running *member.Server) {
	t.Helper()
	if err := running.Stop(context.Background()); err != nil {
		t.Error(err)
	}
}

// TestSecureMember reads a znode that only alice can read, with the configurations of ZooKeeper's
// and Kafka's tools and with a profile.
func TestSecureMember(t *testing.T) {
	dir, ca := t.TempDir(), testkeys.New(t)
	keys, jaas := filepath.Join(dir, "keys.pem"), filepath.Join(dir, "jaas")
	ca.Issue(keys, "127.0.0.1")
	const module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
	if err := os.WriteFile(jaas, []byte("Server { "+module+` user_alice="secret"; }; Client { `+module+` username="alice" password="secret"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	running := startMember(t, map[string]string{
		"dataDir": t.TempDir(), "secureClientPort": "0", "secureClientPortAddress": "127.0.0.1", "ssl.keyStore.location": keys, "ssl.trustStore.location": ca.Path,
		"java.security.auth.login.config": jaas, "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
	})
	defer stopMember(t, running)

	login := "java.security.auth.login.config=" + jaas
	theirs := []string{"zookeeper.client.secure=true", "zookeeper.ssl.keyStore.location=" + keys, "zookeeper.ssl.trustStore.location=" + ca.Path, login}
	kafkas := []string{"zookeeper.ssl.client.enable=true", "zookeeper.ssl.keystore.location=" + keys, "zookeeper.ssl.truststore.location=" + ca.Path, login}
	file := func(name string, lines ...string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	tool := func(name string, args ...string) string {
		var output bytes.Buffer
		status := tools.Find(name).Run(t.Context(), args, tools.Terminal{In: strings.NewReader(""), Out: &output, Err: &output})
		return fmt.Sprintf("%sexit status %d", output.String(), status)
	}
	profile := file("profile.properties", append(theirs, "zookeeper.connect="+running.Addr())...)
	if got := runCommand(t, "znode -c "+profile+" create /private kept sasl:alice:cdrwa", ""); got != "Created /private\n" {
		t.Fatal(got)
	}
	if state := admin.AskEnsemble(t.Context(), zkclient.Config{Servers: running.Addr()}); !state[0].Foreign {
		t.Errorf("without TLS, the coordinator is %+v", state[0])
	}
	for name, got := range map[string]string{
		"a profile":       runCommand(t, "znode -c "+profile+" get /private", ""),
		"zkCli":           tool("zkCli", "-client-configuration", file("client.properties", theirs...), "-server", running.Addr(), "get", "/private"),
		"zookeeper-shell": tool("zookeeper-shell", running.Addr(), "-zk-tls-config-file", file("tls.properties", kafkas...), "get", "/private"),
		"JVM flags": func() string {
			t.Setenv("CLIENT_JVMFLAGS", "-Xmx64m -D"+strings.Join(theirs, " -D"))
			return tool("zkCli", "-server", running.Addr(), "get", "/private")
		}(),
	} {
		if !strings.Contains(got, "kept\n") {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

// TestRollOneMember restarts a member at its address.
func TestRollOneMember(t *testing.T) {
	zooCfg := map[string]string{"dataDir": t.TempDir(), "clientPort": "0", "clientPortAddress": "127.0.0.1"}
	running := startMember(t, zooCfg)
	defer func() { stopMember(t, running) }()
	address := running.Addr()
	ensemble, err := admin.FindEnsemble(t.Context(), address)
	must.NoError(t, err)
	restarts := 0
	r := &ensembleRoller{pace: pace{limit: time.Minute, progress: t.Output()}, ensemble: ensemble, out: t.Output()}
	r.restart = func(context.Context, string) error {
		restarts++
		stopMember(t, running)
		_, zooCfg["clientPort"], _ = net.SplitHostPort(address)
		running = startMember(t, zooCfg)
		return nil
	}
	if err := r.run(t.Context()); err == nil || restarts > 0 {
		t.Errorf("the only coordinator was restarted %d times: %v", restarts, err)
	}
	r.downtime = true
	if err := r.run(t.Context()); err != nil || restarts != 1 {
		t.Errorf("%d restarts: %v", restarts, err)
	}
	found := runCommand(t, "doctor "+address, "")
	if !strings.Contains(found, "There is one coordinator.") {
		t.Error(found)
	}
}

// TestRollEnsemble restarts the members of understudy's and Apache's ensembles, the leader last.
func TestRollEnsemble(t *testing.T) {
	longtest.Require(t)
	binary, _, remove, err := fleet.Build(t.Context())
	must.NoError(t, err)
	t.Cleanup(remove)
	for _, program := range []*fleet.Program{fleet.Understudy(binary, ""), foreign.Apache(t)} {
		t.Run(program.Name, func(t *testing.T) {
			f, err := fleet.New(fleet.Options{
				Dir: t.TempDir(), StartTimeout: time.Minute, MemberProgram: func(int) *fleet.Program { return program },
			})
			must.NoError(t, err)
			t.Cleanup(f.KillAll)
			if err := f.Members.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			ensemble, err := admin.FindEnsemble(t.Context(), f.ZooKeeperConnect())
			must.NoError(t, err)
			var modes []string
			r := &ensembleRoller{pace: pace{limit: time.Minute, progress: t.Output()}, ensemble: ensemble, out: t.Output()}
			r.restart = func(ctx context.Context, address string) error {
				state := admin.MemberState{Address: address}
				state.Ask(ctx, ensemble)
				modes = append(modes, state.Mode)
				node := f.Members[slices.IndexFunc(f.Members, func(n *fleet.Node) bool { return n.Addr == address })]
				return errors.Join(node.Stop(ctx), node.Start(ctx))
			}
			if err := r.run(t.Context()); err != nil {
				t.Fatal(err)
			}
			if want := []string{"follower", "follower", "leader"}; !slices.Equal(modes, want) {
				t.Errorf("restarted %v, want %v", modes, want)
			}
			if found := doctor.CheckEnsemble(admin.AskEnsemble(t.Context(), ensemble)); len(found) > 0 {
				t.Error(found)
			}
			f.Members[0].Kill()
			found := doctor.CheckEnsemble(admin.AskEnsemble(t.Context(), ensemble))
			if len(found) != 1 || found[0].Problem != "Coordinators that do not serve: "+f.Members[0].Addr+"." {
				t.Error(found)
			}
		})
	}
}

// The files give one member most of the weight. With the second restart that list counts, and the member is needed.
func TestRollEndsWhenAnEditedListCounts(t *testing.T) {
	longtest.Require(t)
	binary, _, remove, err := fleet.Build(t.Context())
	must.NoError(t, err)
	t.Cleanup(remove)
	dir := t.TempDir()
	f, err := fleet.New(fleet.Options{
		Dir: dir, StartTimeout: time.Minute, MemberProgram: func(int) *fleet.Program { return fleet.Understudy(binary, "") },
	})
	must.NoError(t, err)
	t.Cleanup(f.KillAll)
	if err := f.Members.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*", "zoo.cfg"))
	for _, file := range files {
		lines, err := os.ReadFile(file)
		lines = append(lines, "\ngroup.1=1:2:3\nweight.1=5\n"...)
		if err := errors.Join(err, os.WriteFile(file, lines, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	ensemble, restarts := zkclient.Config{Servers: f.ZooKeeperConnect()}, 0
	r := &ensembleRoller{pace: pace{limit: time.Minute, progress: t.Output()}, ensemble: ensemble, out: t.Output()}
	r.restart = func(ctx context.Context, address string) error {
		node := f.Members[slices.IndexFunc(f.Members, func(n *fleet.Node) bool { return n.Addr == address })]
		err := errors.Join(node.Stop(ctx), node.Start(ctx))
		if restarts++; restarts != 2 || err != nil {
			return err
		}
		return r.poll(ctx, 0, func() string {
			if len(doctor.CallRoll(admin.AskEnsemble(ctx, ensemble)).Needed()) == 0 {
				return "the edited list does not count"
			}
			return ""
		})
	}
	if err := r.run(t.Context()); restarts != 2 || !strings.Contains(fmt.Sprint(err), "there is no quorum") {
		t.Errorf("after %d restarts: %v", restarts, err)
	}
}
