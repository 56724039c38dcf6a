package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

func TestMemberScripts(t *testing.T) {
	for script, want := range map[string]string{
		`export SERVER_JVMFLAGS="-Da=1 $SERVER_JVMFLAGS"`:                               "-Da=1 -Dold",
		"SERVER_JVMFLAGS=-Da=1\r\nSERVER_JVMFLAGS+=' -Db=$x'\r\n":                       "-Da=1 -Db=$x",
		"A=\"-Da=$ZOOCFGDIR/j\" # SERVER_JVMFLAGS=no\nSERVER_JVMFLAGS=\"${A} \\\n-Db\"": "-Da=/conf/j -Db",
		"# it's off: SERVER_JVMFLAGS=-Da\nCLIENT_JVMFLAGS=-Db":                          "-Dold",
		`if true; then SERVER_JVMFLAGS="${UNSET:-"-Da -Db"}"; fi`:                       "-Da -Db",
		`SERVER_JVMFLAGS="-Da=\"b\""`:                                                   `-Da="b"`,
	} {
		read := func(path string) ([]byte, error) {
			if path != "/conf/java.env" {
				return nil, os.ErrNotExist
			}
			return []byte(script), nil
		}
		variable, err := AfterMemberScripts("/conf", read, func(name string) string { return map[string]string{"SERVER_JVMFLAGS": "-Dold"}[name] })
		must.NoError(t, err)
		if got := variable("SERVER_JVMFLAGS"); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestOtherFilesOfScripts(t *testing.T) {
	const login = "-Dzookeeper.sessionRequireClientSASLAuth=true"
	const taken, undecided = "map[zookeeper.sessionRequireClientSASLAuth:true]", "depends on a condition"
	for _, c := range []struct{ file, script, want string }{
		{"environment", "JAVA_OPTS=" + login, taken},
		{"environment", "JAVA_OPTS=-Dzookeeper.a=1", "map[zookeeper.a:1]"},
		{"environment", "DEFAULT=" + login, taken}, // which /etc/default/zookeeper uses
		{"java.env", "JAVA_OPTS=" + login, "map[]"},
		{"java.env", ". /secure.sh", taken},
		{"java.env", `[ -f /a ] && source "$(dirname "$0")/near.sh"; . /missing; . /conf/java.env`, taken},
		{"java.env", "# . /secure.sh", "map[]"},
		{"java.env", `JVMFLAGS="-Dhost=$(hostname -f) $(cat "/flags")"`, taken},
		{"java.env", "F=/flags; JVMFLAGS=`cat $F`", taken},
		{"java.env", "if a; then\n  . /secure.sh\nelse\n  JVMFLAGS=-Xmx1g\nfi", undecided},
		{"java.env", ". /secure.sh\ncase $a in\n  b) JVMFLAGS=-Xmx1g;;\nesac", undecided},
		{"java.env", ". /secure.sh\nif a; then JVMFLAGS=\"$JVMFLAGS -Xmx1g\"; fi", taken},
		{"java.env", "if a; then . /secure.sh; fi\nJVMFLAGS=-Xmx1g", "map[]"},
	} {
		files := map[string]string{
			"/conf/" + c.file: c.script, "/secure.sh": "JVMFLAGS=" + login, "/conf/near.sh": "JVMFLAGS=" + login, "/flags": login + "\n",
			"/etc/default/zookeeper": `JAVA_OPTS="$JAVA_OPTS $DEFAULT"`,
		}
		read := func(path string) ([]byte, error) {
			if text, found := files[path]; found {
				return []byte(text), nil
			}
			return nil, os.ErrNotExist
		}
		variable, err := AfterMemberScripts("/conf", read, func(string) string { return "" })
		values := map[string]string{}
		AddMemberOptions(values, variable)
		if got := fmt.Sprint(values, err); !strings.Contains(got, c.want) || (err != nil) != (c.want == undecided) {
			t.Errorf("%s: got %s, want %s", c.script, got, c.want)
		}
	}
}

// Each place from which Apache's scripts take options reaches a member.
func TestPlacesOfOptions(t *testing.T) {
	const option = "-Djute.maxbuffer=12345"
	for _, place := range []string{"zookeeper-env.sh", "java.env", "EXTRA_ARGS", "KAFKA_JMX_OPTS", "KAFKA_HEAP_OPTS", "_JAVA_OPTIONS"} {
		t.Run(place, func(t *testing.T) {
			dir := t.TempDir()
			files := map[string]string{"zoo.cfg": "clientPort=2181\ndataDir=data"}
			if filepath.Ext(place) == "" {
				t.Setenv(place, option)
			} else {
				files[place] = "export SERVER_JVMFLAGS=" + option
			}
			for name, text := range files {
				must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
			if zoo, _, err := LoadZoo(filepath.Join(dir, "zoo.cfg"), nil, false); err != nil || zoo.MaxFrameBytes != 12345 {
				t.Errorf("got %+v, %v", zoo, err)
			}
		})
	}
}

func TestTLSOptionsOfJava(t *testing.T) {
	options := func(name string) string {
		return map[string]string{"KAFKA_OPTS": "-Dcom.sun.net.ssl.checkRevocation=true -Djdk.tls.server.protocols=TLSv1.3 -Dhttps.proxyHost=p"}[name]
	}
	broker, member := map[string]string{"zookeeper.connect": "z:1"}, map[string]string{"dataDir": "d", "clientPort": "1"}
	AddBrokerOptions(broker, options)
	AddMemberOptions(member, options)
	_, ofBroker, brokerErr := ParseBroker(broker, true)
	_, ofMember, memberErr := ParseZoo(member, true)
	for _, got := range []string{fmt.Sprint(brokerErr, ofBroker), fmt.Sprint(memberErr, ofMember)} {
		if !strings.Contains(got, "checkRevocation=true: a security setting") || !strings.Contains(got, "protocols=TLSv1.3: known to Java, no effect") ||
			!strings.Contains(got, "set the variable HTTPS_PROXY") {
			t.Error(got)
		}
	}
}

func TestFileOfOptions(t *testing.T) {
	file, member := filepath.Join(t.TempDir(), "jvm.options"), map[string]string{}
	must.NoError(t, os.WriteFile(file, []byte("# -Djute.no=1\n-Xmx1g\n-Djute.maxbuffer=5\n"), 0o600))
	AddMemberOptions(member, func(name string) string { return map[string]string{"JVMFLAGS": "@" + file}[name] })
	if fmt.Sprint(member) != "map[jute.maxbuffer:5]" {
		t.Error(member)
	}
}

func TestStoredProtections(t *testing.T) {
	const name = "listener.name.a.ssl.client.auth"
	for static, enforced := range map[string]bool{"broker.rack": false, name: true, "ssl.client.auth": true} {
		layers := BrokerLayers{Static: map[string]string{static: "required"}, Dynamic: map[string]string{name: "required"}}
		if err := layers.CheckProtections(); (err == nil) != enforced {
			t.Errorf("with %s in the file: %v", static, err)
		}
	}
}

func TestStoredListenersAndLogins(t *testing.T) {
	const jaas, users = "listener.name.a.plain.sasl.jaas.config", `PlainLoginModule required user_ann="GEHEIM"`
	static := map[string]string{
		"listeners": "A://:1,B://:2", "listener.security.protocol.map": "A:SASL_PLAINTEXT,B:PLAINTEXT,C:SSL",
		"password.encoder.secret": "s", jaas: users + ` user_bob="B";`,
	}
	s := &settings{table: brokerKeys, values: static}
	for _, c := range []struct {
		name, value string
		stops       bool
	}{
		{jaas, s.encrypt(jaas, users+";"), true},
		{jaas, s.encrypt(jaas, users+`   user_bob="B";`), false},
		{jaas, "damaged", false},
		{"listeners", "A://:1", true},
		{"listeners", "A://:1,B://:2,C://:3", false},
		{"listener.security.protocol.map", "A:SASL_SSL,B:PLAINTEXT", true},
		{"listener.security.protocol.map", "B:PLAINTEXT,A:SASL_PLAINTEXT", false},
		{"ssl.client.auth", "required", true},
		{"ssl.client.auth", "none", false},
		{"listener.name.a.sasl.kerberos.principal.to.local.rules", "RULE:[1:$1]", true},
	} {
		err := BrokerLayers{Static: static, Dynamic: map[string]string{c.name: c.value}}.CheckProtections()
		if (err != nil) != c.stops || strings.Contains(fmt.Sprint(err), "GEHEIM") {
			t.Errorf("%s=%s: %v", c.name, c.value, err)
		}
	}
}

func TestKeyWithAndWithoutPrefix(t *testing.T) {
	file := filepath.Join(t.TempDir(), "zoo.cfg")
	must.NoError(t, os.WriteFile(file, []byte("dataDir=d\nclientPort=1\nsnapCount=5\nzookeeper.snapCount=6"), 0o600))
	for range 50 { // the order of a map must not decide
		for want, overrides := range map[int][]string{5: nil, 7: {"zookeeper.snapCount=7"}} {
			if zoo, _, err := LoadZoo(file, overrides, false); err != nil || zoo.SnapshotCount != want {
				t.Fatalf("got %+v, %v, want %d", zoo, err, want)
			}
		}
	}
}
