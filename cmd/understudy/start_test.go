//go:build unix

package main

import (
	"bufio"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/tools/console/consoletest"
)

// startAgain starts the cluster in the shell's folder, and returns the fields of its ready line and all that it prints.
func (sh *shell) startAgain(flags string) (fields map[string]string, printed string) {
	sh.t.Helper()
	sh.t.Cleanup(func() { _ = stopCluster(io.Discard, filepath.Join(sh.dir, defaultData)) })
	printed = sh.run("understudy start --background --zookeeper localhost:0 --kafka localhost:0 " + flags + " 2>&1")
	fields = map[string]string{}
	for _, field := range regexp.MustCompile(`(\w+)=(\S+)`).FindAllStringSubmatch(printed, -1) {
		fields[field[1]] = field[2]
	}
	return fields, printed
}

func TestDefaultAddressesAreLocalhost(t *testing.T) {
	for path, flag := range map[[2]string]string{{"start", "kafka"}: "9092", {"start", "zookeeper"}: "2181", {"console", "listen"}: "9091"} {
		if cmd, _, err := command().Find(path[:1]); err != nil || cmd.Flag(path[1]).DefValue != "localhost:"+flag {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestAStartServesLocalhostAndTellsItsVersion(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	fields, _ := sh.startAgain("")
	for _, address := range []string{fields["kafka"], fields["zookeeper"], strings.Trim(strings.TrimPrefix(fields["page"], "http:"), "/")} {
		porttest.OnlyLocal(t, address)
	}
	version := strings.TrimSpace(strings.TrimPrefix(sh.run("understudy version"), "understudy version "))
	for format, want := range map[string]string{"text": " " + version + "\n", "json": `: "` + version + `"`} {
		if got := sh.run("understudy cluster -o " + format + " -c " + fields["kafka"]); strings.Count(got, want) != 2 {
			t.Errorf("want %q for the broker and the coordinator:\n%s", want, got)
		}
	}
}

func TestAStartSaysThatItServesNoMetrics(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	_, printed := newShell(t, "").startAgain("--page=false --override understudy.http.address=localhost:0")
	if !strings.Contains(printed, "key=understudy.http.address") || !strings.Contains(printed, "serves no metrics") {
		t.Error(printed)
	}
}

func TestAStartSaysThatItsFolderIsAStandbys(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh, source := newShell(t, ""), startServers(t, understudy.Config{})
	if _, printed := sh.startAgain("--page=false"); strings.Contains(printed, "role") {
		t.Errorf("an active cluster: %s", printed)
	}
	for _, flags := range []string{"--follow " + source.Kafka()[0], ""} {
		sh.run("understudy stop")
		fields, printed := sh.startAgain("--page=false " + flags)
		if fields["role"] != "following" || strings.Contains(printed, "kcat") || strings.Contains(printed, "clients cannot write") != (flags == "") {
			t.Errorf("start %s: %s", flags, printed)
		}
	}
}

func TestAStartWithASchemaRegistry(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	fields, _ := newShell(t, "").startAgain("--schema-registry=localhost:0")
	porttest.OnlyLocal(t, strings.TrimPrefix(fields["registry"], "http://"))
	consoletest.NewReader(t, strings.TrimSuffix(fields["page"], "/"), nil).Sees("/schemas", "no subjects yet")
}

func TestTheAddressOfTheSchemaRegistryNeedsAnEqualsSign(t *testing.T) {
	cmd := startCommand()
	cmd.SetArgs([]string{"--schema-registry", "localhost:0"})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), "write --schema-registry=localhost:0") {
		t.Error(err)
	}
}

func TestAContainerWithASchemaRegistry(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	fields, _ := sh.startAgain("--page=false")
	container := "KAFKA_ZOOKEEPER_CONNECT=" + fields["zookeeper"] + "/other KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0 KAFKA_LOG_DIRS=$PWD/logs " +
		"UNDERSTUDY_SCHEMA_REGISTRY=127.0.0.1:0 understudy container kafka"
	refusal := sh.run("! KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer " + container + " 2>&1")
	if !strings.Contains(refusal, "UNDERSTUDY_SCHEMA_REGISTRY: the brokers use ACLs") {
		t.Error(refusal)
	}
	command := sh.command("exec env " + container)
	lines, err := command.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, command.Start())
	url := ""
	for scanner := bufio.NewScanner(lines); url == "" && scanner.Scan(); {
		_, url, _ = strings.Cut(scanner.Text(), "schema-registry=")
	}
	consoletest.NewReader(t, url, nil).Sees("/schemas/types", "AVRO")
	must.NoError(t, command.Process.Signal(syscall.SIGTERM))
	must.NoError(t, command.Wait())
}
