package examples

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

const examples = "../../examples"

var binary string

func TestMain(m *testing.M) { foreign.RunWith(m, &binary) }

func TestPython(t *testing.T) {
	python := foreign.Python(t, strings.Fields(harness.ReadFile(t, examples+"/python/requirements.txt"))...)
	run(t, "python", "1 passed", python, "-m", "pytest")
}

func TestJava(t *testing.T) {
	t.Setenv("JAVA_TOOL_OPTIONS", os.Getenv("JAVA_TOOL_OPTIONS")+" -XX:TieredStopAtLevel=1") // starts sooner
	run(t, "java", "Tests run: 1, Failures: 0, Errors: 0, Skipped: 0", foreign.Maven(t), "-B", "test")
}

func TestNode(t *testing.T) {
	var manifest struct{ DevDependencies map[string]string }
	if err := json.Unmarshal([]byte(harness.ReadFile(t, examples+"/node/package.json")), &manifest); err != nil {
		t.Fatal(err)
	}
	installed := foreign.Node(t, "kafkajs@"+manifest.DevDependencies["kafkajs"])
	t.Setenv("NODE_PATH", filepath.Join(installed, "node_modules"))
	run(t, "node", "pass 1", "npm", "test")
}

// run runs a program in a copy of an example, and expects a text in its output.
func run(t *testing.T, example, want, program string, args ...string) {
	t.Helper()
	t.Setenv("PATH", filepath.Dir(binary)+string(os.PathListSeparator)+os.Getenv("PATH"))
	command := exec.CommandContext(t.Context(), program, args...)
	command.Dir = t.TempDir()
	if err := os.CopyFS(command.Dir, os.DirFS(filepath.Join(examples, example))); err != nil {
		t.Fatal(err)
	}
	if output, err := command.CombinedOutput(); err != nil || !strings.Contains(string(output), want) {
		t.Fatalf("want %q: %v\n%s", want, err, output)
	}
}
