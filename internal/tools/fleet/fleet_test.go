package fleet

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/invariant"
	"understudy/internal/process/config"
)

func TestServersReadTheirPaths(t *testing.T) {
	f, err := New(Options{Dir: filepath.Join(t.TempDir(), `Jürgen\new 😀`), Members: 1, Brokers: 1})
	must.NoError(t, err)
	for key, node := range map[string]*Node{"dataDir": f.Members[0], "log.dirs": f.Brokers[0]} {
		text, err := os.ReadFile(node.config)
		must.NoError(t, err)
		if values, err := config.ParseProperties(text); err != nil || values[key] != filepath.Join(node.dir, "data") {
			t.Errorf("%s is %q, %v", key, values[key], err)
		}
	}
}

// The test runs its own program twice: as a test that starts a server, and as that server.
func TestAViolationInAServerFailsTheTest(t *testing.T) {
	const role = "FLEET_TEST_ROLE"
	self := []string{os.Args[0], "-test.run=^" + t.Name() + "$"}
	switch os.Getenv(role) {
	case "server":
		fmt.Fprintln(os.Stderr, invariant.Message)
		fmt.Println(ReadyPrefix)
	case "test":
		server, err := Start(t.Context(), ProcessSpec{Name: "broker 1", Command: self, Env: []string{role + "=server"}})
		if err == nil {
			<-server.Exited()
		}
	default:
		test := exec.CommandContext(t.Context(), self[0], self[1:]...)
		test.Env = append(os.Environ(), role+"=test")
		output, err := test.CombinedOutput()
		if err == nil || !strings.Contains(string(output), "broker 1: "+invariant.Message) {
			t.Errorf("the test has ended with %v:\n%s", err, output)
		}
	}
}
