package wal

import (
	"fmt"
	"syscall"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/platform/vfs"
)

// A snapshot covers all entries, and the log is compacted during each step with which the writer begins
// the next segment. Then the process ends, or the power fails.
func TestCompactionWhileSegmentBegins(t *testing.T) {
	for step, op := range []vfs.Operation{vfs.OpWrite, vfs.OpWrite, vfs.OpSync, vfs.OpRename, vfs.OpSyncDir, vfs.OpOpen} {
		t.Run(fmt.Sprint(step, op), func(t *testing.T) {
			mem := vfs.NewMem()
			var l *Log
			var left []*vfs.Mem
			countdown := 0
			l = openLog(t, vfs.WithFaults(mem, func(now vfs.Operation, _ string) error {
				if now == vfs.OpCreate && l != nil && l.NewestSnapshot().Index > 0 {
					countdown = step + 1
				} else if countdown--; countdown == 0 {
					if now != op {
						t.Errorf("step %d is %s", step, now)
					}
					if err := l.Compact(3); err != nil {
						t.Error(err)
					}
					left = append(left, mem.Clone(), mem.Crash(nil))
					return syscall.EIO
				}
				return nil
			}))
			fill(t, l, 1, 3, 4)
			saveSnapshot(t, l, 3)
			if err := l.Append([]Write{{Entries: []*pb.Entry{entry(4, 4, string(make([]byte, 2000)))}}}); err == nil {
				t.Fatal("the append has not begun a segment")
			}
			if err := l.Compact(3); err != nil { // also after the failure
				t.Fatal(err)
			}
			for _, disk := range append(left, mem.Crash(nil)) {
				if found, _, _ := openLog(t, disk).InitialState(); found.GetTerm() != 4 || found.GetVote() != 1 {
					t.Errorf("the log has %v, and had a vote for 1 in term 4", found)
				}
			}
		})
	}
}
