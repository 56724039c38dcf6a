package ensemble

import (
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/platform/vfs"
)

// TestOwnLogDoesNotFillTheDisk writes twice the volume's size, in less than the log between two snapshots.
func TestOwnLogDoesNotFillTheDisk(t *testing.T) {
	longtest.Slow(t)
	for _, members := range []int{1, 3} {
		c := newCluster(t, members, func(config *Config) {
			disk := vfs.NewMem()
			must.NoError(t, disk.MkdirAll("/data"))
			disk.SetCapacity("/data", 16<<20)
			config.FS, config.Dir = disk, "/data"
		})
		m := c.leader()
		request := create(1, m.session(t, 1, longTimeout, 0), "", "", 0)
		request.Op = jute.OpSetData
		request.Body = (&jute.SetDataRequest{Path: "/", Data: []byte(strings.Repeat("x", 300<<10)), Version: -1}).Append(nil)
		for i := range 110 {
			if o := await(t, m.submit(request)); o.Code != jute.OK {
				t.Fatalf("write %d: %v", i, o.Code)
			}
		}
		c.agree()
	}
}
