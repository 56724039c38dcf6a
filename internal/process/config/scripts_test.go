package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
		if err != nil {
			t.Fatal(err)
		}
		if got := variable("SERVER_JVMFLAGS"); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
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
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if zoo, _, err := LoadZoo(filepath.Join(dir, "zoo.cfg"), nil, false); err != nil || zoo.MaxFrameBytes != 12345 {
				t.Errorf("got %+v, %v", zoo, err)
			}
		})
	}
}

func TestTLSOptionsOfJava(t *testing.T) {
	options := func(name string) string {
		return map[string]string{"KAFKA_OPTS": "-Dcom.sun.net.ssl.checkRevocation=true -Djdk.tls.server.protocols=TLSv1.3"}[name]
	}
	broker, member := map[string]string{"zookeeper.connect": "z:1"}, map[string]string{"dataDir": "d", "clientPort": "1"}
	AddBrokerOptions(broker, options)
	AddMemberOptions(member, options)
	_, ofBroker, brokerErr := ParseBroker(broker, true)
	_, ofMember, memberErr := ParseZoo(member, true)
	for _, got := range []string{fmt.Sprint(brokerErr, ofBroker), fmt.Sprint(memberErr, ofMember)} {
		if !strings.Contains(got, "checkRevocation=true: a security setting") || !strings.Contains(got, "protocols=TLSv1.3: known to Java, no effect") {
			t.Error(got)
		}
	}
}

func TestFileOfOptions(t *testing.T) {
	file, member := filepath.Join(t.TempDir(), "jvm.options"), map[string]string{}
	if err := os.WriteFile(file, []byte("# -Djute.no=1\n-Xmx1g\n-Djute.maxbuffer=5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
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
