//go:build unix

package examples

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

var binary string

func TestMain(m *testing.M) { foreign.RunWith(m, &binary) }

// project is a user's folder. Its commands have the packages in $DIST, and their version in $V.
type project struct {
	t                 *testing.T
	folder, temporary string
	environment       []string
}

// packages builds those of a language, and returns their folder.
func packages(t *testing.T, language string) string {
	t.Helper()
	longtest.Require(t)
	dist := t.TempDir()
	must.NoError(t, foreign.BuildFixtures(binary, dist, language))
	return dist
}

// newProject begins with the files of an example. Nothing named understudy may be left in its temporary folder.
func newProject(t *testing.T, dist, example string) *project {
	p := &project{t: t, folder: filepath.Join(t.TempDir(), "my project"), temporary: t.TempDir()}
	p.add("../../examples/"+example, ".")
	missing := t.TempDir()
	for _, name := range []string{"go", "understudy"} {
		must.NoError(t, os.WriteFile(filepath.Join(missing, name), []byte("#!/bin/sh\nexit 127\n"), 0o755))
	}
	p.environment = append(os.Environ(), "DIST="+dist, "V="+foreign.FixturesVersion, "TMPDIR="+p.temporary, "NO_COLOR=1",
		"PATH="+strings.Join([]string{filepath.Join(p.folder, "env/bin"), missing, os.Getenv("PATH")}, ":"),
		"JAVA_TOOL_OPTIONS="+os.Getenv("JAVA_TOOL_OPTIONS")+" -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="+p.temporary)
	t.Cleanup(func() { must.NoError(t, p.leftBehind()) })
	return p
}

func (p *project) add(source, folder string) {
	must.NoError(p.t, os.CopyFS(filepath.Join(p.folder, folder), os.DirFS(source)))
}

func (p *project) command(line string) *exec.Cmd {
	command := exec.CommandContext(p.t.Context(), "bash", "-ec", line)
	command.Dir, command.Env = p.folder, p.environment
	return command
}

// run expects a line of bash to succeed, and texts in its output.
func (p *project) run(line string, texts ...string) {
	p.t.Helper()
	output, err := p.command(line).CombinedOutput()
	for _, text := range texts {
		if !strings.Contains(string(output), text) {
			err = fmt.Errorf("no %q, and the error %w", text, err)
		}
	}
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", line, err, output)
	}
}

// fail is run for a command that must fail.
func (p *project) fail(line string, texts ...string) {
	p.t.Helper()
	p.run("! "+line, texts...)
}

// logOfKill is in the servers' log after a test has killed a broker.
const logOfKill = "provoked a fault"

// kill runs a program that prints a broker's address, and kills its process group. The broker and its files must go, too.
func (p *project) kill(line string) {
	p.t.Helper()
	command := p.command(line)
	command.SysProcAttr, command.Stderr = &syscall.SysProcAttr{Setpgid: true}, p.t.Output()
	output, err := command.StdoutPipe()
	must.NoError(p.t, err)
	must.NoError(p.t, command.Start())
	address, err := bufio.NewReader(output).ReadString('\n')
	must.NoError(p.t, err)
	connection, err := net.Dial("tcp", strings.TrimSpace(address))
	must.NoError(p.t, err)
	defer connection.Close()
	if p.leftBehind() == nil {
		p.t.Error("the cluster's folder is not in the temporary one")
	}
	must.NoError(p.t, syscall.Kill(-command.Process.Pid, syscall.SIGKILL))
	_ = command.Wait()
	harness.Until(p.t, "the folder's removal", p.leftBehind)
	if again, err := net.Dial("tcp", strings.TrimSpace(address)); err == nil {
		again.Close()
		p.t.Error("the broker still listens")
	}
}

func (p *project) leftBehind() error {
	if left, _ := filepath.Glob(filepath.Join(p.temporary, "understudy*")); len(left) > 0 {
		return fmt.Errorf("left behind: %s", left)
	}
	return nil
}
