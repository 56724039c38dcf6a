package ensemble

import (
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// TestSlowDisk: an fsync takes longer than the wait between two attempts to be elected, and than the time
// after which a disk counts as hung. No attempt may undo the vote that is just being stored.
func TestSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, _ string) error {
			if op == vfs.OpSync {
				time.Sleep(1200 * time.Millisecond)
			}
			return nil
		})
		m, err := Start(t.Context(), Config{Dir: "/data", FS: slow})
		must.NoError(t, err)
		began, served := time.Now(), make(chan struct{})
		m.OnServing(func(on bool) {
			if on {
				close(served)
			}
		})
		select {
		case <-served:
		case <-time.After(time.Minute):
			t.Fatal("no client is served")
		}
		if term := m.Status().Term; term != 1 {
			t.Errorf("clients are served after %v, in term %d", time.Since(began), term)
		}
		m.kill()
	})
}

// TestNoAttemptWhileTheLogIsApplied: after a restart, a server calls for one election, once it has
// applied its log.
func TestNoAttemptWhileTheLogIsApplied(t *testing.T) {
	now, disk := time.Unix(1_700_000_000, 0), vfs.NewMem()
	start := func() *Stepped {
		clock := func() time.Time { return now }
		m, err := NewStepped(Config{Dir: "/data", FS: disk}, Surroundings{Now: clock, Wall: clock})
		must.NoError(t, err)
		return m
	}
	run := func(m *Stepped, apply func()) {
		for range 100 {
			now = now.Add(raftTick)
			m.Round(true)
			m.WriteLog()
			apply()
		}
	}
	m := start()
	run(m, m.Apply)
	m.Submit(znode.Request{Kind: znode.KindCreateSession, Session: 1, Password: make([]byte, 16), TimeoutMs: 10_000, Owner: 1}, nil)
	run(m, m.Apply)
	must.NoError(t, m.Close())
	m = start()
	before := m.loop.current().term
	run(m, func() {})
	if term := m.loop.current().term; term != before {
		t.Errorf("term %d after %d, with nothing applied", term, before)
	}
	run(m, m.Apply)
	if leads, term := m.Leading(); !leads || term != before+1 || !hasSession(m, 1) {
		t.Errorf("it leads: %v, in term %d after %d", leads, term, before)
	}
}
