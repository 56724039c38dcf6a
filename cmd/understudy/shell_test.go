//go:build unix

package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// asProgram is the variable that makes the test's executable the program.
const asProgram = "UNDERSTUDY_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

// shell runs command lines as a user types them, in a home folder of its own.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// newShell installs a program as understudy: by default, today's.
func newShell(t *testing.T, program string) *shell {
	today, err := os.Executable()
	must.NoError(t, err)
	dir := t.TempDir()
	must.NoError(t, os.Symlink(cmp.Or(program, os.Getenv(fleet.ProgramVariable), today), filepath.Join(dir, "understudy")))
	return &shell{t, dir, []string{asProgram + "=1", "HOME=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0"}}
}

func (sh *shell) command(line string) *exec.Cmd {
	command := exec.CommandContext(sh.t.Context(), "sh", "-uc", line)
	command.Dir, command.Env = sh.dir, sh.env
	return command
}

// run returns the stdout of a line that must succeed.
func (sh *shell) run(line string) string {
	sh.t.Helper()
	var stderr strings.Builder
	command := sh.command(line)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		sh.t.Errorf("%s\n%v: %s%s", line, err, out, &stderr)
	}
	return string(out)
}
