package commitlog

import (
	"errors"
	"fmt"
	"math/rand"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// twoDirs opens a manager of /a and /b without goroutines, whose moves copy the fewest bytes in each step.
func twoDirs(t *testing.T, fsys vfs.FS) *Manager {
	t.Helper()
	at := newClock(1000)
	config := testConfig(fsys, "/a")
	config.Dirs, config.Stepped = []string{"/a", "/b"}, true
	config.Now = func() time.Time { return time.UnixMilli(at.Add(1000)) }
	m := openManager(t, config)
	m.SetMoveThrottle(4 * stepBytesMin)
	return m
}

func movedConfig() LogConfig {
	config := DefaultLogConfig()
	config.SegmentBytes, config.IndexIntervalBytes, config.RetentionMs = 2500, 300, -1
	return config
}

// grow appends committed batches of about 250 bytes, whose values name their offset and a text.
func grow(t *testing.T, l *Log, batches int, text string) {
	t.Helper()
	for range batches {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, fmt.Sprint(text, l.EndOffset(), strings.Repeat(".", 180))))
	}
	l.SetHighWatermark(l.EndOffset())
}

func allValues(t *testing.T, l *Log) []string {
	t.Helper()
	return readValues(t, l, l.StartOffset(), l.EndOffset(), 1000)
}

func mustMove(t *testing.T, m *Manager, dir string) {
	t.Helper()
	must.NoError(t, m.Move(testPartition, dir))
}

func moving(l *Log) bool {
	_, future := l.Locate()
	return future != nil
}

func finishMove(t *testing.T, m *Manager) {
	t.Helper()
	for steps := 0; moving(m.Get(testPartition)); steps++ {
		if m.Background(); steps > 1000 {
			t.Fatal("the move does not end")
		}
	}
}

// folders returns the paths of the partition's folders of a kind.
func folders(t *testing.T, fsys vfs.FS, suffix string) (paths []string) {
	t.Helper()
	for _, dir := range []string{"/a", "/b"} {
		entries, err := fsys.List(dir)
		must.NoError(t, err)
		for _, entry := range entries {
			if entry.IsDir() && strings.HasSuffix(entry.Name(), suffix) {
				paths = append(paths, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return paths
}

// checkForApache checks what Apache's broker relies on: there is a log, and its future has whole batches without a hole.
func checkForApache(t *testing.T, fsys vfs.FS) {
	t.Helper()
	futures := folders(t, fsys, "-future")
	if logs := folders(t, fsys, testPartition.String()); len(logs) == 0 || len(futures) > 1 {
		t.Fatalf("logs %v, futures %v", logs, futures)
	}
	for _, folder := range futures {
		entries, _ := fsys.List(folder)
		next := cluster.NoOffset
		for _, entry := range entries {
			if filepath.Ext(entry.Name()) != logSuffix {
				continue
			}
			for batch, err := range record.All(content(t, fsys, filepath.Join(folder, entry.Name()))) {
				if err != nil || batch.Check() != nil || next >= 0 && batch.BaseOffset() != next {
					t.Fatalf("%s in %s does not continue at offset %d: %v", entry.Name(), folder, next, err)
				}
				next = batch.NextOffset()
			}
		}
	}
}

// disturb changes a log between the steps of its move, in all ways that concern the copy.
func disturb(t *testing.T, m *Manager, l *Log, step int) {
	t.Helper()
	var err error
	switch step {
	case 1, 2, 12, 16:
		grow(t, l, 3, "new")
	case 7:
		err = l.AdvanceStart(13)
		m.RunRetention()
	case 10:
		if err = l.BeforeTruncation(25, 26, 0); err == nil {
			err = l.TruncateTo(25)
		}
		grow(t, l, 12, "other")
	}
	must.NoError(t, err)
}

func TestMoveSurvivesACrashAtEveryStep(t *testing.T) {
	longtest.Slow(t)
	type crash struct {
		at     string
		disk   *vfs.Mem
		values []string
	}
	var crashes []crash
	var values []string // nil while nothing is recorded
	mem, chance := vfs.NewMem(), rand.New(rand.NewSource(1))
	m := twoDirs(t, vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
		if values != nil && op != vfs.OpRead && op != vfs.OpOpen {
			at := fmt.Sprint(op, " ", path)
			crashes = append(crashes, crash{"kill before " + at, mem.Clone(), values}, crash{"power loss before " + at, mem.Crash(chance), values})
		}
		return nil
	}))
	l := openLog(t, m, movedConfig())
	grow(t, l, 40, "old")
	mustMove(t, m, "/b")
	for step := 0; moving(l); step++ {
		values = nil
		disturb(t, m, l, step)
		must.NoError(t, errors.Join(l.Flush(), m.CheckpointHighWatermarks(), m.writeAllCheckpoints(), mem.SyncDir(l.Path())))
		values = allValues(t, l)
		m.Background()
	}
	if got := allValues(t, l); l.Dir() != "/b" || !slices.Equal(got, values) || !strings.Contains(got[len(got)-1], "new") {
		t.Fatalf("in %s: %d of %d values", l.Dir(), len(got), len(values))
	}
	if kept := l.Truncations(); len(kept) != 1 || !strings.HasPrefix(filepath.ToSlash(kept[0].Path), "/b/") {
		t.Errorf("truncated records: %+v", kept)
	}
	values = nil
	twins := 0
	for _, c := range crashes {
		checkForApache(t, c.disk)
		twins += len(folders(t, c.disk, testPartition.String())) - 1
		again := twoDirs(t, c.disk)
		again.SetMoveThrottle(-1)
		l := openLog(t, again, movedConfig())
		if l := twoDirs(t, c.disk.Crash(nil)).Get(testPartition); l == nil || !slices.Equal(allValues(t, l), c.values) {
			t.Fatalf("%s: a power loss after the next start loses records", c.at)
		}
		for range 2 { // as it was found, and after the move
			if got := allValues(t, l); !slices.Equal(got, c.values) || l.HighWatermark() != l.EndOffset() || l.LostTail() {
				t.Fatalf("%s: %d of %d values in %s, high watermark %d", c.at, len(got), len(c.values), l.Dir(), l.HighWatermark())
			}
			finishMove(t, again)
		}
		if logs := folders(t, c.disk, testPartition.String()); len(logs) != 1 || l.Dir() != "/b" && strings.HasPrefix(c.at, "kill") {
			t.Fatalf("%s: the log is in %v", c.at, logs)
		}
	}
	if len(crashes) < 200 || twins == 0 {
		t.Errorf("%d crashes, %d with two folders", len(crashes), twins)
	}
}

// Either disk fails at any operation. What the log takes afterwards is there when both disks work again.
func TestMoveSurvivesAFailedDiskAtEveryStep(t *testing.T) {
	longtest.Slow(t)
	for failAt, met := 1, true; met; failAt++ {
		mem, count, dead := vfs.NewMem(), -1<<30, ""
		m := twoDirs(t, vfs.WithFaults(mem, func(_ vfs.Operation, path string) error {
			if count++; count == failAt {
				dead = path[:2]
			}
			if path[:min(len(path), 2)] == dead {
				return syscall.EIO
			}
			return nil
		}))
		l := openLog(t, m, movedConfig())
		grow(t, l, 12, "old")
		want := allValues(t, l)
		mustMove(t, m, "/b")
		count = 0
		finishMove(t, m)
		met, count = dead != "", -1<<30
		if l.Failed() == nil && filepath.ToSlash(l.Dir()) != filepath.ToSlash(dead) {
			grow(t, l, 2, "later")
			want = allValues(t, l)
		}
		if got := allValues(t, twoDirs(t, mem.Clone()).Get(testPartition)); !slices.Equal(got, want) {
			t.Fatalf("%s failed at operation %d: %d of %d values", dead, failAt, len(got), len(want))
		}
	}
}

func TestMoveKeepsProducersAndTransactions(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	l := openLog(t, m, smallSegments())
	fillForCleaning(t, l)
	retried := batchOf(t, idempotent(99, 0, 0), 5, "once")
	first := mustAppend(t, l, retried)
	state := func(l *Log) string {
		aborted, err := l.AbortedTransactions(0, l.EndOffset())
		if len(aborted) == 0 || err != nil {
			t.Fatalf("aborted %v: %v", aborted, err)
		}
		list := l.Producers().List()
		for i := range list {
			list[i].SeenMs = 0 // not stored: it is the time of loading
		}
		return fmt.Sprint(aborted, list, l.epochs.list(), l.TopicID(), allValues(t, l))
	}
	want := state(l)
	held, err := l.Read(0, 1000, l.EndOffset(), true)
	must.NoError(t, err)
	defer held.Close()
	for _, dir := range []string{"/b", "/a"} {
		mustMove(t, m, dir)
		finishMove(t, m)
		must.NoError(t, l.Flush())
		for _, l := range []*Log{l, twoDirs(t, mem.Crash(nil)).Get(testPartition)} {
			if got := state(l); l.Dir() != dir || got != want {
				t.Fatalf("in %s:\n%s\nwant\n%s", l.Dir(), got, want)
			}
			if again := mustAppend(t, l, retried); !again.Duplicate || again.First != first.First {
				t.Errorf("the retry: %+v", again)
			}
		}
	}
	if data, err := held.ReadAll(); err != nil || record.Batch(data).BaseOffset() != 0 {
		t.Errorf("a slice from before the move: %v", err)
	}
}

func TestMoveKeepsKnownDamage(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	l := openLog(t, m, movedConfig())
	grow(t, l, 25, "old")
	want, original := allValues(t, l), content(t, mem, l.location.filePath(offsetName(0, logSuffix)))
	flip(t, mem, l.location.filePath(offsetName(0, logSuffix)), 100, 1)
	m.Scrub()
	mustMove(t, m, "/b")
	finishMove(t, m)
	if len(m.Damaged()) != 1 {
		t.Fatal("the damage is forgotten")
	}
	if err := l.Repairer().Repair(l.Damages()[0], original); err != nil || !slices.Equal(allValues(t, l), want) {
		t.Errorf("after the repair: %v", err)
	}
}

func TestMoveRequests(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	wantCode(t, m.Move(testPartition, "/c"), kerr.LogDirNotFound)
	wantCode(t, m.Move(cluster.TopicPartition{Topic: strings.Repeat("x", 249)}, "/b"), kerr.InvalidTopicException)
	wantCode(t, m.Move(testPartition, "/b"), kerr.ReplicaNotAvailable)
	l := openLog(t, m, movedConfig())
	if l.Dir() != "/b" {
		t.Fatalf("created in %s", l.Dir())
	}
	grow(t, l, 30, "old")

	m.Directories().SetCordoned([]string{"/a/"})
	wantCode(t, m.Move(testPartition, "/a"), kerr.InvalidReplicaAssignment)
	if other, err := m.GetOrCreate(cluster.TopicPartition{Topic: "other"}, cluster.TopicID{}, movedConfig(), true); err != nil || other.Dir() != "/b" {
		t.Fatalf("a new log next to a cordoned directory: %v", err)
	}
	m.Directories().SetCordoned(nil)

	mustMove(t, m, "/a")
	for range 5 {
		m.Background()
	}
	if _, future := l.Locate(); future == nil || future.Dir != "/a" || future.Size == 0 || future.Size >= l.Size() || future.End == 0 {
		t.Fatalf("future %+v", future)
	}
	mustMove(t, m, "/b")
	if moving(l) || len(folders(t, mem, "-future")) > 0 {
		t.Error("a move to the present directory does not end the other one")
	}
	mustMove(t, m, "/a")
	if err := m.Delete(testPartition); err != nil || len(folders(t, mem, "-future")) > 0 {
		t.Errorf("the future of a deleted log stays: %v", err)
	}
}

func TestMoveOfABareLog(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	m.config.Bare = true
	l := openLog(t, m, movedConfig())
	mustMove(t, m, "/b")
	finishMove(t, m)
	if files := filesIn(t, mem, l); l.Dir() != "/b" || len(files) > 0 {
		t.Fatalf("in %s: %v", l.Dir(), files)
	}
	grow(t, l, 1, "first")
	if got := allValues(t, twoDirs(t, mem.Clone()).Get(testPartition)); len(got) != 1 {
		t.Errorf("values %v", got)
	}
}

func TestMovedBareLogKeepsTheTopicIDOfACleanStop(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	m.config.Bare = true
	id := openLog(t, m, movedConfig()).TopicID()
	must.NoError(t, m.Close(true))
	m = twoDirs(t, mem)
	mustMove(t, m, "/b")
	finishMove(t, m)
	grow(t, m.Get(testPartition), 1, "first")
	if l := twoDirs(t, mem.Clone()).Get(testPartition); l.Dir() != "/b" || l.TopicID() != id {
		t.Errorf("after a kill, the log is in %s, with the id %v", l.Dir(), l.TopicID())
	}
}

func TestAFutureWithoutItsLogIsKept(t *testing.T) {
	mem := vfs.NewMem()
	m := twoDirs(t, mem)
	grow(t, openLog(t, m, movedConfig()), 30, "old")
	mustMove(t, m, "/b")
	m.Background()
	disk := mem.Clone()
	must.NoError(t, disk.RemoveAll("/a"))
	again := twoDirs(t, disk)
	again.Background()
	if strays := folders(t, disk, "-stray"); again.Get(testPartition) != nil || len(strays) != 1 {
		t.Errorf("strays %v", strays)
	}
}

func TestMovesWhileTheLogIsUsed(t *testing.T) {
	longtest.Slow(t)
	dirs := []string{t.TempDir(), t.TempDir()}
	config := testConfig(nil, "")
	config.Dirs = dirs
	m := openManager(t, config)
	logConfig := movedConfig()
	logConfig.SegmentBytes = 100_000
	l := openLog(t, m, logConfig)
	grow(t, l, 1, "v")
	var stop atomic.Bool
	var users sync.WaitGroup
	for _, use := range []func() error{
		func() error {
			_, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), 5, "v"), AppendOptions{LeaderEpoch: 1})
			return errors.Join(err, l.SyncTo(l.EndOffset()))
		},
		func() error {
			_, _, err := waiting(l).OffsetForTimestamp(5)
			_, readErr := Reader{Log: l, MayWait: true}.ReadEpoch(l.EndOffset() - 1)
			return errors.Join(err, readErr, l.Flush())
		},
	} {
		users.Go(func() {
			for !stop.Load() {
				if err := use(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for round := range 6 {
		mustMove(t, m, dirs[(round+1)%2])
		for moving(l) {
			time.Sleep(time.Millisecond)
		}
		if l.Dir() != dirs[(round+1)%2] {
			t.Errorf("move %d was given up", round)
		}
	}
	stop.Store(true)
	users.Wait()
	end := l.EndOffset()
	must.NoError(t, m.Close(false))
	if got := allValues(t, openManager(t, config).Get(testPartition)); len(got) != int(end) {
		t.Errorf("%d of %d values", len(got), end)
	}
}
