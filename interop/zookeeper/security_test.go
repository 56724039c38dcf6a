package zookeeper

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/fleet"
)

// TestSecurity connects zkCli, kazoo and Curator with certificates and passwords. zkCli and kazoo
// must get the same from Apache ZooKeeper, which has the same zoo.cfg and JAAS file.
func TestSecurity(t *testing.T) {
	users := newUsers(t, "alice", "bob")
	ours, apache := users.server(t, nil), users.server(t, foreign.Apache(t))
	for _, run := range []struct{ user, commands string }{
		{"alice", "create /private secret auth::cdrwa\ngetAcl /private\nwhoami\ncreate /shared x x509:CN=bob:r,sasl:alice:cdrwa\ngetAcl /shared\n" +
			"create /none x x509:bob:r\ncreate /none x sasl:a@b@c:r\nget /private\naddauth x509 x\n"},
		{"bob", "get /private\nget /shared\nsetAcl /shared sasl:bob:r\nwhoami\n"},
	} {
		got, want := users.zkCli(t, run.user, ours, run.commands), users.zkCli(t, run.user, apache, run.commands)
		if got != want || !strings.Contains(got, run.user) {
			t.Errorf("%s with Apache's server:\n%s\nwith ours:\n%s", run.user, want, got)
		}
	}

	for _, addr := range []string{ours, apache} {
		t.Setenv("CLIENT_JVMFLAGS", users.options("alice"))
		var output strings.Builder
		terminal := tools.Terminal{In: strings.NewReader(""), Out: &output, Err: &output}
		if status := tools.Find("zkCli").Run(t.Context(), []string{"-server", addr, "get", "/private"}, terminal); status != 0 || !strings.Contains(output.String(), "secret\n") {
			t.Errorf("our zkCli as alice: exit status %d\n%s", status, output.String())
		}
	}

	python := foreign.Python(t, "kazoo==2.11.0", "pure-sasl==0.6.2")
	ctx := harness.Limited(t)
	for _, addr := range []string{ours, apache} {
		report(t, exec.CommandContext(ctx, python, "testdata/kazoo_security.py", addr, users.file("bob.pem"), users.authority, "bob", password("bob")))
	}
	command := curator(ctx, t, ours)
	command.Env = append(os.Environ(), "JDK_JAVA_OPTIONS="+users.options("alice"))
	report(t, command)
}

// users have certificates, and passwords for SASL.
type users struct {
	dir, authority string
}

func newUsers(t *testing.T, names ...string) *users {
	t.Helper()
	ca := testkeys.New(t)
	u := &users{t.TempDir(), ca.Path}
	ca.Issue(u.file("server.pem"), "server")
	server := "Server { org.apache.zookeeper.server.auth.DigestLoginModule required"
	for _, name := range names {
		ca.Issue(u.file(name+".pem"), name)
		server += fmt.Sprintf(" user_%s=%q", name, password(name))
		harness.WriteFile(t, u.dir, name+".jaas", fmt.Sprintf("Client { org.apache.zookeeper.server.auth.DigestLoginModule required username=%q password=%q; };", name, password(name)))
	}
	harness.WriteFile(t, u.dir, "server.jaas", server+"; };")
	return u
}

func password(user string) string { return "secret of " + user }

func (u *users) file(name string) string { return filepath.Join(u.dir, name) }

// server starts a server with TLS and SASL, ours or another program, and returns the address of
// its port with TLS.
func (u *users) server(t *testing.T, program *fleet.Program) (addr string) {
	t.Helper()
	settings := map[string]string{
		"secureClientPortAddress": "127.0.0.1", "ssl.keyStore.location": u.file("server.pem"), "ssl.trustStore.location": u.authority,
		"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
	}
	if program == nil {
		settings["secureClientPort"], settings["java.security.auth.login.config"] = "0", u.file("server.jaas")
		settings["znode.container.checkIntervalMs"], settings["extendedTypesEnabled"] = "1000", "true"
		return coordinatorWith(t, settings)
	}
	address := porttest.Address(t)
	_, settings["secureClientPort"], _ = net.SplitHostPort(address)
	settings["serverCnxnFactory"] = "org.apache.zookeeper.server.NettyServerCnxnFactory"
	t.Setenv("JDK_JAVA_OPTIONS", "-Djava.security.auth.login.config="+u.file("server.jaas"))
	startProgram(t, program, settings)
	return address
}

// startProgram starts another program than ours with a zoo.cfg, and returns the address of its client
// port.
func startProgram(t *testing.T, program *fleet.Program, settings map[string]string) (addr string) {
	t.Helper()
	return harness.StartFleet(t, fleet.Options{Program: program, Members: 1, Brokers: fleet.NoBrokers, MemberProperties: settings}).Members[0].Addr
}

// options makes ZooKeeper's Java client connect as a user.
func (u *users) options(user string) string {
	return strings.Join([]string{
		"-Dzookeeper.client.secure=true", "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
		"-Dzookeeper.ssl.keyStore.location=" + u.file(user+".pem"), "-Dzookeeper.ssl.trustStore.location=" + u.authority,
		"-Djava.security.auth.login.config=" + u.file(user+".jaas"), "-Dzookeeper.fips-mode=false", // which has no DIGEST-MD5
	}, " ")
}

func (u *users) zkCli(t *testing.T, user, addr, commands string) string {
	t.Helper()
	return zkCli(t, u.options(user), addr, commands)
}

// zkCli runs commands of ZooKeeper's command line with options for Java, and returns the lines that it
// prints, sorted: the order of ACL entries and identities means nothing.
func zkCli(t *testing.T, options, addr, commands string) string {
	t.Helper()
	ctx := harness.Limited(t)
	command := foreign.ZKCli(ctx, t, addr)
	command.Env = append(os.Environ(), "JDK_JAVA_OPTIONS="+options)
	command.Stdin = strings.NewReader(commands + "quit\n")
	lines := strings.Split(normalized(harness.CombinedOutput(t, command)), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
