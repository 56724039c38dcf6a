package pages

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// TestPages runs each page on machines of its own: in its own namespaces of Linux, whose ports and
// folders nobody else uses.
func TestPages(t *testing.T) {
	longtest.Require(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, for namespaces of its own")
	}
	for _, page := range []string{"recovery", "security", "operations", "coordinators", "upgrade"} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			run(t, page)
		})
	}
}

// TestPagesWithEverything runs the procedures on a cluster with all features that could get in their way.
func TestPagesWithEverything(t *testing.T) {
	longtest.Require(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, for namespaces of its own")
	}
	for _, page := range []string{"upgrade", "coordinators", "recovery"} {
		t.Run(page, func(t *testing.T) { run(t, page, "EVERYTHING=1") })
	}
}

func read(t *testing.T, page string) *Script {
	t.Helper()
	script, err := Read(harness.ReadFile(t, "../../docs/"+page+".md"))
	if err != nil {
		t.Fatal(err)
	}
	return script
}

// run runs a page after testdata/PAGE.sh. A page without files of its own gets those of the manual's cluster.
func run(t *testing.T, page string, variables ...string) {
	script := read(t, page)
	if len(script.Files) == 0 {
		script.Files = read(t, "operations").Files
	}
	runScript(t, page, script, variables...)
}

func runScript(t *testing.T, page string, script *Script, variables ...string) {
	dir := t.TempDir()
	for name, text := range script.Files {
		harness.WriteFile(t, dir, name, text)
	}
	here, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	steps := append([]string{". " + here + "/machine.sh", ". " + here + "/" + page + ".sh"}, script.Steps...)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", strings.Join(steps, "\n"))
	command.Dir = dir
	command.Env = append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "TESTDATA="+here, "TMPDIR="+t.TempDir())
	command.Env = append(command.Env, variables...)
	output, err := command.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, output)
	}
	t.Logf("%d steps; %d blocks are not run: %s", len(script.Steps), len(script.Skipped), strings.Join(script.Skipped, "; "))
}
