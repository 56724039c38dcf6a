package commitlog

import (
	"path/filepath"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/vfs"
)

func TestStampInFiles(t *testing.T) {
	for _, test := range []struct {
		name, content string
		want          cluster.Stamp
	}{
		{stampName, "7\n", 7},
		{stampName, "7\r\n", 7},
		{stampName, "", cluster.NoStamp},
		{stampName, "7\x00", cluster.NoStamp},
		{stampName, "9223372036854775807\n", cluster.NoStamp},
		{cleanShutdownName, `{"version":0,"brokerEpoch":4294967341}`, 4294967341},
		{cleanShutdownName, `{"version":0,"brokerEpoch":-1}`, cluster.NoStamp},
		{cleanShutdownName, "", cluster.NoStamp},
	} {
		mem := vfs.NewMem()
		if err := mem.MkdirAll(testDir); err != nil {
			t.Fatal(err)
		}
		if err := writeFile(mem, filepath.Join(testDir, test.name), []byte(test.content), true); err != nil {
			t.Fatal(err)
		}
		if got := openManager(t, testConfig(mem, testDir)).Directories().Stamp(); got != test.want {
			t.Errorf("%s with %q: stamp %d, want %d", test.name, test.content, got, test.want)
		}
	}
}

// The stamp never falls, and each directory has it after a power loss.
func TestStampSurvivesInEachDirectory(t *testing.T) {
	mem := vfs.NewMem()
	config := testConfig(mem, "/a")
	config.Dirs = append(config.Dirs, "/b")
	dirs := openManager(t, config).Directories()
	dirs.RaiseStamp(5)
	dirs.RaiseStamp(4)
	for _, dir := range config.Dirs {
		if got := openManager(t, testConfig(mem.Crash(nil), dir)).Directories().Stamp(); got != 5 {
			t.Errorf("%s: stamp %d", dir, got)
		}
	}
}

// A directory is out of use for a while, and keeps its mark of a clean stop. That says nothing of later stops.
func TestMarkOfAnEarlierStopDoesNotCount(t *testing.T) {
	config := testConfig(vfs.NewMem(), "/a")
	stopWith := func(stamp cluster.Stamp, dirs ...string) (before cluster.Stamp) {
		config.Dirs = dirs
		m := openManager(t, config)
		m.Directories().SetStop(stamp)
		if err := m.Close(true); err != nil {
			t.Fatal(err)
		}
		return m.Directories().LastStop()
	}
	stopWith(5, "/a", "/b")
	if last := stopWith(cluster.NoStamp, "/a"); last != 5 {
		t.Errorf("after a recorded stop: %d", last)
	}
	if last := stopWith(6, "/a", "/b"); last != cluster.NoStamp {
		t.Errorf("after a stop that was not recorded: %d", last)
	}
}
