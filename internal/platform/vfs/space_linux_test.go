package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSizesOnVirtiofs(t *testing.T) {
	stat := unix.Statfs_t{Type: unix.FUSE_SUPER_MAGIC, Bsize: 1 << 20, Frsize: 4096, Blocks: 25600, Bavail: 256, Files: 999}
	if got := describeVolume(&stat); got != (Volume{Total: 100 << 20, Usable: 1 << 20}) {
		t.Errorf("%+v", got)
	}
}
