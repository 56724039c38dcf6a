package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// Open refuses a directory that this broker must not use, and names it in the error.
func TestRefusedDirectories(t *testing.T) {
	cases := map[string]struct {
		prepare func(dir string) error
		want    string
	}{
		"another cluster's": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, metaPropertiesName), []byte("#\n#Thu Jan 01\nversion=0\nbroker.id=1\ncluster.id=other\n"), 0o644)
		}, "belongs to cluster other"},
		"another broker's": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, metaPropertiesName), []byte("version=0\nbroker.id=4\ncluster.id="+testClusterID+"\n"), 0o644)
		}, "belongs to broker 4"},
		"a KRaft broker's": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, metaPropertiesName), []byte("version=1\nnode.id=1\ncluster.id="+testClusterID+"\n"), 0o644)
		}, `format version is "1"`},
		"a future format's": {func(dir string) error {
			return os.WriteFile(filepath.Join(dir, metaPropertiesName), []byte("version=7\n"), 0o644)
		}, `format version is "7"`},
		"somebody's photographs": {func(dir string) error {
			return os.Mkdir(filepath.Join(dir, "holidays"), 0o755)
		}, `"holidays"`},
		"a file's": {func(dir string) error {
			return errors.Join(os.Remove(dir), os.WriteFile(dir, nil, 0o644))
		}, "file of that name"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "logs")
			must.NoError(t, errors.Join(os.Mkdir(dir, 0o755), c.prepare(dir)))
			_, err := Open(testConfig(nil, dir))
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), dir) {
				t.Fatalf("error %v does not say %q", err, c.want)
			}
			if strings.Contains(err.Error(), "\n") {
				t.Fatalf("error has more than a line: %v", err)
			}
		})
	}
	dir := t.TempDir()
	m := openManager(t, testConfig(nil, dir))
	if _, err := Open(testConfig(nil, dir)); err == nil || !strings.Contains(err.Error(), "in use by another broker") {
		t.Fatalf("second broker: %v", err)
	}
	must.NoError(t, m.Close(true))
	openManager(t, testConfig(nil, dir))
}

func TestIdentity(t *testing.T) {
	mem := vfs.NewMem()
	config := testConfig(mem, testDir)
	config.ClusterID, config.BrokerID = "", cluster.NoBroker
	m := openManager(t, config)
	if m.Directories().ClusterID() != "" || m.Directories().BrokerID() != cluster.NoBroker {
		t.Fatalf("%q %d", m.Directories().ClusterID(), m.Directories().BrokerID())
	}
	must.NoError(t, m.Directories().BindCluster(testClusterID, 8))
	_ = m.Close(true)
	m = openManager(t, config)
	if m.Directories().ClusterID() != testClusterID || m.Directories().BrokerID() != 8 {
		t.Fatalf("%q %d", m.Directories().ClusterID(), m.Directories().BrokerID())
	}
	if err := m.Directories().BindCluster("another", 8); err == nil {
		t.Fatal("bound to another cluster")
	}
	must.NoError(t, m.Directories().BindCluster(testClusterID, 8))
}

func TestHighWatermarkSurvives(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, DefaultLogConfig())
	for range 5 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
	}
	l.SetHighWatermark(4)
	must.NoError(t, m.CheckpointHighWatermarks())
	_ = m.Close(false)
	m = openManager(t, testConfig(mem, testDir))
	if got := m.CheckpointedHighWatermark(testPartition); got != 4 || m.Get(testPartition).HighWatermark() != 4 {
		t.Fatalf("checkpointed %d, log %d", got, m.Get(testPartition).HighWatermark())
	}
}

func TestHighWatermarksAreWrittenAtTheConfiguredInterval(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	config := testConfig(vfs.NewMem(), testDir)
	config.Stepped, config.Periods.HighWatermark = true, time.Minute
	config.Now = func() time.Time { return now }
	m := openManager(t, config)
	m.Background() // the first interval begins
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
	l.SetHighWatermark(1)
	for _, want := range []cluster.Offset{0, 1} {
		now = now.Add(30 * time.Second)
		m.Background()
		if got := m.CheckpointedHighWatermark(testPartition); got != want {
			t.Errorf("after %v: high watermark %d, want %d", now.Sub(time.Unix(1_700_000_000, 0)), got, want)
		}
	}
}

// With one seed, the simulator must always make the same log fail during a clean close.
func TestSteppedManagerClosesLogsInOrder(t *testing.T) {
	var mu sync.Mutex
	var synced []string
	config := testConfig(vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		mu.Lock()
		defer mu.Unlock()
		if op == vfs.OpSync && strings.HasSuffix(path, ".log") {
			synced = append(synced, path)
		}
		return nil
	}), testDir)
	config.Stepped = true
	m := openManager(t, config)
	for number := range int32(10) {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true)
		must.NoError(t, err)
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
	}
	_ = m.Close(true)
	if len(synced) != 10 || !slices.IsSorted(synced) {
		t.Errorf("fsynced %q", synced)
	}
}

// Several directories share the partitions. When one fails, only its own partitions fail.
func TestDirectories(t *testing.T) {
	boom := errors.New("boom")
	var failing atomic.Bool
	fsys := vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		if failing.Load() && op == vfs.OpWrite && strings.HasPrefix(path, "/a/") {
			return boom
		}
		return nil
	})
	config := testConfig(fsys, "/a")
	config.Dirs = []string{"/a", "/b"}
	m := openManager(t, config)
	perDir := map[string]int{}
	logs := map[string]*Log{}
	for partition := range int32(6) {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: partition}, cluster.TopicID{}, DefaultLogConfig(), true)
		must.NoError(t, err)
		perDir[l.Dir()]++
		logs[l.Dir()] = l
	}
	if perDir["/a"] != 3 || perDir["/b"] != 3 || len(m.All()) != 6 {
		t.Fatalf("%v", perDir)
	}
	failing.Store(true)
	_, err := logs["/a"].AppendLeader(batchOf(t, record.DefaultOptions(), 1, "v"), AppendOptions{})
	wantCode(t, err, kerr.KafkaStorageError)
	mustAppend(t, logs["/b"], batchOf(t, record.DefaultOptions(), 1, "v"))
	failing.Store(false)
	_, err = logs["/a"].Read(0, 1, 0, true)
	wantCode(t, err, kerr.KafkaStorageError)
	lost := cluster.TopicPartition{Topic: "maybe-there", Partition: 0}
	_, err = m.GetOrCreate(lost, cluster.TopicID{}, DefaultLogConfig(), false)
	wantCode(t, err, kerr.KafkaStorageError)
	if l, err := m.GetOrCreate(lost, cluster.TopicID{}, DefaultLogConfig(), true); err != nil || l.Dir() != "/b" {
		t.Fatalf("%v", err)
	}
	_, err = m.GetOrCreate(cluster.TopicPartition{Topic: "../up", Partition: 0}, cluster.TopicID{}, DefaultLogConfig(), true)
	wantCode(t, err, kerr.InvalidTopicException)
}

// If a disk is broken when the broker starts, only its own logs are offline. The last disk must
// work.
func TestADirectoryThatFailsAtTheStartIsOffline(t *testing.T) {
	mem := vfs.NewMem()
	config := testConfig(mem, "/a")
	config.Dirs = []string{"/a", "/b"}
	m := openManager(t, config)
	for partition := range int32(2) {
		if _, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: partition}, cluster.TopicID{}, DefaultLogConfig(), true); err != nil {
			t.Fatal(err)
		}
	}
	must.NoError(t, m.Close(true))
	for _, op := range []vfs.Operation{vfs.OpOpen, vfs.OpRemove} { // when opened, and when loading logs
		var failed []string
		broken := func(dirs ...string) Config {
			config := config
			config.OnDirFailure = func(dir string, _ error) { failed = append(failed, dir) }
			config.FS = vfs.WithFaults(mem.Clone(), func(did vfs.Operation, path string) error {
				if did == op && slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path, dir+"/") }) {
					return &fs.PathError{Op: string(op), Path: path, Err: errors.New("input/output error")}
				}
				return nil
			})
			return config
		}
		m := openManager(t, broken("/a"))
		if !slices.Equal(failed, []string{"/a"}) || len(m.All()) != 1 {
			t.Errorf("%s: failed %v, %d logs", op, failed, len(m.All()))
		}
		_, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: 0}, cluster.TopicID{}, DefaultLogConfig(), false)
		wantCode(t, err, kerr.KafkaStorageError)
		wantCode(t, m.Delete(cluster.TopicPartition{Topic: "t", Partition: 0}), kerr.KafkaStorageError)
		if _, err := Open(broken("/a", "/b")); err == nil {
			t.Errorf("%s: opened without a directory", op)
		}
	}
}

// Readers, writers, flushes, syncs, truncations and retention run concurrently, with few open
// files. The race detector checks them.
func TestConcurrency(t *testing.T) {
	longtest.Slow(t)
	config := testConfig(nil, t.TempDir())
	config.OpenFilesMax = 4
	config.FlushBytes = 20_000
	m := openManager(t, config)
	logConfig := DefaultLogConfig()
	logConfig.SegmentBytes = 10_000
	logConfig.IndexIntervalBytes = 300
	logConfig.RetentionBytes = 50_000
	logConfig.RetentionMs = -1
	logConfig.FileDeleteDelayMs = 0
	l := openLog(t, m, logConfig)
	const appends = 1500
	var work sync.WaitGroup
	done := make(chan struct{})
	work.Go(func() {
		defer close(done)
		for i := range appends {
			info := mustAppend(t, l, batchOf(t, record.DefaultOptions(), int64(i), strings.Repeat("x", 100)))
			l.SetHighWatermark(info.Last + 1)
			if i%500 == 499 {
				m.RunRetention()
				if err := l.TruncateTo(l.EndOffset() - 3); err != nil {
					t.Error(err)
				}
			}
		}
	})
	running := func() bool {
		select {
		case <-done:
			return false
		default:
			return true
		}
	}
	for range 3 {
		work.Go(func() {
			for at := cluster.Offset(0); running(); {
				slice, err := l.Read(at, 2000, l.HighWatermark(), true)
				if errors.Is(err, kerr.OffsetOutOfRange) {
					at = l.StartOffset()
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}
				_, _ = slice.ReadAll() // may be cut short by a truncation
				at = slice.NextOffset()
				_ = slice.Close()
			}
		})
	}
	work.Go(func() {
		for running() {
			_ = l.SyncTo(l.EndOffset()) // may have been truncated in the meantime
			if _, _, err := waiting(l).OffsetForTimestamp(700); err != nil {
				t.Error(err)
				return
			}
			_, _ = l.EndOffsetForEpoch(1)
			_ = l.Producers().List()
		}
	})
	work.Wait()
	m.files.mu.Lock()
	open := m.files.mu.open
	m.files.mu.Unlock()
	if open > config.OpenFilesMax {
		t.Fatalf("%d files open", open)
	}
}

// Goroutines that wait for an fsync share it.
func TestSyncsAreShared(t *testing.T) {
	var syncs atomic.Int32
	var logFile sync.Mutex // held: syncs of the log wait
	fsys := vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		if op == vfs.OpSync && strings.HasSuffix(path, logSuffix) {
			syncs.Add(1)
			logFile.Lock()
			defer logFile.Unlock()
		}
		return nil
	})
	m := openManager(t, testConfig(fsys, testDir))
	l := openLog(t, m, DefaultLogConfig())
	logFile.Lock()
	var waiting sync.WaitGroup
	for range 20 {
		info := mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
		waiting.Go(func() {
			if err := l.SyncTo(info.Last + 1); err != nil {
				t.Error(err)
			}
		})
	}
	logFile.Unlock()
	waiting.Wait()
	if n := syncs.Load(); l.SyncedOffset() != 20 || n > 20 {
		t.Fatalf("synced to %d with %d fsyncs", l.SyncedOffset(), n)
	}
	before := syncs.Load()
	if err := l.SyncTo(20); err != nil || syncs.Load() != before {
		t.Fatalf("an fsync for nothing: %v", err)
	}
	if err := l.SyncTo(21); err == nil {
		t.Fatal("synced what is not there")
	}
}

func TestSendTo(t *testing.T) {
	m := openManager(t, testConfig(nil, t.TempDir()))
	l := openLog(t, m, DefaultLogConfig())
	for i := range 30 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat(fmt.Sprint(i), 10_000)))
	}
	listener := porttest.Listen(t)
	for _, maxBytes := range []int{15_000, 1 << 20} { // through a buffer, and by sendfile
		slice, err := l.Read(0, maxBytes, 30, true)
		must.NoError(t, err)
		want, err := slice.ReadAll()
		must.NoError(t, err)
		for name, dial := range map[string]func() (net.Conn, net.Conn){
			"tcp": func() (net.Conn, net.Conn) {
				client, err := net.Dial("tcp", listener.Addr().String())
				must.NoError(t, err)
				server, err := listener.Accept()
				must.NoError(t, err)
				return client, server
			},
			"pipe": net.Pipe,
		} {
			client, server := dial()
			received := make(chan []byte, 1)
			go func() {
				data, _ := io.ReadAll(client)
				received <- data
			}()
			n, err := slice.SendTo(server)
			if err != nil || n != int64(slice.Size()) {
				t.Fatalf("%s: sent %d of %d: %v", name, n, slice.Size(), err)
			}
			_ = server.Close()
			if got := <-received; string(got) != string(want) {
				t.Fatalf("%s: %d bytes came for %d", name, len(got), len(want))
			}
			_ = client.Close()
		}
		_ = slice.Close()
	}
	// If the log is truncated while a slice is in use, reading the slice returns an error, and no
	// other bytes.
	slice, err := l.Read(0, 1<<20, 30, true)
	must.NoError(t, err)
	must.NoError(t, l.TruncateTo(10))
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, client) }()
	if _, err := slice.SendTo(server); err == nil {
		t.Fatal("a cut file was sent in full")
	}
	_ = slice.Close()
}

// A retry of any of the last five batches is recognised after every kind of restart, also after a
// snapshot of Apache's broker that has only one batch.
func TestWindowSurvives(t *testing.T) {
	for name, restart := range map[string]func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem{
		"clean": func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem { _ = m.Close(true); return mem },
		"kill":  func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem { return mem.Clone() },
		"flushed and killed": func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem {
			_ = l.Flush()
			return mem.Crash(nil)
		},
		"truncation": func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem {
			_ = l.Flush()
			_ = l.TruncateTo(l.EndOffset() - 1)
			return mem.Clone()
		},
		"clean, by Apache": func(mem *vfs.Mem, m *Manager, l *Log) *vfs.Mem {
			_ = m.Close(true)
			// Apache's snapshot has one batch for each producer.
			var table producers.Table
			last := map[int64]record.Batch{}
			for _, s := range l.published.segments {
				data, _ := vfs.ReadFile(mem, s.log.path())
				for batch, rest, err := record.Next(data); err == nil; batch, rest, err = record.Next(rest) {
					last[batch.ProducerID()] = batch
				}
			}
			for _, batch := range last {
				table.Update(batch, nil, 0)
			}
			path := l.location.filePath(offsetName(l.EndOffset(), snapshotSuffix))
			must.NoError(t, vfs.WriteFile(mem, path, table.Snapshot(), true))
			return mem
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			m := openManager(t, testConfig(mem, testDir))
			config := DefaultLogConfig()
			config.SegmentBytes = 2000
			l := openLog(t, m, config)
			for i := range int32(40) {
				mustAppend(t, l, batchOf(t, idempotent(1, 3, i), 1, "mine"))
				mustAppend(t, l, batchOf(t, idempotent(2, 0, 2*i), 1, "hers", "too"))
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "nobody's"))
			}
			mem = restart(mem, m, l)
			m = openManager(t, testConfig(mem, testDir))
			l = openLog(t, m, config)
			for i := int32(35); i < 40; i++ {
				info := mustAppend(t, l, batchOf(t, idempotent(1, 3, i), 1, "mine"))
				if !info.Duplicate || info.First != cluster.Offset(4*i) {
					t.Fatalf("retry of %d: %+v", i, info)
				}
				info = mustAppend(t, l, batchOf(t, idempotent(2, 0, 2*i), 1, "hers", "too"))
				if !info.Duplicate || info.First != cluster.Offset(4*i+1) || info.Last != cluster.Offset(4*i+2) {
					t.Fatalf("retry of %d: %+v", i, info)
				}
			}
		})
	}
}

// An idle partition costs a few KiB, no goroutine and no open file.
func TestIdlePartitionsAreCheap(t *testing.T) {
	longtest.Slow(t)
	const partitions = 200
	dir := t.TempDir()
	config := testConfig(nil, dir)
	m := openManager(t, config)
	for partition := range int32(partitions) {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "idle", Partition: partition}, cluster.TopicID{1}, DefaultLogConfig(), true)
		must.NoError(t, err)
		mustAppend(t, l, batchOf(t, idempotent(1, 0, 0), 1, "v"))
	}
	must.NoError(t, m.Close(true))
	heap := func() uint64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	before, goroutines := heap(), runtime.NumGoroutine()
	m = openManager(t, config)
	// The directory has six. One that has loaded logs may still be ending, and no event tells when it has.
	for began := time.Now(); runtime.NumGoroutine() > goroutines+6; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("%d goroutines more", runtime.NumGoroutine()-goroutines)
		}
	}
	perPartition := int64(heap()-before) / partitions
	t.Logf("%d bytes per idle partition", perPartition)
	if perPartition > 6<<10 {
		t.Errorf("%d bytes per idle partition", perPartition)
	}
	runtime.KeepAlive(m)
}

func TestFoldersWithoutFilesAreALostDisk(t *testing.T) {
	const meta, checkpoint = "meta.properties", "replication-offset-checkpoint"
	for name, test := range map[string]struct {
		removed       []string
		records, lost bool
	}{
		"no files are left":                  {removed: []string{meta, checkpoint, filepath.Join(testPartition.String(), partitionMetadataName)}, lost: true},
		"the log's files are left":           {removed: []string{meta, checkpoint}, records: true},
		"a bare log, for a new ensemble":     {removed: []string{meta}},
		"a bare log, before any checkpoints": {removed: []string{checkpoint}},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			config := testConfig(mem, testDir)
			config.Bare = true
			m := openManager(t, config)
			if l := openLog(t, m, DefaultLogConfig()); test.records {
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
			}
			must.NoError(t, m.Close(true))
			must.NoError(t, mem.MkdirAll(filepath.Join(testDir, testPartition.String(), "truncated-1-0-1-1")))
			for _, file := range test.removed {
				must.NoError(t, mem.Remove(filepath.Join(testDir, file)))
			}
			must.NoError(t, openManager(t, config).Close(true)) // this start writes meta.properties again

			l, err := openManager(t, config).GetOrCreate(testPartition, cluster.TopicID{1, 2, 3}, DefaultLogConfig(), false)
			must.NoError(t, err)
			if l.LostTail() != test.lost {
				t.Errorf("LostTail is %v, with the end at %d", l.LostTail(), l.EndOffset())
			}
		})
	}
}

// A restart detects that a log has lost its tail.
func TestLostTail(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, DefaultLogConfig())
	for range 3 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
	}
	l.SetHighWatermark(3)
	if epoch, end := l.LastEpoch(); epoch != 1 || end != 3 || l.LostTail() {
		t.Fatalf("last epoch %d, end %d, lost %v", epoch, end, l.LostTail())
	}
	must.NoError(t, m.Close(true))

	m = openManager(t, testConfig(mem, testDir))
	if m.Get(testPartition).LostTail() {
		t.Error("a clean stop is taken for an unclean one")
	}
	must.NoError(t, m.Close(false))

	path := filepath.Join(testDir, testPartition.String(), offsetName(0, logSuffix))
	cut := func(size int64) {
		file, err := mem.OpenFile(path)
		if err == nil {
			err = errors.Join(file.Truncate(size), file.Close())
		}
		must.NoError(t, err)
	}
	whole, err := mem.Stat(path)
	must.NoError(t, err)
	cut(whole.Size() - 1)
	m = openManager(t, testConfig(mem, testDir))
	l = m.Get(testPartition)
	if !l.LostTail() || l.EndOffset() != 2 {
		t.Fatalf("lost %v, end %d", l.LostTail(), l.EndOffset())
	}
	must.NoError(t, m.Close(true))
	m = openManager(t, testConfig(mem, testDir))
	l = m.Get(testPartition)
	if !l.LostTail() || l.HighWatermark() != 2 {
		t.Fatalf("after a clean stop: lost %v, high watermark %d", l.LostTail(), l.HighWatermark())
	}
	if err := l.AssignEpoch(2, 2); err != nil || l.LostTail() {
		t.Errorf("a leader's log lacks nothing: %v", err)
	}
	other, err := m.GetOrCreate(cluster.TopicPartition{Topic: "other"}, cluster.TopicID{2}, DefaultLogConfig(), false)
	if err != nil || !other.LostTail() {
		t.Errorf("an empty log of a partition that is not new: %v", err)
	}
}

// A power loss may take the name of partition.metadata, but not if records of the topic survive.
func TestTopicIDIsDurableWithTheRecords(t *testing.T) {
	mem := vfs.NewMem()
	config := testConfig(mem, testDir)
	config.Stepped = true
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	sync := func(values ...string) {
		must.NoError(t, l.SyncTo(mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, values...)).Last+1))
	}
	sync("before partition.metadata is written")
	m.Background()
	sync("after")
	config.FS = mem.Crash(nil)
	reopened := openManager(t, config).Get(testPartition)
	if reopened.EndOffset() != 2 || reopened.TopicID() != (cluster.TopicID{1, 2, 3}) {
		t.Errorf("end %d, topic id %v", reopened.EndOffset(), reopened.TopicID())
	}
}

// A deleted log stays deleted after a power loss. Otherwise it would block the next topic of its
// name.
func TestDeletionsSurviveAPowerLoss(t *testing.T) {
	fsys := vfs.NewMem()
	m := openManager(t, testConfig(fsys, testDir))
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
	must.NoError(t, l.Flush())
	must.NoError(t, errors.Join(m.Delete(testPartition), l.location.dir().SyncDeletions()))
	for seed := range int64(10) {
		again := openManager(t, testConfig(fsys.Crash(rand.New(rand.NewSource(seed))), testDir))
		if l := again.Get(testPartition); l != nil {
			t.Fatalf("seed %d: the log is there again, with %d records", seed, l.EndOffset())
		}
	}
}

func TestAKillAfterADeletionLeavesNoCheckpoint(t *testing.T) {
	fsys := vfs.NewMem()
	config := testConfig(fsys, testDir)
	config.Stepped = true
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
	l.SetHighWatermark(1)
	must.NoError(t, errors.Join(m.CheckpointHighWatermarks(), m.Delete(testPartition)))
	if got := openManager(t, testConfig(fsys.Clone(), testDir)).CheckpointedHighWatermark(testPartition); got != 0 {
		t.Errorf("the deleted log has the high watermark %d", got)
	}
}

// beforeMkdir calls a function before it creates a folder.
type beforeMkdir struct {
	vfs.FS
	call func()
}

func (f *beforeMkdir) MkdirAll(path string) error {
	f.call()
	return f.FS.MkdirAll(path)
}

// A broker whose disk hangs looks its logs up while it sends their producers to the new leaders.
func TestLookupsDoNotWaitForTheDiskOfANewLog(t *testing.T) {
	disk := &beforeMkdir{FS: vfs.OS(), call: func() {}}
	config := testConfig(disk, t.TempDir())
	config.Stepped = true // no other goroutine takes the lock
	m := openManager(t, config)
	old := openLog(t, m, DefaultLogConfig())
	tp := cluster.TopicPartition{Topic: "new"}
	found := false
	disk.call = func() {
		if m.mu.TryLock() {
			m.mu.Unlock()
			found = m.Get(testPartition) == old && m.Get(tp) == nil && len(m.All()) == 1
		}
	}
	created, err := m.GetOrCreate(tp, cluster.TopicID{4}, DefaultLogConfig(), true)
	must.NoError(t, err)
	if !found {
		t.Error("during the creation, lookups wait or find the unfinished log")
	}
	if m.Get(tp) != created {
		t.Error("the new log is not found")
	}
}

// Otherwise a tiered leader that retention has emptied waits for the store.
func TestFolderIsLostOnlyUntilItsFirstRecord(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l, err := m.GetOrCreate(testPartition, cluster.TopicID{1}, DefaultLogConfig(), false)
	must.NoError(t, err)
	l.CopiesUpTo(0) // the leader has committed nothing yet
	if !l.LostFolder() {
		t.Error("the folder of an empty log does not count as lost")
	}
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "v"))
	if l.SetHighWatermark(1); l.LostFolder() {
		t.Error("the folder of a log with a record counts as lost")
	}
	must.NoError(t, m.Close(true))
	if openManager(t, testConfig(mem, testDir)).Get(testPartition).LostFolder() {
		t.Error("after a restart, the folder of a log with one committed record counts as lost")
	}
}
