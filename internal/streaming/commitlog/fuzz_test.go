package commitlog

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func FuzzEpochCheckpoint(f *testing.F) {
	f.Add([]byte("0\n2\n1 0\n4 17\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := decodeEpochs(data)
		if err != nil {
			return
		}
		again, err := decodeEpochs(encodeEpochs(entries))
		if err != nil || !slices.Equal(again, entries) {
			t.Fatalf("%v comes back as %v: %v", entries, again, err)
		}
	})
}

func FuzzTxnIndex(f *testing.F) {
	f.Add(abortedEntry{1, 2, 3, 4}.append(nil), int64(0))
	f.Fuzz(func(t *testing.T, data []byte, base int64) {
		entries, err := decodeTxnIndex(data, cluster.Offset(base))
		if err != nil {
			return
		}
		var encoded []byte
		for _, entry := range entries {
			encoded = entry.append(encoded)
		}
		if !bytes.Equal(encoded, data) {
			t.Fatal("an index does not come back")
		}
	})
}

func FuzzPartitionMetadata(f *testing.F) {
	f.Add(encodePartitionMetadata(cluster.TopicID{1}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if id, err := decodePartitionMetadata(data); err == nil {
			if again, err := decodePartitionMetadata(encodePartitionMetadata(id)); err != nil || again != id {
				t.Fatalf("%s comes back as %s: %v", id, again, err)
			}
		}
	})
}

// FuzzSegment opens a log whose segment and indexes have arbitrary content.
func FuzzSegment(f *testing.F) {
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(5, []byte("k"), []byte("v"))
	batch, err := builder.Build()
	must.NoError(f, err)
	f.Add([]byte(batch), []byte{0, 0, 0, 0, 0, 0, 0, 9}, bytes.Repeat([]byte{0}, 12), false)
	f.Add(append(bytes.Clone(batch), make([]byte, 100)...), []byte{}, []byte{}, true)
	f.Fuzz(func(t *testing.T, log, index, times []byte, clean bool) {
		mem := vfs.NewMem()
		m := openManager(t, testConfig(mem, testDir))
		l := openLog(t, m, DefaultLogConfig())
		_ = m.Close(clean)
		for suffix, data := range map[string][]byte{logSuffix: log, indexSuffix: index, timeIndexSuffix: times} {
			must.NoError(t, vfs.WriteFile(mem, l.location.filePath(offsetName(0, suffix)), data, true))
		}
		m, err := Open(testConfig(mem, testDir))
		if err != nil {
			return // refused with an error that names the old message format
		}
		defer func() { _ = m.Close(true) }()
		l = m.Get(testPartition)
		for at := l.StartOffset(); at < l.EndOffset(); {
			slice, err := l.Read(at, 100, l.EndOffset(), true)
			if err != nil || slice.Size() == 0 {
				return
			}
			_, _ = slice.ReadAll()
			_ = slice.Close()
			if slice.NextOffset() <= at {
				t.Fatalf("read at %d goes on at %d", at, slice.NextOffset())
			}
			at = slice.NextOffset()
		}
		_, _, _ = waiting(l).OffsetForTimestamp(5)
	})
}

// FuzzDamage overwrites a part of a log's segments. Each read returns the records as they were
// written, in order, or an error.
func FuzzDamage(f *testing.F) {
	pristine, values := damageLog(f)
	paths, sizes := filesOf(f, pristine, logSuffix)
	f.Add(uint8(0), uint16(300), []byte{1}, true)
	f.Add(uint8(1), uint16(0), make([]byte, 512), true)
	f.Add(uint8(2), uint16(200), []byte("garbage"), false)
	f.Fuzz(func(t *testing.T, segment uint8, at uint16, data []byte, clean bool) {
		i := int(segment) % len(paths)
		from := int64(at) % sizes[i]
		data = data[:min(int64(len(data)), sizes[i]-from)]
		mem := pristine.Clone()
		file, err := mem.OpenFile(paths[i])
		must.NoError(t, err)
		if _, err := file.WriteAt(data, from); err != nil {
			t.Fatal(err)
		}
		if !clean {
			must.NoError(t, mem.Remove(filepath.Join(testDir, cleanShutdownName)))
		}
		m, err := Open(testConfig(mem, testDir))
		if err != nil {
			return // refused with an error that names the old message format
		}
		defer func() { _ = m.Close(false) }()
		got, _ := readAround(t, openLog(t, m, damageConfig()))
		rest := values
		for _, value := range got {
			found := slices.Index(rest, value)
			if found < 0 {
				t.Fatalf("served %s, which is not, or not there, in %v", value, values)
			}
			rest = rest[found+1:]
		}
	})
}

// FuzzIndexes replaces indexes with arbitrary data. The log must not trust them.
func FuzzIndexes(f *testing.F) {
	pristine, values := damageLog(f)
	paths, _ := filesOf(f, pristine, indexSuffix)
	times, _ := filesOf(f, pristine, timeIndexSuffix)
	f.Add(uint8(0), content(f, pristine, paths[0]), content(f, pristine, times[0]))
	f.Add(uint8(1), []byte{0, 0, 0, 1, 0, 0, 0, 50, 0, 0, 0, 3, 0, 0, 0, 90}, make([]byte, 24))
	f.Fuzz(func(t *testing.T, segment uint8, offsets, timestamps []byte) {
		mem := pristine.Clone()
		i := int(segment) % len(paths)
		for path, data := range map[string][]byte{paths[i]: offsets, times[i]: timestamps} {
			must.NoError(t, vfs.WriteFile(mem, path, data, true))
		}
		m, err := Open(testConfig(mem, testDir))
		must.NoError(t, err)
		defer func() { _ = m.Close(false) }()
		l := openLog(t, m, damageConfig())
		for at, value := range map[int64]cluster.Offset{1000: 0, 1065: 14, 1070: 14, 1150: 30} {
			if found, ok, err := waiting(l).OffsetForTimestamp(at); err != nil || !ok || found.Offset != value {
				t.Fatalf("timestamp %d is found at %+v, %v, not at %d", at, found, err, value)
			}
		}
		if got, refused := readAround(t, l); !slices.Equal(got, values) || len(refused) > 0 {
			t.Fatalf("served %v\nwant %v", got, values)
		}
	})
}
