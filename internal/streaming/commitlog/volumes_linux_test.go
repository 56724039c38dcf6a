package commitlog

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/record"
)

// onRealVolume opens a log directory on a new file system.
func onRealVolume(t *testing.T, size, mkfs string) (m *Manager, mount string) {
	t.Helper()
	longtest.Require(t)
	image, mount := filepath.Join(t.TempDir(), "image"), t.TempDir()
	for _, words := range [][]string{{"truncate", "-s", size, image}, append(strings.Fields(mkfs), image), {"mount", "-o", "loop", image, mount}} {
		if text, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Skipf("needs root and %s: %v: %s", words[0], err, text)
		}
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", mount).Run() })
	config := testConfig(vfs.OS(), filepath.Join(mount, "logs"))
	config.Stepped = true
	m = openManager(t, config)
	m.Directories().SetReserve(2 << 20)
	return m, mount
}

// fillLogs appends to all logs in turn until the disk is full.
func fillLogs(t *testing.T, m *Manager, size int) (written int64) {
	t.Helper()
	batch := batchOf(t, record.DefaultOptions(), 5, strings.Repeat("x", size))
	for {
		for _, l := range m.All() {
			batch.SetBaseOffset(0)
			if _, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1}); err != nil {
				wantCode(t, err, logdir.ErrFull)
				return written
			}
			written += int64(len(batch))
		}
	}
}

func TestRealVolumesFillUp(t *testing.T) {
	for mkfs, size := range map[string]string{"mkfs.ext4 -q -m0": "100M", "mkfs.xfs -q": "300M"} {
		m, mount := onRealVolume(t, size, mkfs)
		_, room := vfs.VolumeSize(mount)
		for number := range int32(24) {
			_, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true)
			must.NoError(t, err)
		}
		if written := fillLogs(t, m, 120_000); written < room*95/100 {
			t.Errorf("%s: full with %d of %d bytes", mkfs, written, room)
		}
		l := m.All()[0]
		l.SetHighWatermark(l.EndOffset())
		m.RunRetention()
		deleteAndContinue(t, m, l)
	}
}

func TestRealVolumesShowPlansTheirRoom(t *testing.T) {
	m, mount := onRealVolume(t, "300M", "mkfs.xfs -q")
	_, room := vfs.VolumeSize(mount)
	l := openLog(t, m, DefaultLogConfig())
	for l.Size() < 70<<20 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, strings.Repeat("x", 120_000)))
	}
	if used := room - l.location.dir().Volume().Usable; used > l.Size()*11/10 {
		t.Errorf("%d bytes seem to take %d", l.Size(), used)
	}
}

func TestRealVolumesRunOutOfInodes(t *testing.T) {
	for _, takenBy := range []string{"segments", "logs", "another program"} {
		m, mount := onRealVolume(t, "32M", "mkfs.ext4 -q -N 256")
		config := DefaultLogConfig()
		config.SegmentBytes = 1500
		l := openLog(t, m, config)
		for range 15 {
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, strings.Repeat("x", 1000)))
		}
		var err error
		switch takenBy {
		case "logs":
			for i := int32(0); err == nil; i++ {
				_, err = m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: i}, cluster.TopicID{1}, config, true)
			}
			wantCode(t, err, kerr.KafkaStorageError)
		case "another program":
			for i := 0; err == nil; i++ {
				err = os.WriteFile(fmt.Sprint(mount, "/", i), nil, 0o600)
			}
			must.NoError(t, errors.Join(os.Remove(mount+"/0"), os.Remove(mount+"/1"))) // half a segment
		}
		fillLogs(t, m, 1000)
		m.Background()
		if space, _ := m.Directories().Space(l.Dir()); !space.Full || !space.FewInodes || len(allValues(t, l)) != int(l.EndOffset()) {
			t.Fatalf("%s: %+v, %v", takenBy, space, l.Failed())
		}
		l.SetHighWatermark(l.EndOffset())
		m.RunRetention()
		deleteAndContinue(t, m, l)
	}
}
