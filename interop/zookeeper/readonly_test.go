package zookeeper

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// TestReadOnlyMode lets kazoo read from a member without a quorum, and write when the quorum is back.
func TestReadOnlyMode(t *testing.T) {
	python := foreign.Python(t, "kazoo==2.11.0")
	one, two := newMachine(t, 1), newMachine(t, 2)
	one.start(two.line, "readonlymode.enabled=true")
	two.start(one.line)
	one.shell("create /kept value\nget /kept", "value")
	two.stop()
	harness.Until(t, "read-only mode", func() error {
		if answer, _ := fleet.FourLetterWord(one.addr, "isro"); answer != "ro" {
			return fmt.Errorf("isro: %s", answer)
		}
		return nil
	})
	ctx := harness.Limited(t)
	command := exec.CommandContext(ctx, python, "-u", "testdata/kazoo_readonly.py", one.addr)
	command.Stderr = t.Output()
	output, err := command.StdoutPipe()
	if err := errors.Join(err, command.Start()); err != nil {
		t.Fatal(err)
	}
	if line, _ := bufio.NewReader(output).ReadString('\n'); line != "cannot write\n" {
		t.Errorf("kazoo prints %q", line)
	}
	two.start(one.line)
	if err := command.Wait(); err != nil {
		t.Fatal(err)
	}
	two.shell("get /kept", "later")
}
