package commitlog

import (
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

// Each process lives long enough for two segments.
func TestTheScrubberContinuesAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, settings := vfs.NewMem(), DefaultLogConfig()
		batch, config := batchOf(t, record.DefaultOptions(), 1, "x"), testConfig(disk, testDir)
		settings.SegmentBytes = int64(len(batch))
		m := openManager(t, config)
		for range 6 {
			mustAppend(t, openLog(t, m, settings), batch)
		}
		must.NoError(t, m.Close(true))
		config.ScrubBytesPerSecond = int64(len(batch))
		for _, want := range []string{"0 songs 0 2\n", "0 songs 0 4\n", "0 songs 0 1\n"} {
			m = openManager(t, config)
			time.Sleep(1500 * time.Millisecond)
			must.NoError(t, m.Close(true))
			if got := readFile(t, disk, testDir+"/scrub-position"); got != want {
				t.Fatalf("it has got to %q, not %q", got, want)
			}
		}
	})
}
