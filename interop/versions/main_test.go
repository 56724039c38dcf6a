package versions

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// servers is a running `understudy start`.
type servers struct {
	*fleet.Process
	t *testing.T
}

func start(t *testing.T, brokers int) servers {
	t.Helper()
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	process, err := fleet.Start(harness.Limited(t), fleet.ProcessSpec{Name: "understudy start", LogFile: log, Command: []string{
		program, "start", "--faults", "--brokers", fmt.Sprint(brokers),
		"--override", "offsets.topic.num.partitions=3", "--override", "transaction.state.log.num.partitions=3", // 50 take long
		"--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", filepath.Join(dir, "data"),
	}})
	must.NoError(t, err)
	showAfterFailure(t, "the servers", log)
	t.Cleanup(process.Kill)
	return servers{process, t}
}

// provoke causes a fault of docs/faults.md.
func (s servers) provoke(fault string) {
	s.t.Helper()
	response, err := http.Post(s.Field("faults"), "application/json", strings.NewReader(fault))
	must.NoError(s.t, err)
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode >= http.StatusMultipleChoices {
		s.t.Fatalf("%s: %s %s, %v", fault, response.Status, text, err)
	}
}

func showAfterFailure(t *testing.T, name, log string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log of %s:\n%s", name, harness.Clip(harness.ReadFile(t, log)))
		}
	})
}

// driver is a running client. It is killed at the end of the test, or after harness.MaxWait.
type driver struct {
	t       *testing.T
	name    string
	in      io.Writer
	answers *bufio.Reader
}

func (f *family) start(t *testing.T, version, addresses string) *driver {
	t.Helper()
	words := f.install(t, version)
	command := exec.CommandContext(harness.Limited(t), words[0], append(words[1:], addresses, version)...)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must.NoError(t, err)
	defer log.Close()
	command.Stderr = log
	in, err := command.StdinPipe()
	must.NoError(t, err)
	out, err := command.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, command.Start())
	d := &driver{t, f.name + " " + version, in, bufio.NewReader(out)}
	showAfterFailure(t, d.name, log.Name())
	t.Cleanup(func() { _ = command.Wait() }) // the end of the test's context has killed it
	return d
}

// try runs a command, and returns its results.
func (d *driver) try(command string, arguments ...string) ([]string, error) {
	_, _ = fmt.Fprintln(d.in, command, strings.Join(arguments, " ")) // a failure shows when reading
	answer, err := d.answers.ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("%s: %s: the client has ended, or took too long: %w", d.name, command, err)
	}
	if results, ok := strings.CutPrefix(answer, "ok"); ok {
		return strings.Fields(results), nil
	}
	return nil, fmt.Errorf("%s: %s: %s", d.name, command, answer)
}

// do is try for a command that must succeed.
func (d *driver) do(command string, arguments ...string) []string {
	d.t.Helper()
	results, err := d.try(command, arguments...)
	must.NoError(d.t, err)
	return results
}
