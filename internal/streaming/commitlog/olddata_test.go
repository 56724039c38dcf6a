package commitlog

import (
	"archive/zip"
	"io/fs"
	"os"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// TestOldBeginningsOpen opens two logs of six records, two in each leader epoch. old-0 was told to start at offset 5.
// The first two segments of late-0 were deleted by hand, which an earlier start has noticed.
func TestOldBeginningsOpen(t *testing.T) {
	archive, err := zip.OpenReader("../../process/datadir/testdata/34cae003.zip")
	must.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	files, err := fs.Sub(archive, "start/broker-1/log")
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	must.NoError(t, err)
	config := testConfig(vfs.OS(), dir)
	config.ClusterID = "G9Q0D9oY3jmJjFYIb5o98Q"
	m := openManager(t, config)
	open := func(topic, id string) *Log {
		topicID, _ := cluster.ParseTopicID(id)
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: topic}, topicID, movedConfig(), false)
		if err != nil || l.EndOffset() != 6 {
			t.Fatal(topic, err)
		}
		return l
	}
	history := open("old", "Lp8EOVPOTb64ReGcAAAAAA").History()
	want := []cluster.EpochStart{{Epoch: 0, Start: 0}, {Epoch: 10107, Start: 2}, {Epoch: 13347, Start: 4}}
	if history.Committed != 5 || !slices.Equal(history.Epochs, want) {
		t.Errorf("the history is %+v", history)
	}
	late := open("late", "4shHPkaIRnq4ReGcAAAAAA")
	if found := late.Damages(); len(found) != 1 || found[0].Next != 2 || !late.Repairer().IsLostBeginning(found[0]) {
		t.Errorf("the damages are %+v", found)
	}
}

// unpacked returns the configuration for the log directory in an archive of testdata.
func unpacked(t *testing.T, name string) Config {
	archive, err := zip.OpenReader("testdata/" + name)
	must.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	must.NoError(t, os.CopyFS(dir, archive))
	config := testConfig(vfs.OS(), dir+"/log")
	config.ClusterID = ""
	return config
}

// TestAStoredListOfSegmentsCounts opens two logs of eight segments with one record each, after one file is deleted.
func TestAStoredListOfSegmentsCounts(t *testing.T) {
	config := unpacked(t, "segment-list.zip")
	must.NoError(t, os.Remove(config.Dirs[0]+"/oldc-0/"+offsetName(3, logSuffix)))
	damaged := openManager(t, config).Damaged()
	if len(damaged) != 1 || damaged[0].EndOffset() != 8 || damaged[0].Damages()[0].First != 3 {
		t.Errorf("%d logs are damaged, or not at offset 3", len(damaged))
	}
}

// TestAStoredLossCounts opens a log that has given up the second of four records. Its directory has known-log-ends and scrub-position.
func TestAStoredLossCounts(t *testing.T) {
	l := openManager(t, unpacked(t, "given-up.zip")).All()[0]
	if !slices.Equal(l.Losses(), []cluster.Loss{{From: 1, Next: 2}}) || l.EndOffset() != 4 || len(l.Damages()) > 0 {
		t.Errorf("it ends at %d, with the losses %v and the damages %v", l.EndOffset(), l.Losses(), l.Damages())
	}
}
