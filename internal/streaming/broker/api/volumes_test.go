package api

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestADirectoryThatHangsHoldsUpNoRequestAndOneThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v volumes
		var hanging atomic.Int32
		back, whole := make(chan struct{}), volume{totalBytes: 10, usableBytes: 4}
		read := func(dir string) volume {
			if dir == "nfs" {
				hanging.Add(1)
				<-back
			}
			return whole
		}
		for range 3 {
			if got, answered := v.describe("nfs", read); answered || got.totalBytes != -1 || got.usableBytes != -1 {
				t.Errorf("while it hangs: %+v, %v", got, answered)
			}
		}
		if got, _ := v.describe("local", read); got != whole || hanging.Load() != 1 {
			t.Errorf("another directory: %+v, and %d calls hang", got, hanging.Load())
		}
		close(back)
		if got, answered := v.describe("nfs", read); !answered || got != whole {
			t.Errorf("afterwards: %+v, %v", got, answered)
		}
	})
}
