package logdir

import (
	"maps"
	"testing"
)

func FuzzOffsetCheckpoint(f *testing.F) {
	f.Add([]byte("0\n2\nsongs 0 17\na.b-c_d 11 0\n"))
	f.Add([]byte("0\n0\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		offsets, err := decodeOffsets(data)
		if err != nil {
			return
		}
		again, err := decodeOffsets(encodeOffsets(offsets))
		if err != nil || !maps.Equal(again, offsets) {
			t.Fatalf("%v comes back as %v: %v", offsets, again, err)
		}
	})
}

func FuzzNames(f *testing.F) {
	f.Add("songs-0")
	f.Add("a.b-0.0123456789abcdef0123456789abcdef-delete")
	f.Fuzz(func(t *testing.T, name string) {
		if tp, kind := parseDirName(name); kind == dirPartition {
			again, kind := parseDirName(tp.String())
			if kind != dirPartition || again != tp {
				t.Fatalf("%q is %v, whose name is %v", name, tp, again)
			}
			if _, kind := parseDirName(UniqueName(tp, deleteSuffix)); kind != dirDelete || len(UniqueName(tp, deleteSuffix)) > dirNameLengthMax {
				t.Fatalf("%q", UniqueName(tp, deleteSuffix))
			}
		}
	})
}

func FuzzMetaProperties(f *testing.F) {
	f.Add(metaProperties{"Zx1o3hRjS9y0vXQ0vV5x5A", 7}.encode())
	f.Add([]byte("#\n#Sun Nov 22 17:27:15 UTC 2026\nversion=0\nbroker.id=1\ncluster.id=a\\:b\ndirectory.id=x\n"))
	f.Fuzz(func(_ *testing.T, data []byte) { _, _ = decodeMetaProperties(data) })
}
