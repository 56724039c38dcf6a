package ensemble

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// importing makes members begin with a node that belongs to session 1, after zxid 0x700000009.
func importing(data string) func() (*znode.Machine, error) {
	return func() (*znode.Machine, error) {
		owned := &znode.Imported{Name: "a", Data: []byte(data), ACL: jute.OpenACL, Stat: jute.Stat{Czxid: 5, Mzxid: 5, Pzxid: 5, EphemeralOwner: 1}}
		return znode.Import(&znode.Imported{ACL: jute.OpenACL, Children: []*znode.Imported{owned}},
			[]znode.SessionInfo{{ID: 1, TimeoutMs: int32(longTimeout.Milliseconds()), Password: testPassword}}, 0x700000009)
	}
}

func TestEnsembleContinuesWithAnImportedState(t *testing.T) {
	c := newCluster(t, 3, func(config *Config) { config.Import = importing("x") })
	n := c.leader()
	o := await(t, n.submit(znode.Request{Kind: znode.KindReattach, Session: 1, Password: testPassword, Owner: n.config.ID, TimeoutMs: int32(longTimeout.Milliseconds())}))
	if o.Code != jute.OK {
		t.Fatalf("the session does not continue: %v", o.Code)
	}
	o = await(t, n.submit(create(1, o.Generation, "/b", "", 0)))
	if o.Code != jute.OK || o.Zxid <= 0x700000009 {
		t.Fatalf("%v, zxid %#x", o.Code, int64(o.Zxid))
	}
	c.agree()
	for id := range c.configs {
		c.kill(id)
	}
	for id := range c.configs {
		c.start(id)
	}
	c.leader().View(func(m *znode.Machine) {
		if m.NodeCount() != 4 { // "/" counts twice, as in ZooKeeper
			t.Errorf("%d nodes after a restart", m.NodeCount())
		}
	})
}

// TestAServerGrowsIntoAnEnsemble: three members continue with copies of a single server's directory,
// which was killed.
func TestAServerGrowsIntoAnEnsemble(t *testing.T) {
	longtest.Slow(t)
	alone := newCluster(t, 1, func(config *Config) { config.SnapshotEntries = 50 })
	n := alone.leader()
	generation := n.session(t, 1, longTimeout, 0)
	for i := range 120 {
		if o := await(t, n.submit(create(1, generation, fmt.Sprintf("/n%d", i), "", 0))); o.Code != jute.OK {
			t.Fatal(o.Code)
		}
	}
	nodes, last := 0, n.Status().AppliedZxid
	n.View(func(m *znode.Machine) { nodes = m.NodeCount() })
	alone.kill(1)
	c := newCluster(t, 3, func(config *Config) {
		folder := filepath.Join(t.TempDir(), "import")
		must.NoError(t, os.CopyFS(folder, os.DirFS(alone.configs[1].Dir)))
		config.Import = func() (*znode.Machine, error) { return ReadState(vfs.OS(), folder) }
	})
	n = c.leader()
	o := await(t, n.submit(znode.Request{Kind: znode.KindReattach, Session: 1, Password: testPassword, Owner: n.config.ID, TimeoutMs: int32(longTimeout.Milliseconds())}))
	o = await(t, n.submit(create(1, o.Generation, "/more", "", 0)))
	if o.Code != jute.OK || o.Zxid <= last {
		t.Errorf("%v, zxid %#x after %#x", o.Code, int64(o.Zxid), int64(last))
	}
	c.agree()
	n.View(func(m *znode.Machine) {
		if m.NodeCount() != nodes+1 {
			t.Errorf("%d nodes, want %d", m.NodeCount(), nodes+1)
		}
	})
}

// TestAServerWithDataImportsNothing: Apache ZooKeeper may have run in the same directory later.
func TestAServerWithDataImportsNothing(t *testing.T) {
	c := newCluster(t, 1)
	n := c.leader()
	if o := await(t, n.submit(create(1, n.session(t, 1, longTimeout, 0), "/kept", "", 0))); o.Code != jute.OK {
		t.Fatal(o.Code)
	}
	_, want := n.checksum()
	c.kill(1)
	config := c.configs[1]
	config.Import = importing("x")
	c.configs[1] = config
	c.start(1)
	if _, got := c.leader().checksum(); got != want {
		t.Error("the server's own data was replaced")
	}
}

// TestCrashDuringAnImport: a start after a crash at any moment has the whole state.
func TestCrashDuringAnImport(t *testing.T) {
	longtest.Slow(t)
	config := Config{Dir: "/data", Logger: slog.New(slog.DiscardHandler), Import: importing("x"), Subscriber: newRecorder()}
	for last := int64(1); ; last++ {
		disk := vfs.NewMem()
		var operations atomic.Int64
		config.FS = vfs.WithFaults(disk, func(vfs.Operation, string) error {
			if operations.Add(1) > last {
				return errors.New("killed")
			}
			return nil
		})
		m, err := Start(t.Context(), config)
		if err == nil {
			m.kill()
		}
		config.FS = disk.Crash(nil)
		again, problem := Start(t.Context(), config)
		if problem != nil {
			t.Fatalf("after %d operations: %v", last, problem)
		}
		again.View(func(m *znode.Machine) {
			if m.NodeCount() != 3 {
				t.Errorf("after %d operations: %d nodes", last, m.NodeCount())
			}
		})
		again.kill()
		if err == nil {
			return
		}
	}
}
