package commitlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

// oldMessages returns a message set with three records. It looks as in a log.
func oldMessages(t *testing.T, magic int8, codec record.Codec, first cluster.Offset) []byte {
	t.Helper()
	options := record.DefaultOptions()
	options.Codec = codec
	batch := batchOf(t, options, 1000+int64(first), "a", "b", "c")
	batch.SetBaseOffset(first)
	set, err := messageset.Downgrade(nil, batch, magic, 0, DecompressedMax)
	must.NoError(t, err)
	return set
}

// oldLog replaces the files of an empty log by those of an Apache broker that was upgraded: two
// segments with both old formats, and a batch of epoch 7 at offset 15.
func oldLog(t *testing.T, mem *vfs.Mem, damage func([]byte)) {
	t.Helper()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, DefaultLogConfig())
	must.NoError(t, m.Close(true))
	first := slices.Concat(oldMessages(t, 0, record.None, 0), oldMessages(t, 0, record.LZ4, 3), oldMessages(t, 1, record.None, 6))
	damage(first)
	batch := batchOf(t, record.DefaultOptions(), 2000, "new")
	batch.SetBaseOffset(15)
	batch.SetLeaderEpoch(7)
	for name, content := range map[string][]byte{
		offsetName(0, logSuffix): first, offsetName(0, indexSuffix): nil, offsetName(0, timeIndexSuffix): nil,
		offsetName(9, logSuffix):   slices.Concat(oldMessages(t, 1, record.Gzip, 9), oldMessages(t, 1, record.None, 12), batch),
		offsetName(9, indexSuffix): nil, offsetName(9, timeIndexSuffix): make([]byte, timeEntrySize),
		epochCheckpointName: []byte("0\n1\n7 15\n"),
	} {
		must.NoError(t, vfs.WriteFile(mem, l.location.filePath(name), content, true))
	}
	if err := vfs.WriteFile(mem, testDir+"/"+recoveryPointName, fmt.Appendf(nil, "0\n1\n%s %d 16\n", testPartition.Topic, testPartition.Partition), true); err != nil {
		t.Fatal(err)
	}
}

// TestOldSegments loads a log with messages of formats 0 and 1.
func TestOldSegments(t *testing.T) {
	mem := vfs.NewMem()
	oldLog(t, mem, func([]byte) {})
	want := strings.Fields("0=a 1=b 2=c 3=a 4=b 5=c 6=a 7=b 8=c 9=a 10=b 11=c 12=a 13=b 14=c 15=new")
	for range 2 { // the second time, they are batches
		m := openManager(t, testConfig(mem, testDir))
		l := openLog(t, m, DefaultLogConfig())
		if got := readValues(t, l, 0, l.EndOffset(), 100); !slices.Equal(got, want) {
			t.Errorf("read %v, want %v", got, want)
		}
		if found, ok, err := waiting(l).OffsetForTimestamp(1010); !ok || err != nil || found.Offset != 10 || found.TimestampMs != 1010 {
			t.Errorf("offset for a timestamp: %+v, %v", found, err)
		}
		if epoch, end := l.EndOffsetForEpoch(0); epoch != 0 || end != 15 {
			t.Errorf("epoch %d ends at %d", epoch, end)
		}
		must.NoError(t, m.Close(true))
	}
}

// TestLoweredFormat loads a log whose topic changed to an old format and back: batches of epoch 3, old
// messages, and a batch of epoch 7. Apache's broker forgot the epochs before the last change.
func TestLoweredFormat(t *testing.T) {
	batch := func(epoch cluster.LeaderEpoch, first cluster.Offset) []byte {
		b := batchOf(t, record.DefaultOptions(), 1000+int64(first), "x", "y", "z")
		b.SetBaseOffset(first)
		b.SetLeaderEpoch(epoch)
		return b
	}
	for name, segments := range map[string]map[cluster.Offset][]byte{
		"in one segment": {0: slices.Concat(batch(3, 0), oldMessages(t, 1, record.None, 3), oldMessages(t, 0, record.Gzip, 6), batch(7, 9))},
		"in segments":    {0: batch(3, 0), 3: oldMessages(t, 1, record.None, 3), 6: slices.Concat(oldMessages(t, 0, record.Gzip, 6), batch(7, 9))},
	} {
		for _, epochs := range []string{"", "0\n1\n7 9\n"} {
			mem := vfs.NewMem()
			m := openManager(t, testConfig(mem, testDir))
			l := openLog(t, m, DefaultLogConfig())
			must.NoError(t, m.Close(true))
			files := map[string][]byte{epochCheckpointName: []byte(epochs)}
			for base, content := range segments {
				files[offsetName(base, logSuffix)], files[offsetName(base, indexSuffix)], files[offsetName(base, timeIndexSuffix)] = content, nil, make([]byte, timeEntrySize)
			}
			for name, content := range files {
				must.NoError(t, vfs.WriteFile(mem, l.location.filePath(name), content, true))
			}
			if err := vfs.WriteFile(mem, testDir+"/"+recoveryPointName, fmt.Appendf(nil, "0\n1\n%s %d 12\n", testPartition.Topic, testPartition.Partition), true); err != nil {
				t.Fatal(err)
			}
			l = openLog(t, openManager(t, testConfig(mem, testDir)), DefaultLogConfig())
			if got := strings.Join(readValues(t, l, 0, l.EndOffset(), 100), " "); got != "0=x 1=y 2=z 3=a 4=b 5=c 6=a 7=b 8=c 9=x 10=y 11=z" {
				t.Errorf("%s, epochs %q: read %s", name, epochs, got)
			}
			if epoch, end := l.EndOffsetForEpoch(3); epoch != 3 || end != 9 {
				t.Errorf("%s, epochs %q: epoch %d ends at %d", name, epochs, epoch, end)
			}
			if damages := l.Damages(); len(damages) > 0 {
				t.Errorf("%s, epochs %q: %v", name, epochs, damages)
			}
		}
	}
}

// TestDamagedOldSegment checks that the messages around a damaged one can still be read.
func TestDamagedOldSegment(t *testing.T) {
	mem := vfs.NewMem()
	oldLog(t, mem, func(log []byte) { log[len(log)-90] ^= 1 })
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, DefaultLogConfig())
	if got := l.Damages(); len(got) != 1 || got[0].First != 6 || got[0].Next != 7 {
		t.Errorf("damages: %v", got)
	}
	if got := append(readValues(t, l, 0, 6, 100), readValues(t, l, 7, 16, 100)...); len(got) != 15 {
		t.Errorf("read %v", got)
	}
}

// TestFollowerOfOldSegments appends what a leader with old segments sends, which ends with a part.
func TestFollowerOfOldSegments(t *testing.T) {
	m := openManager(t, testConfig(vfs.NewMem(), testDir))
	l := openLog(t, m, DefaultLogConfig())
	data := slices.Concat(oldMessages(t, 1, record.Snappy, 0), oldMessages(t, 1, record.None, 3), oldMessages(t, 1, record.None, 6))
	info, err := l.AppendFollower(data[:len(data)-1])
	if err != nil || info.Last != 7 {
		t.Fatalf("%+v, %v", info, err)
	}
	if got := strings.Join(readValues(t, l, 0, 8, 100), " "); got != "0=a 1=b 2=c 3=a 4=b 5=c 6=a 7=b" {
		t.Error(got)
	}
	batch := batchOf(t, record.DefaultOptions(), 2000, "new")
	batch.SetBaseOffset(8)
	batch.SetLeaderEpoch(7)
	if info, err := l.AppendFollower(slices.Concat(batch, oldMessages(t, 1, record.None, 9))); err != nil || info.Last != 11 || info.LastLeaderEpoch != 7 {
		t.Fatalf("%+v, %v", info, err)
	}
	if info, err := l.AppendFollower(oldMessages(t, 1, record.None, 12)); err != nil || info.LastLeaderEpoch != 7 {
		t.Fatalf("%+v, %v", info, err)
	}
}

// The leader has joined nine old messages into one batch, and the follower had only three of them.
func TestFollowerEndsWithinJoinedMessages(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), DefaultLogConfig())
	_, err := l.AppendFollower(oldMessages(t, 1, record.None, 0))
	must.NoError(t, err)
	messages := slices.Concat(oldMessages(t, 1, record.None, 0), oldMessages(t, 1, record.None, 3), oldMessages(t, 1, record.None, 6))
	for _, epoch := range []cluster.LeaderEpoch{5, oldMessagesEpoch} {
		joined, _, err := messageset.Modernize(nil, messages, epoch, DecompressedMax)
		must.NoError(t, err)
		if _, err := l.AppendFollower(joined); (err == nil) != (epoch == oldMessagesEpoch) {
			t.Fatalf("a batch of epoch %d: %v", epoch, err)
		}
	}
	if got := strings.Join(readValues(t, l, 0, 9, 100), " "); got != "0=a 1=b 2=c 3=a 4=b 5=c 6=a 7=b 8=c" {
		t.Error(got)
	}
}
