package pages

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// newMachine runs its argument in bash, with a network and processes of its own, and two addresses for localhost.
// Only its first lines have privileges, and only within those namespaces.
var newMachine = []string{
	"--user", "--map-current-user", "--keep-caps", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-ec", `
	ip link set lo up
	printf '%s\n' '127.0.0.1 localhost' '::1 localhost' >"$TMPDIR/hosts"
	mount --bind "$TMPDIR/hosts" /etc/hosts
	exec setpriv --inh-caps=-all --ambient-caps=-all --bounding-set=-all bash -c "$0"`,
}

// TestFirstPages follows the pages that a new user reads first, in a copy of the clone whose path has a space.
// It needs no root.
func TestFirstPages(t *testing.T) {
	longtest.Require(t)
	for _, page := range []string{"../README", "quick-start"} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			script, clone, temporary := read(t, page), copyOfClone(t), t.TempDir()
			for name, text := range script.Files {
				harness.WriteFile(t, clone, name, text)
			}
			steps := []string{`. "$TESTDATA/newcomer.sh"`}
			if page == "quick-start" {
				libraries, err := foreign.Jars(foreign.Kafka39)
				must.NoError(t, err)
				must.NoError(t, os.Symlink(libraries, filepath.Join(clone, "kafka")))
				steps = append(steps, "with_python")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute) // the pages compile the program
			defer cancel()
			command := exec.CommandContext(ctx, "unshare", append(slices.Clone(newMachine), strings.Join(append(steps, script.Steps...), "\n"))...)
			command.Dir, command.ExtraFiles = clone, serveDownloads(t, filepath.Join(temporary, "download.sh"))
			command.Env = append(command.Environ(), "PROGRAM="+program, "TESTDATA="+filepath.Join(clone, "interop/pages/testdata"), "TMPDIR="+temporary)
			if output, err := command.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}

func copyOfClone(t *testing.T) string {
	clone, source := filepath.Join(t.TempDir(), "my projects", "understudy"), os.DirFS("../..")
	must.NoError(t, fs.WalkDir(source, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "dist", "understudy-data"}, path):
			return fs.SkipDir
		case entry.Type().IsRegular() && path != ".git":
			harness.WriteFile(t, clone, path, harness.ReadFile(t, filepath.Join("../..", path)))
		}
		return nil
	}))
	return clone
}

// serveDownloads runs a script in this process's network, for each line in the first pipe. Its exit status goes
// into the second. Without root, a page cannot enter that network.
func serveDownloads(t *testing.T, script string) []*os.File {
	requests, toRequests, err := os.Pipe()
	must.NoError(t, err)
	answers, toAnswers, err := os.Pipe()
	must.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(requests); lines.Scan(); {
			download := exec.CommandContext(t.Context(), "bash", script)
			output, err := download.CombinedOutput()
			if err != nil {
				t.Logf("%v\n%s", err, output)
			}
			fmt.Fprintln(toAnswers, download.ProcessState.ExitCode())
		}
	}()
	t.Cleanup(func() {
		_, _ = toRequests.Close(), requests.Close()
		<-done
		_, _ = toAnswers.Close(), answers.Close()
	})
	return []*os.File{toRequests, answers}
}
