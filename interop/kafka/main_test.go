package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

// single is an `understudy start` with three brokers that the client tests share.
var single *fleet.Process

func TestMain(m *testing.M) {
	if !longtest.Enabled() { // every test is skipped
		os.Exit(m.Run())
	}
	os.Exit(fleet.WhileBuilt(func(binary, dir string) int {
		program = binary
		return runTests(m, dir)
	}))
}

// runTests starts the shared cluster in a directory, runs the tests and stops it.
func runTests(m *testing.M, dir string) int {
	ctx, cancel := context.WithTimeout(context.Background(), harness.MaxWait)
	defer cancel()
	var err error
	single, err = startCluster(ctx, dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	status := m.Run()
	stopping, cancelStop := context.WithTimeout(context.Background(), harness.MaxWait)
	defer cancelStop()
	if err := single.Stop(stopping); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	if status != 0 {
		if log, err := os.ReadFile(filepath.Join(dir, "log")); err == nil {
			fmt.Fprintf(os.Stderr, "the end of the server's log:\n%s\n", log[max(0, len(log)-8000):])
		}
	}
	return status
}

// startCluster starts three brokers in one process, with data and log in a directory.
func startCluster(ctx context.Context, dir string) (*fleet.Process, error) {
	return fleet.Start(ctx, fleet.ProcessSpec{
		Name: "understudy start", LogFile: filepath.Join(dir, "log"),
		Command: []string{program, "start", "--brokers", "3", "--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", filepath.Join(dir, "data")},
	})
}

// startIn starts one broker on a data directory.
func startIn(t *testing.T, dir string) *fleet.Process {
	t.Helper()
	process, err := fleet.Start(harness.Limited(t), fleet.ProcessSpec{
		Name: "understudy start", Command: []string{program, "start", "--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", dir},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	return process
}

// bootstrap is the shared cluster's address list.
func bootstrap() string { return single.Field("kafka") }

// pipe runs a command with input, and returns its stdout.
func pipe(t *testing.T, command *exec.Cmd, input []byte) string {
	t.Helper()
	command.Stdin = bytes.NewReader(input)
	return harness.Output(t, command)
}

// lines makes count distinct lines.
func lines(prefix string, count int) []byte {
	var text bytes.Buffer
	for i := range count {
		fmt.Fprintf(&text, "%s %d\n", prefix, i)
	}
	return text.Bytes()
}

// topicName makes a name that no other test uses.
func topicName(t *testing.T) string {
	return strings.ToLower(strings.NewReplacer("/", "-", "_", "-", " ", "-").Replace(t.Name()))
}

// sameLines compares two texts without regard to the order of their lines, which a topic with
// several partitions does not keep.
func sameLines(t *testing.T, got, want []byte) {
	t.Helper()
	count := map[string]int{}
	for line := range bytes.Lines(want) {
		count[string(bytes.TrimRight(line, "\n"))]++
	}
	for line := range bytes.Lines(got) {
		count[string(bytes.TrimRight(line, "\n"))]--
	}
	var wrong []error
	for line, n := range count {
		if n != 0 && len(wrong) < 5 {
			wrong = append(wrong, fmt.Errorf("%q: %+d", harness.Clip(line), -n))
		}
	}
	if len(wrong) > 0 {
		t.Fatalf("what came out is not what went in (%d bytes of %d): %v", len(got), len(want), errors.Join(wrong...))
	}
}
