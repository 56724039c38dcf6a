package commitlog

import (
	"errors"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func filesIn(t *testing.T, fsys vfs.FS, l *Log) (names []string) {
	t.Helper()
	entries, err := fsys.List(l.Path())
	must.NoError(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// crowded returns a manager that has just created more logs than get their files, and the last log.
func crowded(t *testing.T, fsys vfs.FS) (m *Manager, last *Log) {
	t.Helper()
	config := testConfig(fsys, testDir)
	config.Stepped, config.Now = true, newClock(someTime).now
	m = openManager(t, config)
	for number := range int32(newLogsPerTick + 1) {
		var err error
		if last, err = m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true); err != nil {
			t.Fatal(err)
		}
		must.NoError(t, last.AssignEpoch(3, 0))
	}
	return m, last
}

func TestBareLogHasNoFilesUntilItsFirstRecord(t *testing.T) {
	fsys := vfs.NewMem()
	m, bare := crowded(t, fsys)
	slice, err := bare.Read(0, 1<<20, 0, true)
	if err != nil || slice.Size() != 0 {
		t.Fatal(slice, err)
	}
	_ = slice.Close()
	bare.ScheduleCheckpoint()
	m.Background()
	m.RunRetention()
	if first, last := filesIn(t, fsys, m.All()[0]), filesIn(t, fsys, bare); len(first) != 4 || len(last) != 0 {
		t.Fatalf("the first log has %v, the last one %v", first, last)
	}
	if _, err := bare.AppendLeader(batchOf(t, record.DefaultOptions(), 1, "x"), AppendOptions{LeaderEpoch: 3}); err != nil {
		t.Fatal(err)
	}
	m.Background()
	killed := openManager(t, testConfig(fsys.Clone(), testDir)).Get(bare.TopicPartition())
	if killed.EndOffset() != 1 || killed.TopicID() != (cluster.TopicID{1}) || killed.LatestEpoch() != 3 {
		t.Errorf("after a kill: end %d, id %v, epoch %d", killed.EndOffset(), killed.TopicID(), killed.LatestEpoch())
	}
	must.NoError(t, m.Close(true))
	for _, name := range []string{offsetName(0, indexSuffix), offsetName(0, timeIndexSuffix), partitionMetadataName, epochCheckpointName} {
		if names := filesIn(t, fsys, bare); !slices.Contains(names, name) {
			t.Errorf("after a clean stop, %s is not among %v", name, names)
		}
	}
}

func TestBareLogStaysBareInARestart(t *testing.T) {
	for _, clean := range []bool{true, false} {
		fsys := vfs.NewMem()
		m, bare := crowded(t, fsys)
		must.NoError(t, m.Close(clean))
		again := openManager(t, testConfig(fsys, testDir)).Get(bare.TopicPartition())
		var want []string
		if clean {
			want = []string{partitionMetadataName}
		}
		if again == nil || again.LostTail() || !slices.Equal(filesIn(t, fsys, again), want) {
			t.Fatalf("clean %v: the log is missing, or has lost records or got files", clean)
		}
		// Its first record must survive a power failure after an fsync, although the stop was clean.
		mustAppend(t, again, batchOf(t, record.DefaultOptions(), 1, "x"))
		must.NoError(t, again.SyncTo(1))
		if end := openManager(t, testConfig(fsys.Crash(nil), testDir)).Get(bare.TopicPartition()).EndOffset(); end != 1 {
			t.Errorf("clean %v: the log ends at %d after a power failure", clean, end)
		}
	}
}

// A new follower of a partition whose first records are deleted.
func TestBareLogBeginsAtAnotherOffset(t *testing.T) {
	fsys := vfs.NewMem()
	m, bare := crowded(t, fsys)
	must.NoError(t, bare.TruncateFullyAndStartAt(7))
	m.Background()
	killed := openManager(t, testConfig(fsys.Clone(), testDir)).Get(bare.TopicPartition())
	if killed.StartOffset() != 7 || killed.TopicID() != (cluster.TopicID{1}) {
		t.Errorf("start %d, id %v", killed.StartOffset(), killed.TopicID())
	}
}

func TestNoRecordIsWithoutItsTopicIDAfterAKill(t *testing.T) {
	fsys := vfs.NewMem()
	m, bare := crowded(t, fsys)
	for _, l := range []*Log{m.All()[0], bare} { // the background work has not run
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
		disk := fsys.Clone()
		killed := openManager(t, testConfig(disk, testDir)).Get(l.TopicPartition())
		names := filesIn(t, disk, killed)
		if killed.EndOffset() != 1 || killed.TopicID() != (cluster.TopicID{1}) || slices.Contains(names, stagedMetadataName) {
			t.Errorf("%v: end %d, id %v, files %v", l.TopicPartition(), killed.EndOffset(), killed.TopicID(), names)
		}
	}
}

// An empty log keeps its topic id through kills and stops, and only the first clean stop costs an fsync, for its topic.
func TestEmptyLogCostsNoFsync(t *testing.T) {
	mem := vfs.NewMem()
	var synced []string
	config := testConfig(vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
		if (op == vfs.OpSync || op == vfs.OpSyncDir) && strings.Contains(path, testPartition.String()) {
			synced = append(synced, path)
		}
		return nil
	}), testDir)
	config.Stepped, config.Now = true, newClock(someTime).now
	for round, clean := range []bool{false, true, false, true} {
		m := openManager(t, config)
		if l := m.Get(testPartition); round > 0 && (l.TopicID() != cluster.TopicID{1, 2, 3} || l.LostTail()) {
			t.Fatalf("start %d: id %v, lost tail %v", round, l.TopicID(), l.LostTail())
		}
		l := openLog(t, m, DefaultLogConfig())
		must.NoError(t, l.AssignEpoch(cluster.LeaderEpoch(round), 0))
		l.ScheduleCheckpoint()
		m.Background()
		must.NoError(t, l.TruncateTo(0))
		m.Background()
		must.NoError(t, m.Close(clean))
		if len(synced) != min(round, 1) {
			t.Fatalf("after stop %d, these have had an fsync: %v", round, synced)
		}
	}
}

// Apache's broker needs the file in each folder for the migration to KRaft.
func TestCleanStopGivesEmptyLogsTheirTopicID(t *testing.T) {
	for links, want := range map[bool]int{true: 2, false: newLogsPerTick + 2} {
		mem, fsyncs := vfs.NewMem(), 0
		m, _ := crowded(t, vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
			if op == vfs.OpSync && strings.Contains(path, partitionMetadataName) {
				fsyncs++
			} else if op == vfs.OpCreate && !links && strings.HasSuffix(path, partitionMetadataName) {
				return errors.ErrUnsupported
			}
			return nil
		}))
		_, err := m.GetOrCreate(cluster.TopicPartition{Topic: "u"}, cluster.TopicID{2}, DefaultLogConfig(), true)
		must.NoError(t, err)
		must.NoError(t, m.Close(true))
		if fsyncs != want {
			t.Errorf("links %v: %d fsyncs, want %d", links, fsyncs, want)
		}
		for _, l := range m.All() {
			must.NoError(t, mem.SyncDir(l.Path())) // the name may reach the disk at any time
			disk := mem.Crash(nil)
			data, err := vfs.ReadFile(disk, l.location.filePath(partitionMetadataName))
			must.NoError(t, err)
			if names := filesIn(t, disk, l); !slices.Equal(data, encodePartitionMetadata(l.TopicID())) || slices.Contains(names, stagedMetadataName) {
				t.Fatalf("links %v: %v has %q, and the files %v", links, l.TopicPartition(), data, names)
			}
		}
	}
}

// A second after its creation, a power loss leaves an empty log: not a lost one, and none that stops Apache's broker.
// Once a record is durable, so is the topic id.
func TestNewLogInAPowerLoss(t *testing.T) {
	mem := vfs.NewMem()
	m, last := crowded(t, mem)
	m.Background()
	check := func(l *Log, end cluster.Offset) {
		t.Helper()
		for seed := range int64(20) {
			disk := mem.Crash(rand.New(rand.NewSource(seed)))
			if data, err := vfs.ReadFile(disk, l.location.filePath(partitionMetadataName)); err == nil {
				_, err = decodePartitionMetadata(data)
				must.NoError(t, err)
			}
			found := openManager(t, testConfig(disk, testDir)).Get(l.TopicPartition())
			if found == nil || found.LostTail() || found.EndOffset() != end {
				t.Fatalf("seed %d: %v is missing, or is not whole", seed, l.TopicPartition())
			}
			if id := found.TopicID(); id != (cluster.TopicID{1}) && (end > 0 || !id.IsZero()) {
				t.Fatalf("seed %d: %v has the id %v", seed, l.TopicPartition(), id)
			}
		}
	}
	for _, l := range []*Log{m.All()[0], last} {
		check(l, 0)
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
		must.NoError(t, l.SyncTo(1)) // before the background has written partition.metadata
		check(l, 1)
		m.Background()
		check(l, 1)
	}
}

func TestEmptyLogsGetTheirTopicIDInTheBackground(t *testing.T) {
	mem := vfs.NewMem()
	m, last := crowded(t, mem)
	m.Background()
	m.config.Now = newClock(someTime + topicIDInterval.Milliseconds()).now
	m.Background()
	for _, l := range m.All() {
		if names := filesIn(t, mem, l); !slices.Contains(names, partitionMetadataName) || slices.Contains(names, stagedMetadataName) {
			t.Fatalf("%v has %v", l.TopicPartition(), names)
		}
	}
	mustAppend(t, last, batchOf(t, record.DefaultOptions(), 1, "x"))
	must.NoError(t, last.SyncTo(1))
	if id := openManager(t, testConfig(mem.Crash(nil), testDir)).Get(last.TopicPartition()).TopicID(); id != last.TopicID() {
		t.Errorf("after a power loss, the record has the id %v", id)
	}
}
