package commitlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/platform/vfs"
)

// tableOnSmallVolume returns a compacted log, and a function that writes rows of 5 kB. They have so many keys.
func tableOnSmallVolume(t *testing.T, mem *vfs.Mem, segmentBytes int64) (*Manager, *Log, func(name string, rows, keys int)) {
	m, l := onSmallVolume(t, mem)
	config := DefaultLogConfig()
	config.Delete, config.Compact, config.SegmentBytes, config.Compaction.DeleteRetentionMs = false, true, segmentBytes, 0
	l.SetConfig(config)
	return m, l, func(name string, rows, keys int) {
		for i := range rows {
			keyed(t, l, 5, fmt.Sprint(name, i%keys), strings.Repeat("x", 5000))
		}
		m.Background()
	}
}

func TestCompactionFreesAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		segmentBytes int64
		current      int
	}{"the first copy does not fit": {200_000, 70}, "all is in the active segment": {1 << 30, 1}} {
		mem := vfs.NewMem()
		m, l, write := tableOnSmallVolume(t, mem, c.segmentBytes)
		write("hot", 1, 1)
		write("cold", c.current, c.current)
		write("hot", 90, 1)
		mem.Fill("/a", smallReserve/2) // followers have used their part
		if m.Background(); m.Directories().Full() == "" {
			t.Fatal("not full")
		}
		m.Compact()
		m.Background()
		m.Background()
		if values := allValues(t, l); m.Directories().Full() != "" || len(values) <= c.current || strings.HasPrefix(values[0], "0=") {
			t.Errorf("%s: %d records; full: %q", name, len(values), m.Directories().Full())
		}
	}
}

func TestATombstoneOutlastsASegmentThatIsPassedOver(t *testing.T) {
	mem := vfs.NewMem()
	m, l, write := tableOnSmallVolume(t, mem, 400_000)
	write("cold", 78, 78)
	write("hot", 10, 1)
	keyed(t, l, 5, "cold0", "")
	mem.Fill("/a", smallReserve)
	for range 3 {
		if err := m.cleaner.cleanAll(l); err == nil {
			t.Fatal("the first segment fits")
		}
	}
	if values := allValues(t, l); !slices.Contains(values, "88=") || len(values) > 81 {
		t.Errorf("%d records, the last is %.5s", len(values), values[len(values)-1])
	}
}

// Each segment stays mostly current, so no copy would fit into the reserve.
func TestCompactionBeginsWhileItsCopiesFit(t *testing.T) {
	for segmentBytes, rows := range map[int64]int{120_000: 12, 1 << 30: 5} {
		m, _, write := tableOnSmallVolume(t, vfs.NewMem(), segmentBytes)
		for i := range 60 {
			write(fmt.Sprint("row", i%rows, "-"), 10, 10) // fails if the disk is full
			m.Compact()
		}
	}
}
