package faults

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"understudy/internal/platform/vfs"
)

// errNoSpace is not ENOSPC, which the broker would overcome with its reserve.
var errNoSpace = errors.New("no space left on device")

// Disk returns the broker's disk: disk with the faults of the list. Only writes of records fail.
// The broker writes its other files when it likes, and a test would not repeat.
func (b *Broker) Disk(disk vfs.FS) vfs.FS {
	return vfs.WithFaults(disk, func(operation vfs.Operation, path string) error {
		if operation != vfs.OpWrite || filepath.Ext(path) != ".log" {
			return nil
		}
		written := func() *names {
			dir := filepath.Base(filepath.Dir(path)) // TOPIC-NUMBER
			dash := strings.LastIndexByte(dir, '-')
			topic := dir[:max(0, dash)]
			number, err := strconv.ParseInt(dir[dash+1:], 10, 32)
			return &names{topics: []string{topic}, partitions: map[partition]bool{{topic, int32(number)}: err == nil}}
		}
		if _, _, found := b.list.take(b.id, request{key: AnyRequest, names: written}); !found {
			return nil
		}
		b.diskFailed.Store(true)
		return &os.PathError{Op: "write", Path: path, Err: errNoSpace}
	})
}

// DiskFailed reports whether a write has failed since the broker started.
func (b *Broker) DiskFailed() bool { return b.diskFailed.Load() }
