package commitlog

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/record"
)

const (
	smallVolume  = 1 << 20
	smallReserve = smallVolume / 10
)

func onSmallVolume(t *testing.T, mem *vfs.Mem) (*Manager, *Log) {
	t.Helper()
	mem.SetCapacity("/a", smallVolume)
	m := twoDirs(t, mem)
	m.Directories().SetReserve(1 << 30)
	m.Directories().SetCordoned([]string{"/b"})
	config := movedConfig()
	config.SegmentBytes = 50_000
	return m, openLog(t, m, config)
}

// fillUp appends as an origin until that is refused, and returns the free bytes then.
func fillUp(t *testing.T, mem *vfs.Mem, l *Log, origin Origin) int64 {
	t.Helper()
	for {
		batch := batchOf(t, record.DefaultOptions(), 5, strings.Repeat("x", 1000))
		var err error
		if origin == Replication {
			batch.SetBaseOffset(l.EndOffset())
			batch.SetLeaderEpoch(1)
			_, err = l.AppendFollower(batch)
		} else {
			_, err = l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1, Origin: origin})
		}
		l.SetHighWatermark(l.EndOffset())
		if err != nil {
			wantCode(t, err, logdir.ErrFull)
			wantCode(t, err, kerr.NotEnoughReplicas)
			_, usable := vfs.Space(mem, "/a")
			return usable
		}
	}
}

// takeTheRest fills the volume to the last byte, as another program would.
func takeTheRest(t *testing.T, mem *vfs.Mem) {
	t.Helper()
	file, err := mem.OpenFile("/a/other")
	if err == nil {
		_, err = file.Write(make([]byte, smallVolume))
	}
	if !vfs.IsFull(err) {
		t.Fatal(err)
	}
}

// deleteAndContinue deletes all records, and checks that producers are served again.
func deleteAndContinue(t *testing.T, m *Manager, l *Log) {
	t.Helper()
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, l.AdvanceStart(l.EndOffset()))
	for range 4 {
		m.Background()
	}
	if full := m.Directories().Full(); full != "" {
		t.Fatalf("%s is still full", full)
	}
	grow(t, l, 1, "again")
}

func TestWritersStopOneAfterTheOther(t *testing.T) {
	mem := vfs.NewMem()
	m, l := onSmallVolume(t, mem)
	for _, stop := range []struct {
		origin Origin
		free   int64
	}{{Client, smallReserve}, {Replication, smallReserve / 2}, {Coordinator, 0}} {
		if free := fillUp(t, mem, l, stop.origin); free < stop.free-2000 || free > stop.free+6000 || m.Directories().Full() != "/a" {
			t.Fatalf("origin %d stops with %d bytes free, want %d", stop.origin, free, stop.free)
		}
	}
	must.NoError(t, errors.Join(l.Flush(), m.writeAllCheckpoints()))
	if got := readValues(t, l, 0, l.EndOffset(), 100_000); len(got) != int(l.EndOffset()) {
		t.Fatalf("%d of %d values", len(got), l.EndOffset())
	}
	deleteAndContinue(t, m, l)
	if info, err := mem.Stat("/a/" + vfs.BallastName); err != nil || info.Size() != smallReserve/4 {
		t.Errorf("the ballast is not restored: %v", err)
	}
}

// Another program takes the last byte. Without the ballast, this is a directory that Apache's broker has filled.
func TestAFullDiskAtTheStart(t *testing.T) {
	longtest.Slow(t)
	for _, ballast := range []bool{true, false} {
		for _, clean := range []bool{true, false} {
			mem := vfs.NewMem()
			m, l := onSmallVolume(t, mem)
			grow(t, l, 2000, "old")
			want := allValues(t, l)
			if !ballast {
				m.Directories().SetReserve(0)
			}
			takeTheRest(t, mem)
			m.Background()
			_, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), 5, "refused"), AppendOptions{LeaderEpoch: 2})
			wantCode(t, err, logdir.ErrFull)
			must.NoError(t, m.Close(clean))
			takeTheRest(t, mem)

			m, l = onSmallVolume(t, mem)
			must.NoError(t, l.AssignEpoch(3, l.EndOffset()))
			l.ScheduleCheckpoint()
			for range 3 {
				m.Background()
			}
			if got := allValues(t, l); !slices.Equal(got, want) || m.Directories().Full() != "/a" {
				t.Fatalf("ballast %v, clean %v: %d of %d values", ballast, clean, len(got), len(want))
			}
			deleteAndContinue(t, m, l)
			if got := allValues(t, twoDirs(t, mem.Clone()).Get(testPartition)); !strings.Contains(got[len(got)-1], "again") {
				t.Errorf("ballast %v, clean %v: the last record is lost", ballast, clean)
			}
		}
	}
}

func TestAnAppendThatDoesNotFitLeavesNothing(t *testing.T) {
	mem := vfs.NewMem()
	m, l := onSmallVolume(t, mem)
	m.Directories().SetReserve(0)
	fillUp(t, mem, l, Client)
	if size := len(content(t, mem, l.published.active().log.path())); int64(size) != l.published.activeSize || l.Failed() != nil {
		t.Errorf("the file has %d bytes, the segment %d: %v", size, l.published.activeSize, l.Failed())
	}
}

func TestProducersContinueAfterAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	m, l := onSmallVolume(t, mem)
	stored := batchOf(t, idempotent(6, 0, 0), 5, "stored")
	mustAppend(t, l, stored)
	fillUp(t, mem, l, Client)
	if !mustAppend(t, l, stored).Duplicate {
		t.Error("a retry is not recognised on a full disk")
	}
	first, second := batchOf(t, idempotent(7, 0, 0), 5, "first"), batchOf(t, idempotent(7, 0, 1), 5, "second")
	_, err := l.AppendLeader(bytes.Clone(first), AppendOptions{LeaderEpoch: 1})
	wantCode(t, err, logdir.ErrFull)
	deleteAndContinue(t, m, l)
	mustAppend(t, l, first)
	mustAppend(t, l, second)
}

func TestLogsGoWhereThereIsRoom(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity("/b", smallVolume)
	m, l := onSmallVolume(t, mem)
	fillUp(t, mem, l, Client)
	m.Directories().SetCordoned(nil)
	var other *Log
	for number := range int32(3) {
		var err error
		if other, err = m.GetOrCreate(cluster.TopicPartition{Topic: "new", Partition: number}, cluster.TopicID{}, movedConfig(), true); err != nil || other.Dir() != "/b" {
			t.Fatalf("log %d: %v", number, err)
		}
	}
	wantCode(t, m.Move(other.TopicPartition(), "/a"), kerr.KafkaStorageError)

	mem.SetCapacity("/b", 2*smallVolume)
	m.SetMoveThrottle(-1)
	m.Background()
	mustMove(t, m, "/b")
	finishMove(t, m)
	m.Background()
	if m.Background(); l.Dir() != "/b" || m.Directories().Full() != "" {
		t.Errorf("the log is in %s, and %q is full", l.Dir(), m.Directories().Full())
	}
}

func TestTimeUntilFull(t *testing.T) {
	mem, at := vfs.NewMem(), newClock(0)
	mem.SetCapacity(testDir, smallVolume)
	config := testConfig(mem, testDir)
	config.Stepped, config.Now = true, at.now
	m := openManager(t, config)
	m.Directories().SetReserve(1 << 30)
	l := openLog(t, m, DefaultLogConfig())
	for minute := range 90 {
		if space, _ := m.Directories().Space(testDir); minute < 2 && space.SecondsLeft != nil {
			t.Fatalf("%d seconds, from a history of %d minutes", *space.SecondsLeft, minute)
		}
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, strings.Repeat("x", 5930))) // 100 bytes a second
		at.Add(time.Minute.Milliseconds())
		m.Background()
	}
	space, _ := m.Directories().Space(testDir)
	if space.SecondsLeft == nil || *space.SecondsLeft < space.RoomBytes/102 || *space.SecondsLeft > space.RoomBytes/98 {
		t.Errorf("%+v", space)
	}
}
