package foreign

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// RunWith is the TestMain of a package that tests the understudy program. It builds the program, and
// puts its path into binary, unless the tests that need it are skipped.
func RunWith(m *testing.M, binary *string) {
	if !longtest.Enabled() {
		os.Exit(m.Run())
	}
	os.Exit(fleet.WhileBuilt(func(path, _ string) int {
		*binary = path
		return m.Run()
	}))
}

// Earlier returns the path of the understudy program of a commit. It builds it once, from git's history.
func Earlier(t testing.TB, commit string) string {
	t.Helper()
	need(t, "git and tar", "git", "tar")
	dir, err := installed("understudy", commit, func(dir string) error {
		top, err := exec.CommandContext(t.Context(), "git", "rev-parse", "--show-toplevel").Output()
		if err != nil {
			return err
		}
		sources := t.TempDir()
		if err := run(strings.TrimSpace(string(top)), "git", "archive", "--output", filepath.Join(sources, "sources.tar"), commit); err != nil {
			return err
		}
		if err := run(sources, "tar", "-xf", "sources.tar"); err != nil {
			return err
		}
		return run(sources, "go", "build", "-o", dir, "./cmd/understudy")
	})
	if err != nil {
		t.Fatalf("the program of %s needs a clone with the whole history: %v", commit, err)
	}
	return filepath.Join(dir, "understudy")
}
