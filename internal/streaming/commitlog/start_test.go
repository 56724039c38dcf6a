package commitlog

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// meteredFS counts the reads of segments and their indexes.
type meteredFS struct {
	vfs.FS
	reads, bytes atomic.Int64
}

type meteredFile struct {
	vfs.File
	of *meteredFS
}

func (m *meteredFS) OpenFile(path string) (vfs.File, error) {
	file, err := m.FS.OpenFile(path)
	return meteredFile{file, m}, err
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	f.of.reads.Add(1)
	f.of.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

// electedOften returns the disks after a clean stop and after a kill. Each leader epoch has 100 committed batches.
func electedOften(t *testing.T, epochs int) (stopped, killed *vfs.Mem) {
	stopped = vfs.NewMem()
	m, config := openManager(t, testConfig(stopped, testDir)), DefaultLogConfig()
	config.IndexIntervalBytes = 1
	l := openLog(t, m, config)
	for i := range 100 * epochs {
		_, err := l.AppendLeader(batchOf(t, idempotent(7, 0, int32(i)), int64(i), "x"), AppendOptions{LeaderEpoch: cluster.LeaderEpoch(i / 100 * 2)})
		must.NoError(t, err)
	}
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, m.Close(true))
	killed = stopped.Clone()
	must.NoError(t, killed.Remove(testDir+"/"+cleanShutdownName))
	return stopped, killed
}

func TestAStartDoesNotCostWhatIsStored(t *testing.T) {
	cost := func(disk vfs.FS) [2]int64 {
		metered := &meteredFS{FS: disk}
		openManager(t, testConfig(metered, testDir))
		return [2]int64{metered.reads.Load(), metered.bytes.Load()}
	}
	stopped, killed := electedOften(t, 5)
	largeStopped, largeKilled := electedOften(t, 50)
	if own := cost(largeStopped.Clone()); own[0] > 0 {
		t.Errorf("reads and bytes after our own stop: %v", own)
	}
	for _, disk := range []*vfs.Mem{stopped, largeStopped} { // as after Apache's
		must.NoError(t, disk.Remove(testDir+"/"+knownEndsName))
	}
	if small, large := cost(stopped), cost(largeStopped); small != large || small[0] > 6 {
		t.Errorf("reads and bytes after a stop: %v, and %v for ten times the records", small, large)
	}
	if small, large := cost(killed), cost(largeKilled); small != large {
		t.Errorf("reads and bytes after a kill: %v, and %v for ten times the records", small, large)
	}
}

func TestALookAtAHeaderReadsOnePage(t *testing.T) {
	metered, batch := &meteredFS{FS: vfs.NewMem()}, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", 5000))
	l := openLog(t, openManager(t, testConfig(metered, testDir)), DefaultLogConfig())
	mustAppend(t, l, batch)
	mustAppend(t, l, batch)
	s := l.published.active()
	position, err := s.positionOf(1, s.length())
	if end := position + metered.bytes.Load(); err != nil || end != 2*pageBytes {
		t.Errorf("it has read from %d to %d: %v", position, end, err)
	}
}

// Damage changes neither the size of a file nor its time, so the start does not read the last batch.
func TestDamageAtAKnownEndIsNotServed(t *testing.T) {
	batch := batchOf(t, record.DefaultOptions(), 1, "x")
	for at := 1; at <= len(batch); at++ {
		synctest.Test(t, func(t *testing.T) { // its time stands still
			disk := vfs.NewMem()
			m := openManager(t, testConfig(disk, testDir))
			l := openLog(t, m, DefaultLogConfig())
			mustAppend(t, l, batch)
			mustAppend(t, l, batch)
			must.NoError(t, m.Close(true))
			flip(t, disk, l.published.active().log.path(), int64(2*len(batch)-at), 2)
			l = reopened(t, disk)
			_, err := l.Read(1, 1<<20, 2, true)
			if !errors.Is(err, ErrCorrupt) || l.EndOffset() != 2 {
				t.Errorf("byte %d: the log ends at %d, and a read returns %v", len(batch)-at, l.EndOffset(), err)
			}
		})
	}
}

func TestAWrongEpochCheckpointIsFoundAtItsFirstUse(t *testing.T) {
	stopped, _ := electedOften(t, 4)
	right := []epochEntry{{0, 0}, {2, 100}, {4, 200}, {6, 300}}
	for _, wrong := range []epochEntry{{2, 90}, {2, 110}, {1, 100}, {3, 100}} {
		open := func() *Log {
			disk, entries := stopped.Clone(), slices.Clone(right)
			entries[1] = wrong
			must.NoError(t, vfs.WriteFile(disk, testDir+"/songs-0/"+epochCheckpointName, encodeEpochs(entries), true))
			l := reopened(t, disk)
			must.NoError(t, l.AssignEpoch(8, 400))
			return l
		}
		for asked := range cluster.LeaderEpoch(8) {
			l := open()
			must.NoError(t, l.OwnReader().ConfirmEndOfEpoch(asked))
			epoch, end := l.EndOffsetForEpoch(asked)
			if want := right[asked/2]; epoch != want.epoch || end != want.start+100 || l.LatestEpoch() != 8 {
				t.Errorf("with %v, epoch %d is %d and ends at %d; the latest is %d", wrong, asked, epoch, end, l.LatestEpoch())
			}
		}
		l := open()
		must.NoError(t, l.TruncateTo(105))
		if l.LatestEpoch() != 2 {
			t.Errorf("with %v, a truncated log ends in epoch %d", wrong, l.LatestEpoch())
		}
		if got := readValues(t, open(), 0, 400, 1000); len(got) != 400 {
			t.Errorf("with %v, %d records are served", wrong, len(got))
		}
	}
}

func TestAnUnreadableEpochIsNotConfirmed(t *testing.T) {
	stopped, _ := electedOften(t, 3)
	var broken atomic.Bool
	disk := vfs.WithFaults(stopped, func(op vfs.Operation, _ string) error {
		if op == vfs.OpRead && broken.Load() {
			return syscall.EIO
		}
		return nil
	})
	l := openManager(t, testConfig(disk, testDir)).Get(testPartition)
	broken.Store(true)
	wantCode(t, l.OwnReader().ConfirmEndOfEpoch(0), kerr.KafkaStorageError)
	wantCode(t, Reader{Log: l}.ConfirmEndOfEpoch(0), ErrWouldWait)
}

func TestARebuiltEpochBeginsAfterAHole(t *testing.T) {
	disk, config, batch := vfs.NewMem(), DefaultLogConfig(), batchOf(t, record.DefaultOptions(), 1, "x")
	config.SegmentBytes = int64(len(batch))
	m := openManager(t, testConfig(disk, testDir))
	l := openLog(t, m, config)
	for _, epoch := range []cluster.LeaderEpoch{1, 1, 2} {
		_, err := l.AppendLeader(slices.Clone(batch), AppendOptions{LeaderEpoch: epoch})
		must.NoError(t, err)
	}
	must.NoError(t, m.Close(true))
	for _, name := range []string{offsetName(1, logSuffix), epochCheckpointName} {
		must.NoError(t, disk.Remove(l.location.filePath(name)))
	}
	if got := reopened(t, disk).epochs.list(); !slices.Equal(got, []epochEntry{{1, 0}, {2, 2}}) {
		t.Errorf("the epochs are %v", got)
	}
}

func TestASearchByTimeBelievesNoDamagedHeader(t *testing.T) {
	disk, batch := vfs.NewMem(), batchOf(t, record.DefaultOptions(), 1, "x")
	m := openManager(t, testConfig(disk, testDir))
	l := openLog(t, m, DefaultLogConfig())
	for i := range int64(200) {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), i, "x"))
	}
	l.SetHighWatermark(200)
	must.NoError(t, m.Close(true))
	flip(t, disk, l.published.active().log.path(), int64(5*len(batch)+7), 6) // the base offset
	l = reopened(t, disk)
	if found, _, err := l.OwnReader().OffsetForTimestamp(5); err != nil || found.Offset != 6 || len(l.Damages()) != 1 {
		t.Errorf("%+v, %v, with the damages %v", found, err, l.Damages())
	}
}

func TestALastSegmentThatWasCutShortCanBeReplaced(t *testing.T) {
	disk, _ := electedOften(t, 1)
	path := testDir + "/songs-0/" + offsetName(0, logSuffix)
	data := content(t, disk, path)
	must.NoError(t, vfs.WriteFile(disk, path, data[:len(data)-3], true))
	l := reopened(t, disk)
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
	if damages := l.Damages(); len(damages) != 1 || !l.Repairer().Shortened(damages[0]) {
		t.Errorf("the damages are %v", damages)
	}
}

func TestRecordsAfterADamagedEndSurviveAKill(t *testing.T) {
	stopped, _ := electedOften(t, 1)
	path := testDir + "/songs-0/" + offsetName(0, logSuffix)
	data, zeros := content(t, stopped, path), make([]byte, 2000)
	for name, test := range map[string]struct {
		data    []byte
		damages int
	}{
		"cut":             {data[:len(data)-3], 1},
		"zeroed":          {slices.Concat(data[:len(data)-len(zeros)], zeros), 1},
		"no batch":        {data[:30], 1},
		"only zeros":      {make([]byte, len(data)), 1},
		"cut, then zeros": {slices.Concat(data[:len(data)-100], zeros), 1},
		"a newline":       {slices.Concat(data, []byte{'\n'}), 0},
		"more zeros":      {slices.Concat(data, zeros), 0},
	} {
		disk := stopped.Clone()
		must.NoError(t, vfs.WriteFile(disk, path, test.data, true))
		for end := cluster.Offset(100); end < 103; end++ {
			config := testConfig(disk, testDir)
			config.Stepped = true // no flush moves the recovery point
			l := openLog(t, openManager(t, config), DefaultLogConfig())
			if l.EndOffset() != end || len(l.Damages()) != test.damages {
				t.Errorf("%s: the log ends at %d, not %d, and has the damages %v", name, l.EndOffset(), end, l.Damages())
				break
			}
			if test.damages > 0 && !l.Repairer().Shortened(l.Damages()[0]) {
				t.Errorf("%s: a copy of another length could not repair it", name)
			}
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
			if got := readValues(t, l, 100, end+1, 1000); len(got) != int(end)-99 {
				t.Errorf("%s: it serves %v", name, got)
			}
			disk = disk.Clone()
		}
	}
}

func TestDirectoriesAreLoadedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := testConfig(vfs.NewMem(), testDir)
		config.Dirs, config.RecoveryThreads = []string{"/a", "/b", "/c"}, 1
		m := openManager(t, config)
		for number := range int32(6) {
			l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true)
			must.NoError(t, err)
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
		}
		must.NoError(t, m.Close(true))
		var all sync.WaitGroup
		all.Add(6)
		config.FS = vfs.WithFaults(config.FS, func(op vfs.Operation, path string) error {
			if op == vfs.OpRead && strings.HasSuffix(path, epochCheckpointName) {
				all.Done()
				all.Wait()
			}
			return nil
		})
		if logs := openManager(t, config).All(); len(logs) != 6 {
			t.Errorf("%d logs", len(logs))
		}
	})
}
