package main

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/checks/terminal"
)

func TestDemoAtATerminal(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	forApache := "KAFKA_OPTS=-Djava.security.auth.login.config=/no/such/file"
	term := terminal.Open(t, sh.dir, append(sh.env, "TMPDIR="+sh.dir, forApache))
	term.Type("understudy demo --kills 100\n")
	term.Await("runs again")
	term.Type(terminal.CtrlZ)
	term.Await("Stopped")
	term.Type("fg; echo status $?.\n")
	term.Await("runs again")
	term.Type(terminal.CtrlC)
	if last := term.Await("interrupted"); strings.Contains(last, "reads the rest") || strings.Contains(last, "lost") {
		t.Errorf("the demo has continued without its servers:\n%s", last)
	}
	term.Await("status 1.")
	if left, _ := filepath.Glob(filepath.Join(sh.dir, "understudy-demo-*")); len(left) > 0 {
		t.Errorf("it has left %s", left)
	}
}

func TestServersEndWithAKilledDemo(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	demo := newShell(t, "").command("TMPDIR=$PWD exec understudy demo --kills 100")
	ended, inherited, err := os.Pipe() // it closes when the last process of the demo has ended
	must.NoError(t, err)
	defer ended.Close()
	demo.ExtraFiles = []*os.File{inherited}
	out, err := demo.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, demo.Start())
	must.NoError(t, inherited.Close())
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.Contains(line, "are running") {
		t.Fatal(line, err)
	}
	_, _ = demo.Process.Kill(), demo.Wait()
	must.NoError(t, ended.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := io.ReadAll(ended); err != nil {
		t.Errorf("servers still run: %v", err)
	}
}
