package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand"
	"runtime"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// tinyBatches returns so many batches of one record, with the offsets from 0 on. change can alter the i-th one.
func tinyBatches(t testing.TB, count int, change func(i int, batch record.Batch)) (data []byte) {
	tiny := batchOf(t, record.DefaultOptions(), 1, "x")
	for i := range count {
		data = append(data, tiny...)
		batch := record.Batch(data[len(data)-len(tiny):])
		batch.SetBaseOffset(cluster.Offset(i))
		batch.SetLeaderEpoch(1)
		change(i, batch)
	}
	return data
}

func unchanged(int, record.Batch) {}

// folderWith returns a disk whose log has only these files, by their names.
func folderWith(t testing.TB, files map[string][]byte) *vfs.Mem {
	disk := vfs.NewMem()
	must.NoError(t, disk.MkdirAll(testDir+"/songs-0"))
	for name, data := range files {
		must.NoError(t, vfs.WriteFile(disk, testDir+"/songs-0/"+name, data, true))
	}
	return disk
}

// countedFS counts the bytes that are read of any file.
type countedFS struct{ *meteredFS }

func (c countedFS) Open(path string) (vfs.File, error) {
	file, err := c.FS.Open(path)
	return meteredFile{file, c.meteredFS}, err
}

// The indexes and the leader epochs are missing, so the start reads the segment in each way that it has.
func TestAStartCostsLittleForAnyContent(t *testing.T) {
	const batches = 200_000
	size := len(tinyBatches(t, batches, unchanged))
	random := make([]byte, size)
	rand.New(rand.NewSource(1)).Read(random)
	oldFrame := make([]byte, 40)
	binary.BigEndian.PutUint32(oldFrame[lengthAt:], uint32(len(oldFrame)-record.LengthOverhead))
	longer := func(i int, batch record.Batch) {
		binary.BigEndian.PutUint32(batch[lengthAt:], uint32((batches-i)*len(batch)/2))
	}
	for name, data := range map[string][]byte{
		"tiny batches":            tinyBatches(t, batches, unchanged),
		"a gap after each":        tinyBatches(t, batches, func(i int, b record.Batch) { b.SetBaseOffset(cluster.Offset(2 * i)) }),
		"one offset for all":      tinyBatches(t, batches, func(_ int, b record.Batch) { b.SetBaseOffset(0) }),
		"all twice":               bytes.Repeat(tinyBatches(t, batches/2, unchanged), 2),
		"beyond the next segment": tinyBatches(t, batches, func(i int, b record.Batch) { b.SetBaseOffset(cluster.Offset(2*batches + i)) }),
		"two epochs in turns":     tinyBatches(t, batches, func(i int, b record.Batch) { b.SetLeaderEpoch(cluster.LeaderEpoch(1 + i%2)) }),
		"every other one damaged": tinyBatches(t, batches, func(i int, b record.Batch) { b[len(b)-1] ^= byte(i % 2) }),
		"each one damaged":        tinyBatches(t, batches, func(_ int, b record.Batch) { b[len(b)-1] ^= 1 }),
		"each claims to be long":  tinyBatches(t, batches, longer),
		"zeros":                   make([]byte, size),
		"random bytes":            random,
		"frames of old messages":  bytes.Repeat(oldFrame, size/len(oldFrame)),
	} {
		last := tinyBatches(t, 1, func(_ int, b record.Batch) { b.SetBaseOffset(2 * batches) })
		disk := &meteredFS{FS: folderWith(t, map[string][]byte{offsetName(0, logSuffix): data, offsetName(2*batches, logSuffix): last})}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m := steppedCleaner(t, countedFS{disk}, newClock(1))
		runtime.ReadMemStats(&after)
		if read := disk.bytes.Load(); read > 20*int64(size) {
			t.Errorf("%s: it reads %d bytes of a segment that has %d", name, read, size)
		}
		bytesMax := uint64(8 << 20)
		if strings.HasPrefix(name, "each") { // each failed check makes an error, which nothing keeps
			bytesMax *= 5
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > bytesMax {
			t.Errorf("%s: it allocates %d bytes for a segment that has %d", name, allocated, size)
		}
		must.NoError(t, m.Close(false))
	}
}

func TestBatchesAfterGarbageThatLooksLikeBatchesAreServed(t *testing.T) {
	const batches, garbage = 50_000, 5000
	data := tinyBatches(t, batches, func(i int, batch record.Batch) {
		if 0 < i && i <= garbage {
			binary.BigEndian.PutUint32(batch[lengthAt:], uint32((batches-i)*len(batch)/2))
		}
	})
	l := reopened(t, folderWith(t, map[string][]byte{offsetName(0, logSuffix): data, offsetName(batches, logSuffix): nil}))
	if damages := l.Damages(); len(damages) != 1 || damages[0].First != 1 || damages[0].Next != garbage+1 {
		t.Errorf("the damages are %v", damages)
	}
}

func TestWhatAScanHasNotCheckedIsKeptAside(t *testing.T) {
	data := tinyBatches(t, 4*irregularitiesMax, func(i int, b record.Batch) { b[len(b)-1] ^= byte(i % 2) })
	disk := folderWith(t, map[string][]byte{offsetName(0, logSuffix): data})
	l := reopened(t, disk)
	aside := l.Truncations()
	if len(aside) != 1 {
		t.Fatalf("kept aside: %v", aside)
	}
	name := "/" + offsetName(0, logSuffix)
	if !bytes.Equal(slices.Concat(content(t, disk, l.Path()+name), content(t, disk, aside[0].Path+name)), data) {
		t.Error("bytes are deleted")
	}
}

// If each offset is a border, no batches are joined.
func TestJoinedBatchesAreJudgedLikeSingleOnes(t *testing.T) {
	const batches = 200
	everyOffset := make([]cluster.Offset, 4*batches)
	for i := range everyOffset {
		everyOffset[i] = cluster.Offset(i)
	}
	for seed := range int64(300) {
		random := rand.New(rand.NewSource(seed))
		gaps := seed%2 == 0
		harmed, harm, shift := random.Intn(batches), random.Intn(5), cluster.Offset(random.Intn(40))
		data := tinyBatches(t, batches, func(i int, b record.Batch) {
			b.SetLeaderEpoch(cluster.LeaderEpoch(2 + i/70))
			if gaps {
				b.SetBaseOffset(cluster.Offset(i + i/9))
			}
			switch {
			case harm == 0 && i == harmed:
				b[len(b)-1] ^= 1
			case harm == 1 && i == harmed:
				b.SetBaseOffset(b.BaseOffset() ^ 1<<(shift%8))
			case harm == 2 && i == harmed:
				b.SetLeaderEpoch(b.LeaderEpoch() ^ 1<<(shift%8))
			case harm == 3 && i >= harmed && !gaps: // some offsets are there twice
				b.SetBaseOffset(max(b.BaseOffset()-shift, 0))
			}
		})
		v := survey{segments: []*segment{{base: 0}, {base: 150}}}
		v.folder.Gaps = gaps
		judge := func(borders ...cluster.Offset) (entries int, verdict string) {
			reader := &batchReader{file: bytes.NewReader(data), path: func() string { return "" }, limit: int64(len(data)), buffer: make([]byte, scanChunk)}
			found, readErr := readBatches(reader, 0, 0, math.MaxInt64, borders...)
			entries = len(found.batches)
			summary, err := v.summarize(0, reader, found, 0)
			must.NoError(t, errors.Join(readErr, err))
			return entries, fmt.Sprintf("%+v", summary)
		}
		joined, got := judge(150)
		single, want := judge(everyOffset...)
		if got != want || joined > single/2 {
			t.Fatalf("seed %d: %d entries give\n%s\nand %d give\n%s", seed, joined, got, single, want)
		}
	}
}

// Arrays of small numbers have the format's byte every few bytes, and then a length that fits.
func TestNoContentOfABadBatchHidesIntactOnes(t *testing.T) {
	const before, after = 1000, 3
	random := rand.New(rand.NewSource(1))
	numbers := func(width int, order binary.AppendByteOrder) (value []byte) {
		for len(value) < 900_000 {
			if n := random.Intn(1000); width == 4 {
				value = order.AppendUint32(value, uint32(n))
			} else {
				value = order.AppendUint64(value, uint64(n))
			}
		}
		return value
	}
	noise := make([]byte, 900_000)
	random.Read(noise)
	for name, value := range map[string][]byte{
		"int32": numbers(4, binary.BigEndian), "int64": numbers(8, binary.BigEndian), "little-endian": numbers(8, binary.LittleEndian),
		"noise": noise,
		"headers": tinyBatches(t, 10_000, func(i int, b record.Batch) {
			b.SetBaseOffset(2 * before)
			binary.BigEndian.PutUint32(b[lengthAt:], uint32((10_000-i)*len(b)/2))
		}),
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			m := steppedCleaner(t, disk, newClock(1))
			l := openLog(t, m, DefaultLogConfig())
			for range before {
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "old"))
			}
			must.NoError(t, m.Close(true))
			path := testDir + "/songs-0/" + offsetName(0, logSuffix)
			data := content(t, disk, path)
			flushed := len(data)
			for i := range cluster.Offset(1 + after) {
				large := batchOf(t, record.DefaultOptions(), 1, string(value))
				large.SetBaseOffset(before + i)
				large.SetLeaderEpoch(record.Batch(data).LeaderEpoch())
				data = append(data, large...)
			}
			torn := disk.Clone()
			must.NoError(t, torn.Remove(testDir+"/"+cleanShutdownName))
			must.NoError(t, vfs.WriteFile(torn, path, data[:flushed+len(value)-1000], true))
			if end := reopened(t, torn).EndOffset(); end != before {
				t.Errorf("after a torn write, the log ends at %d", end)
			}
			if name == "headers" { // only a crafted value hides the batches that follow it
				return
			}
			data[flushed+len(value)/2] ^= 1
			l = reopened(t, folderWith(t, map[string][]byte{offsetName(0, logSuffix): data, offsetName(before+1+after, logSuffix): nil}))
			if damages := l.Damages(); len(damages) != 1 || damages[0].First != before || damages[0].Next != before+1 {
				t.Errorf("after a flipped bit, the damages are %v", damages)
			}
		})
	}
}
