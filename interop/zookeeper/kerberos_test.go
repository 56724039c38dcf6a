package zookeeper

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

// TestKerberos makes zkCli log in with a ticket. It must get the same from Apache ZooKeeper, which has
// the same zoo.cfg and JAAS file.
func TestKerberos(t *testing.T) {
	realm := foreign.NewRealm(t)
	jaas := harness.WriteFile(t, t.TempDir(), "jaas.conf", fmt.Sprintf("Server { %s }; Client { %s };", realm.Module(t, "zookeeper/localhost"), realm.Module(t, "hbase/h")))
	options := "-Djava.security.krb5.conf=" + realm.Config + " -Djava.security.auth.login.config=" + jaas
	t.Setenv("JDK_JAVA_OPTIONS", options)
	for user, zooCfg := range map[string]map[string]string{
		"hbase/h@EXAMPLE.COM": {},
		"hbase":               {"kerberos.removeHostFromPrincipal": "true", "kerberos.removeRealmFromPrincipal": "true", "sessionRequireClientSASLAuth": "true"},
	} {
		zooCfg["authProvider.1"] = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
		const commands = "create /private secret auth::cdrwa\ngetAcl /private\nget /private\nwhoami\n"
		want := zkCli(t, options, startProgram(t, foreign.Apache(t), zooCfg), commands)
		maps.Copy(zooCfg, map[string]string{"clientPort": "0", "clientPortAddress": "127.0.0.1", "java.security.krb5.conf": realm.Config, "java.security.auth.login.config": jaas})
		got := zkCli(t, options, coordinatorWith(t, zooCfg), commands)
		if got != want || !strings.Contains(got, "'sasl,'"+user+"\n") {
			t.Errorf("%s with Apache's server:\n%s\nwith ours:\n%s", user, want, got)
		}
	}
}

// TestKerberosBetweenMembers: of all who get a ticket from MIT's KDC, only services on the members'
// hosts are admitted.
func TestKerberosBetweenMembers(t *testing.T) {
	realm := foreign.NewRealm(t)
	service := realm.Module(t, "zookeeper/localhost")
	all := []*machine{newMachine(t, 1), newMachine(t, 2), newMachine(t, 3)}
	zooCfg := []string{
		"quorum.auth.enableSasl=true", "quorum.auth.learnerRequireSasl=true", "quorum.auth.serverRequireSasl=true",
		"quorum.auth.kerberos.servicePrincipal=zookeeper/_HOST", "java.security.krb5.conf=" + realm.Config,
	}
	for _, m := range all {
		m.line = strings.Replace(m.line, "127.0.0.1", "localhost", 1)
		zooCfg = append(zooCfg, m.line)
	}
	start := func(m *machine, module string) {
		jaas := harness.WriteFile(t, t.TempDir(), "jaas.conf", fmt.Sprintf("QuorumServer { %s }; QuorumLearner { %s };", service, module))
		m.start(append(zooCfg, "java.security.auth.login.config="+jaas)...)
	}
	for _, m := range all {
		start(m, service)
	}
	all[0].shell("create /kept value", "/kept")
	all[2].shell("get /kept", "value")

	for _, stranger := range []string{"alice", "zookeeper/elsewhere"} {
		all[0].stop() // it logs one refusal for an address
		all[2].stop()
		start(all[0], service)
		start(all[2], realm.Module(t, stranger))
		all[0].awaitLog(stranger + " is no service on a host of the server.N lines")
	}
	all[2].stop()
	start(all[2], service)
	all[2].shell("set /kept later\nget /kept", "later")
}
