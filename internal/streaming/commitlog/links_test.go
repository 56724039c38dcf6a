package commitlog

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// internal/checks/folders starts with a link in the place of each file. These tests are about the rest.

const (
	otherDisk  = "/other"
	testFolder = testDir + "/songs-0"
)

// link moves a file or a folder to otherDisk, puts a relative link in its place, and returns its new path.
func link(t *testing.T, disk *vfs.Mem, file string) string {
	target := path.Join(otherDisk, path.Base(file))
	up := strings.Repeat("../", strings.Count(file, "/")-1)
	must.NoError(t, errors.Join(disk.MkdirAll(otherDisk), disk.Rename(file, target), disk.Symlink(up+target[1:], file)))
	return target
}

func TestALinkThatLeadsNowhereStopsTheStart(t *testing.T) {
	stopped, want := damageLog(t)
	segments, _ := filesOf(t, stopped, logSuffix)
	for _, file := range append(segments, testFolder, testDir+"/"+highWatermarkName, testDir+"/"+metaPropertiesName) {
		disk := stopped.Clone()
		target := link(t, disk, file)
		must.NoError(t, disk.Rename(target, "/unmounted"))
		if _, err := Open(testConfig(disk, testDir)); err == nil || !strings.Contains(err.Error(), file+" is a symbolic link") {
			t.Fatalf("without the target of %s: %v", file, err)
		}
		if _, err := disk.Stat(target); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the start has created %s", target)
		}
		must.NoError(t, disk.Rename("/unmounted", target))
		if got := allValues(t, reopened(t, disk)); !slices.Equal(got, want) {
			t.Errorf("with the target of %s: %d of %d records", file, len(got), len(want))
		}
	}
}

func TestOtherLinksInALogDirectoryAreIgnored(t *testing.T) {
	disk, want := damageLog(t)
	must.NoError(t, errors.Join(disk.MkdirAll(otherDisk), disk.Symlink(otherDisk, testDir+"/logs"), disk.Symlink("/gone", testDir+"/old")))
	if got := allValues(t, reopened(t, disk)); !slices.Equal(got, want) {
		t.Errorf("%d of %d records", len(got), len(want))
	}
}

// As in Kafka, the operator deletes the targets.
func TestOnlyTheLinkOfASegmentIsDeleted(t *testing.T) {
	for name, test := range map[string]struct {
		work func(*Manager, *Log) error
		left int // records
	}{
		"retention by size": {func(_ *Manager, l *Log) error {
			l.SetConfig(LogConfig{Delete: true, RetentionMs: -1, RetentionBytes: l.Size() / 2, SegmentBytes: 1000})
			return l.deleteOld(someTime)
		}, 6},
		"compaction": {func(m *Manager, l *Log) error { return m.cleaner.cleanAll(l) }, 6},
		"truncation": {func(_ *Manager, l *Log) error { return l.TruncateFullyAndStartAt(0) }, 0},
	} {
		disk := vfs.NewMem()
		m, _ := listedLog(t, disk)
		must.NoError(t, m.Close(true))
		segments, _ := filesOf(t, disk, logSuffix)
		for _, segment := range segments[:4] {
			link(t, disk, segment)
		}
		before, now := segmentsIn(t, disk, otherDisk), newClock(someTime)
		m = steppedCleaner(t, disk, now)
		l := openLog(t, m, smallSegments())
		must.NoError(t, test.work(m, l))
		l.location.dir().Remover.Run(someTime+dayMs, 1)
		if got := allValues(t, l); len(got) != test.left || !bytes.Equal(segmentsIn(t, disk, otherDisk), before) {
			t.Errorf("%s: the targets have changed, or the log has %v", name, got)
		}
	}
}

func TestAMoveCopiesTheTargetsOfLinks(t *testing.T) {
	disk := vfs.NewMem()
	m := twoDirs(t, disk)
	l := openLog(t, m, movedConfig())
	grow(t, l, 40, "v")
	want, from := allValues(t, l), l.Dir()
	must.NoError(t, m.Close(true))
	entries, err := disk.List(l.Path())
	must.NoError(t, err)
	for _, entry := range entries {
		link(t, disk, l.location.filePath(entry.Name()))
	}
	m = twoDirs(t, disk)
	openLog(t, m, movedConfig())
	to := m.config.Dirs[1-slices.Index(m.config.Dirs, from)]
	must.NoError(t, m.Move(testPartition, to))
	for range 100 {
		m.Background()
	}
	must.NoError(t, errors.Join(m.Close(true), disk.RemoveAll(otherDisk)))
	l = openLog(t, twoDirs(t, disk), movedConfig())
	if got := allValues(t, l); l.Dir() != to || !slices.Equal(got, want) || l.TopicID().IsZero() {
		t.Errorf("%d of %d records are in %s", len(got), len(want), l.Dir())
	}
}

func TestALinkedFolderKeepsOnlyTheOperatorsFilesWhenItsTopicIsDeleted(t *testing.T) {
	disk, _ := damageLog(t)
	target := link(t, disk, testFolder)
	create := func(names ...string) {
		for _, name := range names {
			file := path.Join(target, name)
			must.NoError(t, errors.Join(disk.MkdirAll(path.Dir(file)), vfs.WriteFile(disk, file, nil, false)))
		}
	}
	segment := offsetName(900, logSuffix)
	create(segment+".bak", "backup/"+segment, "notes.tmp", "truncated")
	m := steppedCleaner(t, disk, newClock(1))
	create(segment+droppedSuffix, segment+cleanedSuffix, segment+swapSuffix+deletedSuffix, epochCheckpointName+".tmp", spareSnapshotName,
		unfinishedCopy+"/"+segment, "truncated-1-2--1-4-unproven/"+segment, lossName(Truncation{}))
	must.NoError(t, m.Delete(testPartition))
	m.Directories().All()[0].Remover.Run(dayMs, 1)
	entries, err := disk.List(target)
	must.NoError(t, err)
	var left []string
	for _, entry := range entries {
		left = append(left, entry.Name())
	}
	if want := []string{segment + ".bak", "backup", "notes.tmp", "truncated"}; !slices.Equal(left, want) {
		t.Errorf("left: %q, want %q", left, want)
	}
}

func TestALinkedFolderKeepsTruncatedRecordsWhenItsReplicaMovesAway(t *testing.T) {
	disk, _ := damageLog(t)
	target := link(t, disk, testFolder)
	m := steppedCleaner(t, vfs.WithFaults(disk, func(op vfs.Operation, file string) error {
		if op == vfs.OpRename && strings.Contains(file, "truncated-") {
			return &os.LinkError{Op: "rename", Old: file, Err: syscall.EXDEV}
		}
		return nil
	}), newClock(1))
	l, before := m.Get(testPartition), segmentsIn(t, disk, target)
	must.NoError(t, errors.Join(l.BeforeTruncation(10, 20, 0), l.TruncateTo(10), m.DeleteReplica(testPartition)))
	m.Directories().All()[0].Remover.Run(dayMs, 1)
	if strays := m.Strays(testDir); len(strays) != 1 || !bytes.Equal(segmentsIn(t, disk, target), before) {
		t.Errorf("records are deleted, or the strays are %v", strays)
	}
}

func TestALinkToTheFolderInAnotherLogDirectoryIsNoDuplicate(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	config := testConfig(vfs.OS(), from)
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	keyed(t, l, 1, "k", "v")
	moved := path.Join(to, path.Base(l.Path()))
	must.NoError(t, errors.Join(m.Close(true), os.Rename(l.Path(), moved), os.Symlink(moved, l.Path())))
	config.Dirs = append(config.Dirs, to)
	if l = openManager(t, config).Get(testPartition); l.Dir() != to || l.EndOffset() != 1 {
		t.Errorf("the log is in %s, and ends at %d", l.Dir(), l.EndOffset())
	}
}
