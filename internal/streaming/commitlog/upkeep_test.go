package commitlog

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestAKillCostsOnlyRecentRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		restart := func(killed *vfs.Mem) (*vfs.Mem, int64) {
			disk := killed.Clone()
			metered := &meteredFS{FS: disk}
			openManager(t, testConfig(metered, testDir))
			return disk, metered.bytes.Load()
		}
		first := vfs.NewMem()
		l := openLog(t, openManager(t, testConfig(first, testDir)), DefaultLogConfig())
		for range 200 {
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", 10_000)))
		}
		synctest.Wait()
		recovered, all := restart(first)
		time.Sleep(flushRoundInterval + 4*tickInterval)
		synctest.Wait()
		for _, disk := range []*vfs.Mem{first, recovered} {
			if _, read := restart(disk); read > all/20 {
				t.Errorf("a start reads %d bytes, and has read %d right after the appends", read, all)
			}
		}
	})
}

func TestUpkeepWaitsInTheLineOfItsOwnDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, settings := vfs.NewMem(), DefaultLogConfig()
		batch, config := batchOf(t, record.DefaultOptions(), 1, "x"), testConfig(disk, testDir)
		settings.SegmentBytes, settings.RetentionMs = int64(len(batch)), -1
		config.Dirs, config.ScrubBytesPerSecond = []string{"/a", "/b"}, 1
		m := openManager(t, config)
		busy := m.dirs.Find("/a")
		synctest.Wait()
		for busy.Turns.Brokers.Try() {
			defer busy.Turns.Brokers.Done()
		}
		for number := range int32(2) {
			l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, settings, true)
			must.NoError(t, err)
			mustAppend(t, l, batch)
			mustAppend(t, l, batch)
		}
		time.Sleep(2 * testPeriods.RetentionCheck)
		for _, l := range m.All() {
			l.SetHighWatermark(2)
		}
		time.Sleep(2 * testPeriods.HighWatermark)
		synctest.Wait()
		if waiting := busy.Turns.Brokers.Waiting(); waiting != 3 {
			t.Errorf("%d wait, not a flush, retention and the scrubber", waiting)
		}
		for _, l := range m.All() {
			d, tp := l.location.dir(), l.location.tp
			flushed, committed := d.RecoveryPoints.OnDisk(tp) > 0, d.HighWatermarks.OnDisk(tp)
			if flushed == (d == busy) || committed != 2 {
				t.Errorf("%s: flushed %t, checkpointed high watermark %d", d.Path, flushed, committed)
			}
		}
	})
}
