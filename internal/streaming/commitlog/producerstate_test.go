package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestManyProducersGetFewSnapshots(t *testing.T) {
	const many = 11_000
	disk := vfs.NewMem()
	m, snapshots := counting(t, disk, vfs.OpCreate, snapshotSuffix)
	l := openLog(t, m, DefaultLogConfig())
	for id := range int64(many) {
		mustAppend(t, l, batchOf(t, idempotent(id, 0, 0), 1, "x"))
	}
	for sequence := range int32(20) {
		mustAppend(t, l, batchOf(t, idempotent(many, 0, sequence), 1, strings.Repeat("x", 1_000_000)))
		must.NoError(t, l.Flush())
	}
	if *snapshots != 2 {
		t.Errorf("%d snapshots of 0.5 MB for 20 MB of records", *snapshots)
	}
	must.NoError(t, m.writeAllCheckpoints())
	if known := reopened(t, disk.Clone()).Producers().List(); len(known) != many+1 || known[many].LastSequence != 19 {
		t.Errorf("%d producers after a kill, or the last batches are missing", len(known))
	}
}

func TestApachesSnapshotIsCompletedOnlyForARetry(t *testing.T) {
	disk, config := vfs.NewMem(), DefaultLogConfig()
	config.SegmentBytes = 1_700_000
	batch := func(sequence int32) []byte {
		return batchOf(t, idempotent(7, 0, sequence), 1, strings.Repeat("x", 400_000))
	}
	m := openManager(t, testConfig(disk, testDir))
	l := openLog(t, m, config)
	for sequence := range int32(10) {
		mustAppend(t, l, batch(sequence))
	}
	must.NoError(t, m.Close(true))
	path := l.location.filePath(offsetName(10, snapshotSuffix))
	ours := []byte(readFile(t, disk, path))
	apaches := slices.Concat(ours[:6], []byte{0, 0, 0, 1}, ours[len(ours)-46:])
	binary.BigEndian.PutUint32(apaches[2:], crc32.Checksum(apaches[6:], castagnoli))
	must.NoError(t, vfs.WriteFile(disk, path, apaches, true))

	metered := &meteredFS{FS: disk}
	m = openManager(t, testConfig(metered, testDir))
	mustAppend(t, openLog(t, m, config), batch(10))
	if read := metered.bytes.Load(); read > 32<<10 {
		t.Errorf("the start and an append have read %d bytes", read)
	}
	must.NoError(t, m.Close(true))
	l = reopened(t, disk)
	_, err := l.AppendValidated(l.Validate(batch(6), Client, 1), AppendOptions{LeaderEpoch: 1})
	wantCode(t, err, ErrWouldWait) // its caller holds locks
	for sequence := int32(6); sequence <= 10; sequence++ {
		if info := mustAppend(t, l, batch(sequence)); !info.Duplicate || info.First != cluster.Offset(sequence) {
			t.Errorf("the retry of %d: %+v", sequence, info)
		}
	}
	_, err = l.AppendLeader(batch(5), AppendOptions{LeaderEpoch: 1})
	wantCode(t, err, kerr.OutOfOrderSequenceNumber)
}
