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
	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
)

var binary string

func TestMain(m *testing.M) { foreign.RunWith(m, &binary) }

// project is a user's folder.
type project struct {
	t                 *testing.T
	folder, temporary string
	environment       []string
}

// newProject begins with the files of an example.
func newProject(t *testing.T, example string) *project {
	return newProjectFrom(t, "../../examples/"+example)
}

// newProjectFrom makes a project without Go. Nothing named understudy may be left in its temporary folder.
func newProjectFrom(t *testing.T, source string) *project {
	p := &project{t: t, folder: filepath.Join(t.TempDir(), "my project"), temporary: t.TempDir()}
	p.add(source, ".")
	ports, err := port.Spare(3)
	must.NoError(t, err)
	p.environment = append(os.Environ(), "TMPDIR="+p.temporary, "NO_COLOR=1", "FREE_PORTS="+strings.Trim(fmt.Sprint(ports), "[]"),
		"PATH="+strings.Join([]string{filepath.Join(p.folder, "env/bin"), failing(t, "go", "understudy"), os.Getenv("PATH")}, ":"),
		"JAVA_TOOL_OPTIONS="+os.Getenv("JAVA_TOOL_OPTIONS")+" -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="+p.temporary)
	t.Cleanup(func() { must.NoError(t, p.leftBehind()) })
	return p
}

// failing returns a folder for PATH that hides programs.
func failing(t *testing.T, programs ...string) string {
	folder := t.TempDir()
	for _, name := range programs {
		must.NoError(t, os.WriteFile(filepath.Join(folder, name), []byte("#!/bin/sh\necho $0 is missing >&2\nexit 127\n"), 0o755))
	}
	return folder
}

func (p *project) add(source, folder string) {
	must.NoError(p.t, os.CopyFS(filepath.Join(p.folder, folder), os.DirFS(source)))
}

func (p *project) command(line string) *exec.Cmd {
	command := exec.CommandContext(p.t.Context(), "bash", "-ec", line)
	command.Dir, command.Env = p.folder, p.environment
	return command
}

// run expects a line of bash to succeed, and texts in its output, which it returns.
func (p *project) run(line string, texts ...string) string {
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
	return string(output)
}

// fail is run for a command that must fail.
func (p *project) fail(line string, texts ...string) string {
	p.t.Helper()
	return p.run("! "+line, texts...)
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
