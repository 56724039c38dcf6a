package zookeeper

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/platform/port"
	"understudy/internal/platform/port/porttest"
	"understudy/interop/gozk"
)

// TestReconfigOfOne needs no second process: the new member only observes.
func TestReconfigOfOne(t *testing.T) {
	one := newMachine(t, 0)
	observer := strings.Replace(newMachine(t, 2).line, "participant", "observer", 1)
	one.start("standaloneEnabled=true")
	one.shell("reconfig -add "+observer, "(-6)")
	one.stop()
	one.start()
	one.shell("config", one.line+"\nversion=100000000\n")
	one.shell("reconfig -v 7 -add "+observer, "version No is not valid")
	one.shell("reconfig -remove 0", "Arguments are not valid")
	one.shell("reconfig -v 100000000 -add "+observer, one.line+"\n"+observer+"\nversion=")
	one.stop()
	one.start()
	one.shell("config", observer)
}

// TestReconfig lets a single server grow, moves a member, and removes the first one, each with another
// client. No zoo.cfg is ever brought up to date.
func TestReconfig(t *testing.T) {
	python := foreign.Python(t, "kazoo==2.11.0")
	one, two, three, moved := newMachine(t, 1), newMachine(t, 2), newMachine(t, 3), newMachine(t, 3)
	one.start()
	one.shell("create /kept value", "/kept")
	one.shell("reconfig -add "+two.line, "start the new members first")
	two.start(one.line, three.line)
	three.start(one.line, two.line)
	two.shell("config", one.line+"\nversion=100000000\n")
	three.shell("get /kept", "value")

	ctx := harness.Limited(t)
	report(t, exec.CommandContext(ctx, python, "testdata/kazoo_reconfig.py", two.addr, superUser, two.line+","+three.line))

	three.stop()
	harness.Until(t, "a reconfig by go-zookeeper", func() error {
		conn, _, err := zk.Connect([]string{one.addr}, 30*time.Second, zk.WithLogInfo(false))
		if err != nil {
			return err
		}
		defer conn.Close()
		if err = conn.AddAuth("digest", []byte(superUser)); err == nil {
			_, err = conn.Reconfig([]string{one.line, two.line, moved.line}, -1)
		}
		return err
	})
	moved.start(one.line, two.line)
	moved.shell("get /kept", "value")

	harness.Until(t, "a reconfig by zkCli", func() error {
		command := foreign.ZKCli(t.Context(), t, one.addr)
		command.Stdin = strings.NewReader("addauth digest " + superUser + "\nreconfig -remove 1\nquit\n")
		if output, _ := command.CombinedOutput(); !strings.Contains(string(output), "configuration:\n"+two.line+"\n"+moved.line) {
			return fmt.Errorf("zkCli prints %s", output)
		}
		return nil
	})
	two.shell("config -c", " "+two.addr+","+moved.addr+"\n")
	one.stop()
	two.stop()
	two.start(one.line, three.line)
	two.shell("set /kept later\nget /kept", "later")
	moved.shell("get /kept", "later")
}

// TestReconfigWithNewPorts gives each member other ports while it runs. No zoo.cfg knows of them.
func TestReconfigWithNewPorts(t *testing.T) {
	longtest.Slow(t)
	all := []*machine{newMachine(t, 1), newMachine(t, 2), newMachine(t, 3)}
	lines := []string{all[0].line, all[1].line, all[2].line}
	for _, m := range all {
		m.start(lines...)
	}
	all[0].shell("create /kept value", "/kept")
	for i, m := range all {
		connected := gozk.Connect(t, 30*time.Second, m.addr)
		read := func() error { _, _, err := connected.Get("/kept"); return err }
		harness.Until(t, "a read", read)

		old, next := m.addr, newMachine(t, i+1)
		all[(i+1)%3].shell("reconfig -add "+next.line+"\nconfig", next.line)
		m.addr = next.addr
		harness.Until(t, "a free port", func() error { return port.Check("the old client port", old) })
		m.shell("get /kept", "value")
		if err := read(); err != nil {
			t.Errorf("a client of the old port: %v", err)
		}
	}
	for _, m := range all {
		m.stop()
	}
	for _, m := range all {
		m.start(lines...)
	}
	for _, m := range all {
		m.shell("set /kept later\nget /kept", "later")
	}

	chosen := all[0] // a port that the operator writes into zoo.cfg later counts
	chosen.stop()
	chosen.addr = porttest.Address(t)
	chosen.line = lines[0][:strings.IndexByte(lines[0], ';')+1] + chosen.addr
	chosen.start(lines[1:]...)
	chosen.shell("get /kept", "later")
}

// TestGroups lets a running ensemble change to groups, in which two of five members decide.
func TestGroups(t *testing.T) {
	longtest.Slow(t)
	var all []*machine
	var lines []string
	for id := range 5 {
		all = append(all, newMachine(t, id+1))
		lines = append(lines, all[id].line)
	}
	for _, m := range all {
		m.start(lines...)
	}
	const groups = "group.1=1\ngroup.2=2\ngroup.3=3:4:5\nweight.1=1\nweight.2=1\nweight.3=1\nweight.4=1\nweight.5=0\n"
	all[4].shell("create /kept value\nget /kept", "value")
	all[4].shell("reconfig -members "+strings.Join(append(lines, strings.Fields(groups)...), ",")+"\nconfig", all[4].line+"\n"+groups)
	all[4].shell("reconfig -remove 4", "Arguments are not valid")
	for _, m := range all {
		m.stop()
	}
	for _, m := range all[:2] {
		m.start(lines...)
	}
	all[0].shell("set /kept later\nget /kept", "later")
	all[4].start(append(lines, strings.Fields(groups)...)...)
	all[4].shell("get /kept", "later")
}
