package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
)

func TestLoadZoo(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "zoo.cfg")
	text := "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=" + dir + "\nclientPort=2181\n4lw.commands.whitelist=ruok, srvr\n" +
		"server.1=one:2888:3888\nserver.2=[fe80::2]:2888:3888:participant;2181\nserver.3=three:2888:3888;0.0.0.0:2182\nautopurge.purgeInterval=1\n"
	for name, content := range map[string]string{path: text, filepath.Join(dir, "myid"): "2\n"} {
		must.NoError(t, os.WriteFile(name, []byte(content), 0o600))
	}
	c, warnings, err := LoadZoo(path, nil, true)
	must.NoError(t, err)
	want := Member{Host: "fe80::2", QuorumPort: 2888, ElectionPort: 3888, ClientPort: 2181}
	if c.MyID != 2 || c.Members[2] != want || len(c.Members) != 3 || c.ClientPort != 2181 || c.MinSessionTimeout != 4*time.Second ||
		c.MaxSessionTimeout != 40*time.Second || !reflect.DeepEqual(c.FourLetterWhitelist, []string{"ruok", "srvr"}) || c.DataLogDir != dir {
		t.Errorf("got %+v", c)
	}
	if len(warnings) != 1 || warnings[0].Key != "autopurge.purgeInterval" {
		t.Errorf("got %v", warnings)
	}
	if c, _, err := LoadZoo(path, []string{"myid=3", "clientPort=2182"}, true); err != nil || c.MyID != 3 || c.ClientHost != "0.0.0.0" {
		t.Errorf("got %+v %v", c, err)
	}
}

// TestDynamicConfigFile reads the lists of members that Apache ZooKeeper, its operators for Kubernetes
// and people write.
func TestDynamicConfigFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "zoo.cfg.dynamic.100000000")
	parse := func(list string, extra ...string) (*Zoo, error) {
		must.NoError(t, os.WriteFile(path, []byte(list), 0o600))
		values := map[string]string{
			"dataDir": dir, "initLimit": "5", "syncLimit": "2", "myid": "2", "dynamicConfigFile": path, "reconfigEnabled": "true", "standaloneEnabled": "false",
		}
		for _, line := range extra {
			name, value, _ := strings.Cut(line, "=")
			values[name] = value
		}
		c, _, err := ParseZoo(values, true)
		return c, err
	}
	three := "server.1=one:2888:3888:participant;0.0.0.0:2181\nserver.2=two:2888:3888:participant;127.0.0.1\\:2182\nserver.3=three\\:2888\\:3888;2183\n"
	c, err := parse(three + "version=100000000\n")
	if err != nil || len(c.Members) != 3 || c.MyID != 2 || c.ClientHost != "127.0.0.1" || c.ClientPort != 2182 || c.Members[3].Host != "three" {
		t.Errorf("%+v, %v", c, err)
	}
	if want := strings.ReplaceAll(three, "\\", ""); c.Members.Lines() != strings.Replace(want, "3888;2183", "3888:participant;0.0.0.0:2183", 1) || c.ListVersion() != 0x100000000 {
		t.Errorf("/zookeeper/config has %s", c.Members.Lines())
	}
	for _, bad := range []struct{ list, extra, want string }{
		{"", "", "dynamicConfigFile=" + path + ": has no server.N line"},
		{three, "server.1=one:2888:3888", "server.1=one:2888:3888: is set beside dynamicConfigFile=" + path},
		{three + "clientPort=2181\n", "", "clientPort: does not belong into " + path},
		{strings.ReplaceAll(strings.ReplaceAll(three, ":participant", ":observer"), "3888;", "3888:observer;"), "", "are all observers"},
		{three, "dynamicConfigFile=" + path + ".next", "dynamicConfigFile=" + path + ".next: cannot be read"},
	} {
		if _, err := parse(bad.list, strings.Fields(bad.extra)...); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%q %s\n got  %v\n want %s", bad.list, bad.extra, err, bad.want)
		}
	}
}

// The role in a member's server line counts, as with Apache's server.
func TestObserver(t *testing.T) {
	for peerType, warnings := range map[string]int{"participant": 1, "observer": 0} {
		c, got, err := ParseZoo(map[string]string{
			"dataDir": t.TempDir(), "initLimit": "5", "syncLimit": "5", "myid": "2", "peerType": peerType, "clientPort": "2181",
			"server.1": "one:2888:3888", "server.2": "two:2888:3888:observer",
		}, true)
		if err != nil || len(got) != warnings || !c.Members[2].Observer || c.Members[1].Observer {
			t.Errorf("peerType=%s: %+v, %v, %v", peerType, c, got, err)
		}
		if want := "server.1=one:2888:3888:participant\nserver.2=two:2888:3888:observer\n"; c != nil && c.Members.Lines() != want {
			t.Errorf("/zookeeper/config has %s", c.Members.Lines())
		}
	}
}

func TestStandaloneMember(t *testing.T) {
	c, _, err := ParseZoo(map[string]string{"dataDir": "/d", "clientPort": "2181", "clientPortAddress": "127.0.0.1"}, true)
	if err != nil || c.MyID != 1 || len(c.Members) != 0 || c.TickTime != 3*time.Second || c.ClientHost != "127.0.0.1" || c.MaxClientConnections != 60 {
		t.Errorf("got %+v %v", c, err)
	}
}

func TestBadZooValues(t *testing.T) {
	three := "server.1=a:1:2 server.2=b:1:2 server.3=c:1:2 initLimit=5 syncLimit=5 myid=1 "
	for _, c := range []struct{ lines, want string }{
		{"clientPort=70000", "clientPort=70000: must be at most 65535; give a value from 0 to 65535"},
		{"tickTime=0", "tickTime=0: must be at least 1; give 1 or more"},
		{"tickTime=2s", "tickTime=2s: not a whole number; give digits only, without a unit"},
		{"minSessionTimeout=5000 maxSessionTimeout=4000", "minSessionTimeout=5000: is above maxSessionTimeout; give at most 4000"},
		{"clientPortAddress=h", "clientPortAddress=h: is set without clientPort; set clientPort, for example 2181"},
		{"server.1=a", "server.1=a: is not host:quorumPort:electionPort; write host:quorumPort:electionPort, optionally ;clientPort"},
		{"server.1=a:1:2|b:1:2", "multiAddress.enabled=false: is false, and a member has several addresses; set it to true, or give each member one"},
		{"server.1=a:1:2|b:1:2 multiAddress.enabled=true", ""},
		{"server.x=a:1:2", "server.x=a:1:2: the name of a member is server.N with a number N; write server.1=host:2888:3888"},
		{three + "weight.1=2", "server.1: is in no group; name each participant in one line such as group.1=1:2:3, or remove all groups and weights"},
		{three + "group.1=1:2 group.2=3:4", "group.2=3:4: has 4, which is no participant; name each participant in one line such as group.1=1:2:3, or remove all groups and weights"},
		{three + "group.1=1:2 group.2=3 weight.1=0", ""},
		{three + "group.1=1 weight.1=1", ""},
		{"standaloneEnabled=false", "standaloneEnabled=false: is false, and there is no server.N line; write the lines of all members, or remove standaloneEnabled"},
		{three + "myid=4", "myid=4: there is no server.4 (from --override myid); write the N of this member's server.N line; a member that leaves keeps its line until it is stopped"},
		{three + "server.1=a:1:2;3 clientPort=4", "clientPort=4: differs from this member's server line; remove one of them"},
		{three + "server.3=a:1:2", "server.3=a:1:2: has the address of server.1; give each member an address of its own"},
		{"server.1=a:1:2:observer server.2=b:1:2:observer initLimit=5 syncLimit=5 myid=1", "server.N: are all observers, and none could elect a leader; make at least one of them a participant"},
		{"server.1=a:1:2 server.2=b:1:2 myid=1", "initLimit: is not set, and an ensemble needs it; set it, for example initLimit=10"},
		{"secureClientPort=2281 ssl.clientAuth=none", "ssl.keyStore.location: is not set, and secureClientPort needs a certificate; name a file with a key and a certificate (JKS, PKCS#12 or PEM)"},
		{"client.portUnification=true ssl.keyStore.location=/k", "ssl.trustStore.location: is not set, so that no certificate could be checked; name a file with the certificate of your authority, or set ssl.clientAuth=none"},
		{three + "sslQuorum=true ssl.quorum.clientAuth=none", "ssl.quorum.keyStore.location: is not set, and sslQuorum needs a certificate; name a file with a key and a certificate (JKS, PKCS#12 or PEM)"},
		{"secureClientPort=2281 ssl.keyStore.location=/k ssl.clientAuth=none ssl.crl=true", "ssl.crl=true: a security setting that is not enforced yet (it refuses revoked certificates); remove it to run without this protection"},
		{"sslQuorum=true ssl.quorum.crl=true", "ssl.quorum.crl=true: a security setting that is not enforced yet (it refuses revoked certificates); remove it to run without this protection"},
		{"sessionRequireClientSASLAuth=yes", "sessionRequireClientSASLAuth=yes: neither true nor false; give true or false"},
		{"ssl.newThing=x", "ssl.newThing=[hidden]: a security setting that is not enforced yet (it encrypts or authenticates connections in another way); remove it to run without this protection"},
		{"authProvider.1=org.example.Own", "authProvider.1=org.example.Own: a security setting that is not enforced yet (it adds another way to authenticate than passwords, addresses, certificates and SASL); remove it to run without this protection"},
		{"authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider", ""},
		{"authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider", "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider: is set, and no client can log in; name the JAAS file in java.security.auth.login.config, which is an option of ZooKeeper's JVM"},
		{"enforce.auth.enabled=true", "enforce.auth.schemes: is not set, and enforce.auth.enabled needs it; name the schemes, for example x509,sasl"},
		{"enforce.auth.enabled=true enforce.auth.schemes=ip,x509", "enforce.auth.schemes=ip,x509: requires x509, and no port has TLS; set secureClientPort"},
		{"enforce.auth.enabled=true enforce.auth.schemes=world", "enforce.auth.schemes=world: has world, which no client can have; use sasl, x509, digest or ip"},
		{"sessionRequireClientSASLAuth=true", "sessionRequireClientSASLAuth=true: requires sasl, and no client can log in; name a JAAS file in java.security.auth.login.config"},
		{"DigestAuthenticationProvider.enabled=false", "DigestAuthenticationProvider.enabled=false: a security setting that is not enforced yet (it turns off the scheme digest); remove it to run without this protection"},
		{"quorum.auth.enableSasl=true", "quorum.auth.enableSasl=true: is set, and no member can log in; name the JAAS file in java.security.auth.login.config"},
		{"quorum.auth.enableSasl=false quorum.cnxn.threads.size=20 server.0=a:1:2", ""},
		{"server.1=a:1:2:PARTICIPANT; peerType=Participant ssl.clientAuth=NONE ssl.keyStore.type=jks maxClientCnxns=-1 jute.maxbuffer=0x1fffff admin.enableServer=no", ""},
		{"quorum.auth.kerberos.servicePrincipal=zookeeper/_HOST", ""},
		{"dataLogDir=~/log", "dataLogDir=~/log: has ~, which only a shell replaces; write the whole path"},
		{"dataLogDir=C:data", `dataLogDir=C:data: lacks its backslashes, because a properties file needs two for one; write C:/folder or C:\\folder`},
		{`server.1="a:1:2"`, `server.1="a:1:2": has quotes, which belong to the value in a properties file; remove them`},
		{"snapCoumt=5", "snapCoumt: no such key; did you mean snapCount?; correct or remove it, or start without --strict"},
		{"zookeeper.snapCount=5 metricsProvider.httpPort=7000", ""},
	} {
		values := map[string]string{"dataDir": "/d"}
		for _, pair := range strings.Fields(c.lines) {
			name, value, _ := strings.Cut(pair, "=")
			values[name] = value
		}
		_, _, err := ParseZoo(values, true)
		if got := textOf(err); got != c.want {
			t.Errorf("%s\n got  %s\n want %s", c.lines, got, c.want)
		}
	}
	_, _, err := ParseZoo(map[string]string{"DATADIR": "/d"}, false)
	if want := "configuration has 2 problems: (1) dataDir: is not set; name the directory for the data (2) DATADIR: no such key; did you mean dataDir?; correct the name"; err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	if _, _, err := ParseZoo(map[string]string{}, true); textOf(err) != "dataDir: is not set; name the directory for the data" {
		t.Error(err)
	}
}

// TestUsers reads the users of SASL from a JAAS file.
func TestUsers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	values := map[string]string{
		"dataDir": t.TempDir(), "java.security.auth.login.config": path, "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
		"superUser": "admin", "superUser.1": "alice", "zookeeper.SASLAuthenticationProvider.superPassword": "root", "sessionRequireClientSASLAuth": "true",
	}
	parse := func(content string) (*Zoo, error) {
		must.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		c, _, err := ParseZoo(values, true)
		return c, err
	}
	c, err := parse(`// The server.
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="x" password="}; Server {"; };
Server {
    /* user_bob="no"; */
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_alice="// secret};" // a comment
    user_admin="2";
};
`)
	if err != nil || !reflect.DeepEqual(c.Passwords, map[string]string{"alice": "// secret};", "admin": "2", "super": "root"}) ||
		!reflect.DeepEqual(c.SuperUsers, []string{"admin", "alice"}) || !reflect.DeepEqual(c.RequiredSchemes, []string{"sasl"}) {
		t.Errorf("%+v, %v", c, err)
	}
	for content, want := range map[string]string{
		`Client { org.apache.zookeeper.server.auth.DigestLoginModule required; };`: "requires sasl, and no client can log in",
		`Server { com.sun.security.auth.module.Krb5LoginModule required; };`:       "does not name the key of this server",
		`Server { org.apache.zookeeper.server.auth.DigestLoginModule };`:           "line 1: there is no flag after the login module",
	} {
		if _, err := parse(content); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", content, err)
		}
	}
	c, err = parse(`Server { com.sun.security.auth.module.Krb5LoginModule required keyTab="/keytab" principal="zookeeper/h@R"; };`)
	if err != nil || c.Kerberos == nil || !c.Kerberos.KeepHost || c.Kerberos.Keytab != "/keytab" || c.Passwords != nil {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestTLSOfASingleMemberThatOthersCanJoin(t *testing.T) {
	const lines = "dataDir=/d server.1=a:1:2 reconfigEnabled=true sslQuorum=true ssl.quorum.keyStore.location=/k ssl.quorum.trustStore.location=/t"
	for _, joinable := range []bool{false, true} {
		c, _, err := LoadZoo("", append(strings.Fields(lines), fmt.Sprint("standaloneEnabled=", !joinable)), true)
		if err != nil || (c.MemberTLS != nil) != joinable {
			t.Errorf("joinable %v: %+v, %v", joinable, c.MemberTLS, err)
		}
	}
}

func TestMemberLogin(t *testing.T) {
	const (
		module  = " { org.apache.zookeeper.server.auth.DigestLoginModule required "
		server  = "QuorumServer" + module + `user_m="secret"; };`
		learner = "QuorumLearner" + module + `username="m" password="secret"; };`
		key     = ` { com.sun.security.auth.module.Krb5LoginModule required keyTab="k" principal="zk/h"; };`
	)
	for _, c := range []struct{ keys, jaas, want string }{
		{"", server + learner, "none"},
		{"enableSasl", server, "map[m:secret] false  "},
		{"enableSasl learnerRequireSasl", server + learner, "map[m:secret] false m secret"},
		{"enableSasl learnerRequireSasl serverRequireSasl", server + learner, "map[m:secret] true m secret"},
		{"learnerRequireSasl", server + learner, "is set without quorum.auth.enableSasl"},
		{"serverRequireSasl", server + learner, "is set without quorum.auth.learnerRequireSasl"},
		{"enableSasl", learner, "has no section QuorumServer"},
		{"enableSasl learnerRequireSasl", server + "QuorumLearner" + module + `username="m"; };`, "has no username and password"},
		{"enableSasl", "QuorumServer { com.sun.security.auth.module.Krb5LoginModule required; };", "does not name the key"},
		{"enableSasl learnerRequireSasl", "QuorumServer" + key + "QuorumLearner" + key, "map[] false  , zk/h for zkquorum/localhost"},
	} {
		values := map[string]string{"dataDir": "/d", JAASText: c.jaas}
		for key := range strings.FieldsSeq(c.keys) {
			values["quorum.auth."+key] = "true"
		}
		settings, _, err := ParseZoo(values, true)
		got := "none"
		if l := settings.MemberLogin; l != nil {
			got = fmt.Sprintf("%v %v %s %s", l.Passwords, l.Required, l.User, l.Password)
			if l.Accepts != nil && l.Proves != nil {
				got += ", " + l.Proves.Principal + " for " + l.Service
			}
		}
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestEmptyJAASFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	must.NoError(t, os.WriteFile(path, nil, 0o600))
	values := map[string]string{"dataDir": "/d", jaasFile: path, "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
	if c, warnings, err := ParseZoo(values, true); err != nil || len(warnings) != 1 || c.Passwords != nil {
		t.Errorf("%+v, warnings %v, %v", c, warnings, err)
	}
	values["sessionRequireClientSASLAuth"] = "true"
	if _, _, err := ParseZoo(values, true); err == nil {
		t.Error("a server starts that requires a login, and knows no user")
	}
}

func TestSuperUserAndContainers(t *testing.T) {
	values := map[string]string{
		"dataDir": t.TempDir(), "clientPort": "2181", "zookeeper.DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=", "znode.container.checkIntervalMs": "5",
	}
	c, warnings, err := ParseZoo(values, true)
	if err != nil || len(warnings) != 0 || c.SuperDigest != "super:D/InIHSb7yEEbrWz8b9l71RjZJU=" || c.ContainerCheck != 5*time.Millisecond {
		t.Errorf("%+v, warnings %v, %v", c, warnings, err)
	}
}

func TestAdminTLS(t *testing.T) {
	const key, trust = " ssl.quorum.keyStore.location=/k", " ssl.quorum.trustStore.location=/t"
	for lines, want := range map[string]string{
		key:                                "plain",
		"admin.forceHttps=true" + key:      "NoClientCert, unified false",
		"admin.portUnification=true":       "plain",
		"admin.portUnification=true" + key: "NoClientCert, unified true",
		"admin.forceHttps=true admin.needClientAuth=true" + key:                                    "closed",
		"admin.forceHttps=true admin.needClientAuth=true admin.portUnification=true" + key + trust: "RequireAndVerifyClientCert, unified false",
	} {
		c, _, err := LoadZoo("", strings.Fields("dataDir=/d admin.serverPort=9 "+lines), true)
		got := "plain"
		if c.AdminAddress == "" {
			got = "closed"
		} else if c.AdminTLS != nil {
			got = fmt.Sprint(c.AdminTLS.ClientAuth, ", unified ", c.AdminUnified)
		}
		if err != nil || got != want {
			t.Errorf("%s: %s, %v", lines, got, err)
		}
	}
}

func TestShownSettingsHaveNoSecrets(t *testing.T) {
	c, _, err := LoadZoo("", strings.Fields("dataDir=/d server.1=a:1:2 zookeeper.ssl.keyStore.password=secret plugin.token=secret"), false)
	const want = "map[dataDir:/d server.1:a:1:2:participant ssl.keyStore.password:[hidden]]"
	if got := fmt.Sprint(c.Shown()); err != nil || got != want {
		t.Errorf("%s, %v", got, err)
	}
}

func TestAdminAddress(t *testing.T) {
	for lines, want := range map[string]string{
		"": "",
		"admin.enableServer=true understudy.http.address=:8080": "",
		"admin.enableServer=true":                               "localhost:8080",
		"zookeeper.admin.serverPort=9":                          "localhost:9",
		"admin.serverAddress=0.0.0.0":                           "0.0.0.0:8080",
		"admin.serverPort=9 admin.enableServer=false":           "",
		"admin.serverPort=9 admin.forceHttps=true":              "",
	} {
		c, _, err := LoadZoo("", strings.Fields("dataDir=/d "+lines), true)
		if err != nil || c.AdminAddress != want {
			t.Errorf("%s: %+v, %v", lines, c, err)
		}
	}
}

func TestOnlyTheFirstLineOfMyidCounts(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "myid"), []byte("2\r\n2\r\n"), 0o644))
	c, _, err := ParseZoo(map[string]string{"dataDir": dir, "initLimit": "5", "syncLimit": "2", "server.1": "a:1:2", "server.2": "b:1:2"}, false)
	if err != nil || c.MyID != 2 {
		t.Errorf("member %d, %v", c.MyID, err)
	}
}
