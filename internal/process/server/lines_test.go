package server_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/platform/port/porttest"
)

func (m *machine) dynamicFile() string { return filepath.ToSlash(filepath.Join(m.dir, "members")) }

func (m *machine) awaitInDynamicFile(text string) {
	m.t.Helper()
	m.eventually(func() error {
		if found, _ := os.ReadFile(m.dynamicFile()); !strings.Contains(string(found), text) {
			return errors.New(string(found))
		}
		return nil
	})
}

func TestDynamicFileFollowsReconfigs(t *testing.T) {
	longtest.Slow(t)
	all := newMachines(t, 3)
	for _, m := range all {
		m.must(os.WriteFile(m.dynamicFile(), []byte(lines(all...)), 0o644))
		m.configure(reconfigurable, "dynamicConfigFile="+m.dynamicFile()).start()
	}
	for _, m := range all {
		m.awaitReady()
	}
	all[0].write()
	away, moved := all[2], porttest.Address(t)
	away.stop()
	away.line, away.addr = strings.Replace(away.line, ";"+away.addr, ":observer;"+moved, 1), moved
	all[0].reconfig(lines(all...))
	away.start()
	for _, m := range all {
		m.awaitInDynamicFile(away.line)
	}
	away.stop()
	edited := "# the operator's\n" + lines(all...)
	away.must(os.WriteFile(away.dynamicFile(), []byte(edited), 0o644))
	away.start() // zoo.cfg has the old clientPort
	away.hasData()
	away.stop()
	away.awaitInDynamicFile(edited)
}

func TestMembersShareTheFirstPort(t *testing.T) {
	longtest.Slow(t)
	all, first := newMachines(t, 3), porttest.Address(t)
	for _, m := range all {
		_, second, _ := net.SplitHostPort(porttest.Address(t))
		m.line = fmt.Sprintf("server.%d=%s:%s;%s", m.number, first, second, m.addr)
	}
	for _, m := range all {
		m.configure(lines(all...)).start()
	}
	all[0].write()
	for i, m := range all {
		for _, other := range all {
			other.awaitReady()
		}
		m.stop()
		all[(i+1)%3].hasData()
		m.start()
	}
}
