package wal

import (
	"errors"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// A restore, or a repair of the file system, can leave a file without its content.
func TestAnEmptiedSegmentIsDamage(t *testing.T) {
	zerosFrom := func(at int) func([]byte) []byte {
		return func(data []byte) []byte { return slices.Concat(data[:at], make([]byte, len(data)-at)) }
	}
	harms := map[string]func([]byte) []byte{
		"empty":                        func([]byte) []byte { return nil },
		"only its header":              func(data []byte) []byte { return data[:segmentHeader] },
		"cut in its first frame":       func(data []byte) []byte { return data[:segmentHeader+frameHeader+1] },
		"zeroed":                       zerosFrom(0),
		"zeroed after its header":      zerosFrom(segmentHeader),
		"zeroed from its second frame": zerosFrom(beginningBytesMax + frameHeader),
	}
	for _, history := range []struct {
		name              string
		entries, snapshot uint64
		segments          int
	}{
		{"the only segment", 15, 0, 1},
		{"the only one, with a snapshot", 15, 15, 1},
		{"the newest of several", 55, 0, 3},
		{"the newest, with an earlier snapshot", 55, 25, 2},
		{"the only one after a snapshot", 55, 50, 1},
	} {
		stopped := vfs.NewMem()
		l := openLog(t, stopped)
		fill(t, l, 1, history.entries, 1)
		if history.snapshot > 0 {
			saveSnapshot(t, l, history.snapshot)
			must.NoError(t, l.Compact(history.snapshot))
		}
		path := l.active.path
		if len(l.mu.segments) != history.segments {
			t.Fatalf("%s: %d segments", history.name, len(l.mu.segments))
		}
		must.NoError(t, l.Close())
		for name, harm := range harms {
			disk := stopped.Clone()
			data, err := vfs.ReadFile(disk, path)
			must.NoError(t, err)
			must.NoError(t, vfs.WriteFile(disk, path, harm(data), true))
			if damaged, err := Check(disk, testDir); len(damaged) != 1 {
				t.Errorf("%s, %s: Check finds %v, %v", history.name, name, damaged, err)
			}
			if _, err := OpenCopy(disk, testDir); err == nil {
				t.Errorf("%s, %s: it passes for a copy", history.name, name)
			}
			for start := range 2 {
				_, err := tryOpen(disk)
				if corrupt, ok := errors.AsType[*CorruptionError](err); !ok || corrupt.File != path {
					t.Errorf("%s, %s: start %d returns %v", history.name, name, start, err)
				}
			}
		}
	}
}
