package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/longtest"
)

// atTerminal runs a command of "understudy standby" at a pseudo-terminal, into which the user has typed a line.
func (s site) atTerminal(line, typed string) error {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	s.must(err)
	defer keyboard.Close()
	s.must(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	s.must(err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	s.must(err)
	defer terminal.Close()
	fmt.Fprintln(keyboard, typed)
	cmd := standbyCommand()
	cmd.SilenceUsage = true
	cmd.SetArgs(strings.Fields(line + " -c " + s.address()))
	cmd.SetIn(terminal)
	cmd.SetErr(s.t.Output()) // as with 2>&1 | tee
	cmd.SetOut(s.t.Output())
	return cmd.ExecuteContext(s.t.Context())
}

func TestCommandsAskBeforeTheyCloseACluster(t *testing.T) {
	longtest.Slow(t)
	first, second := newSite(t, 1), newSite(t, 1)
	first.topic("orders", 1, []int32{1})
	second.follow(first, "")
	closesFirst := func(at site, line string) {
		if err := at.atTerminal(line, "no"); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
			t.Fatalf("%s: %v", line, err)
		}
		first.expect("standby status", "^This cluster is active")
		at.must(at.atTerminal(line, "yes"))
		first.expect("standby status", "^This cluster (is fenced|follows)")
	}
	closesFirst(second, "switch")
	first.expect("standby unfence --yes", " ok$")
	closesFirst(first, "follow --force "+second.address())
}
