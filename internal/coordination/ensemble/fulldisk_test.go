package ensemble

import (
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/platform/vfs"
)

func onVolume(t *testing.T, bytes int64) func(*Config) {
	return func(config *Config) {
		disk := vfs.NewMem()
		must.NoError(t, disk.MkdirAll("/data"))
		disk.SetCapacity("/data", bytes)
		config.FS, config.Dir = disk, "/data"
	}
}

// rewriteRoot sets 300 KiB again and again.
func (n *node) rewriteRoot(t *testing.T, times int) {
	request := create(1, n.session(t, 1, longTimeout, 0), "", "", 0)
	request.Op, request.Body = jute.OpSetData, (&jute.SetDataRequest{Path: "/", Data: make([]byte, 300<<10), Version: -1}).Append(nil)
	for i := range times {
		if o := await(t, n.submit(request)); o.Code != jute.OK {
			t.Fatalf("write %d: %v", i, o.Code)
		}
	}
}

// TestOwnLogDoesNotFillTheDisk writes twice the volume's size, which is less than the log between two snapshots.
func TestOwnLogDoesNotFillTheDisk(t *testing.T) {
	longtest.Slow(t)
	for _, members := range []int{1, 3} {
		c := newCluster(t, members, onVolume(t, 16<<20))
		c.leader().rewriteRoot(t, 110)
		c.agree()
	}
}

// TestSnapshotUsesTheReserve: another program has taken all free space.
func TestSnapshotUsesTheReserve(t *testing.T) {
	longtest.Slow(t)
	c := newCluster(t, 1, onVolume(t, 32<<20))
	m := c.leader()
	m.rewriteRoot(t, 16)
	m.config.FS.(*vfs.Mem).Fill("/data", 0)
	m.awaitLogged(t, "snapshot saved", 1)
	m.awaitLogged(t, "disk has room again", 1)
}
