package zookeeper

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/process/config"
	convert "understudy/internal/process/server"
	"understudy/internal/tools/cli/tools"
)

// superUser is the user:password whom no ACL of a machine restricts.
const superUser = "super:secret"

// machine is a member of an ensemble in this process, with its directory and ports.
type machine struct {
	t       *testing.T
	id, dir string
	addr    string // for clients
	line    string // server.N=...
	running *member.Server
	logged  sync.Map // the lines of its log
}

func newMachine(t *testing.T, id int) *machine {
	m := &machine{t: t, id: fmt.Sprint(id), dir: t.TempDir(), addr: porttest.Address(t)}
	m.line = fmt.Sprintf("server.%d=%s:%d:participant;%s", id, porttest.Address(t), id, m.addr)
	t.Cleanup(m.stop)
	return m
}

// start starts the member with its own server.N line, and these lines of zoo.cfg.
func (m *machine) start(lines ...string) {
	m.t.Helper()
	settings, _, err := config.LoadZoo("", append([]string{m.line, "myid=" + m.id, "dataDir=" + m.dir, "initLimit=100", "syncLimit=20",
		"reconfigEnabled=true", "standaloneEnabled=false", "DigestAuthenticationProvider.superDigest=" + znode.DigestID(superUser).ID}, lines...), true)
	if err == nil {
		m.running, err = member.Start(m.t.Context(), convert.Member(settings, slog.New(slog.NewTextHandler(m, nil)).With("myid", m.id)))
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// Write takes a line of the member's log.
func (m *machine) Write(line []byte) (int, error) {
	m.logged.Store(string(line), true)
	return m.t.Output().Write(line)
}

func (m *machine) awaitLog(text string) {
	m.t.Helper()
	harness.Until(m.t, "the log", func() error {
		for line := range m.logged.Range {
			if strings.Contains(line.(string), text) {
				return nil
			}
		}
		return fmt.Errorf("member %s does not log %q", m.id, text)
	})
}

func (m *machine) stop() {
	if m.running != nil {
		if err := m.running.Stop(context.Background()); err != nil {
			m.t.Error(err)
		}
		m.running = nil
	}
}

// shell repeats a command of our zkCli as the super user, until its output has a text.
func (m *machine) shell(command, want string) {
	m.t.Helper()
	harness.Until(m.t, "zkCli", func() error {
		var out, problems bytes.Buffer
		terminal := tools.Terminal{In: strings.NewReader("addauth digest " + superUser + "\nsync /\n" + command + "\n"), Out: &out, Err: &problems}
		tools.Find("zkCli").Run(m.t.Context(), []string{"-server", m.addr}, terminal)
		if got := out.String() + problems.String(); !strings.Contains(got, want) {
			return fmt.Errorf("%s prints %q, want %q", command, got, want)
		}
		return nil
	})
}
