package folders

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"maps"
	"path"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

// sampleStep thins out the pairs for the default tests. It is a prime, so that the sample has all mishaps.
const sampleStep = 101

// TestEveryFolder starts with each case, and checks the three rules of a start:
//
//  1. Checkpoints, marks and hints only spare work: the same records are served without them.
//  2. A start removes only a torn end, and deleted records. It keeps aside whatever else it takes out.
//  3. An intact batch is served. That is at least what Apache's broker serves.
//
// After the start, retention deletes no batch before its time.
//
// Without UNDERSTUDY_TEST=all, it plays the single mishaps and a fixed sample of the pairs.
func TestEveryFolder(t *testing.T) {
	debug.SetGCPercent(800) // the heap is tiny, and each start makes garbage
	for _, stopped := range All(t) {
		t.Run(fmt.Sprintf("%s clean=%v", stopped.Kind, stopped.Clean), func(t *testing.T) {
			t.Parallel()
			e := &enumeration{t: t, broken: map[string]int{}, served: map[uint64]string{}}
			for i, c := range stopped.Cases() {
				if longtest.Enabled() || len(c.Mishaps) < 2 || i%sampleStep == 0 {
					e.play(c)
				}
			}
			t.Logf("%d folders, %d crashes of their starts, %d refused; kept aside: %d only in a second copy",
				e.folders, e.crashes, e.refused, e.onlyInTheCopy)
			for _, rule := range slices.Sorted(maps.Keys(e.broken)) {
				t.Errorf("%d folders: %s", e.broken[rule], rule)
			}
		})
	}
}

// enumeration plays the cases of one log.
type enumeration struct {
	t                         *testing.T
	folders, crashes, refused int
	onlyInTheCopy             int               // folders with an intact batch that is kept aside, and not served
	broken                    map[string]int    // how many folders break each rule
	served                    map[uint64]string // what a start serves, by the hash of the files
}

func (e *enumeration) fail(c Case, rule, format string, args ...any) {
	const examples = 4
	e.broken[rule]++
	if e.broken[rule] <= examples {
		e.t.Logf("%v: %s: %s", c, rule, fmt.Sprintf(format, args...))
	}
}

func (e *enumeration) play(c Case) {
	e.folders++
	disk := c.Disk(e.t)
	before := Segments(disk, c.Folder())
	crashes := map[uint64]*vfs.Mem{}
	starting := true
	// Only an fsync changes what a power loss leaves, and only the other operations change what a kill leaves.
	last := vfs.OpRead
	noteCrashes := func() {
		switch last {
		case vfs.OpRead:
		case vfs.OpSync, vfs.OpSyncDir:
			addCrash(crashes, c, disk.Crash(nil), func(lost *vfs.Mem) *vfs.Mem { return lost })
		default:
			addCrash(crashes, c, disk, (*vfs.Mem).Clone)
		}
	}
	m, err := c.Open(vfs.WithFaults(disk, func(op vfs.Operation, file string) error {
		if starting && op != vfs.OpRead && op != vfs.OpOpen && isOfTheLog(c, file) {
			noteCrashes()
			last = op
		}
		return nil
	}))
	starting = false
	if err == nil {
		defer func() { _ = m.Close(false) }()
	}
	if err != nil || m.Get(Partition) == nil {
		e.checkRefusal(c, before, disk, err)
		return
	}
	if lacksATarget(c, e.t) {
		e.fail(c, "a start gives up what a link leads to", "%v", Files(disk, c.Folder()))
		return
	}
	noteCrashes()
	l := m.Get(Partition)
	got, err := consume(l)
	if err != nil {
		e.fail(c, "a read fails", "%v", err)
		return
	}
	if gone := deleted(c, before, disk, l); gone != nil {
		e.fail(c, "an intact batch is deleted", "offsets %v", gone)
		return
	}
	e.checkServed(c, before, l, got)
	e.checkLossIsKnown(c, l, got)
	makeRoom(disk)
	for _, d := range m.Directories().All() {
		d.MeasureSpace()
	}
	e.checkTransactions(c, l, got)
	e.checkCrashes(c, before, crashes, got)
	e.checkDeleted(c, disk, l, got)
	e.checkRetention(c, disk.Clone(), got)
	e.checkAppend(c, disk, l, got)
}

// makeRoom undoes Full and NearlyFull.
func makeRoom(disk *vfs.Mem) {
	disk.Fill(Dir, -1)
	disk.Fill(NewDir, -1)
}

// checkRefusal allows a start to refuse a log only for a link that leads nowhere, or if neither the disk nor its reserve has room
// for what goes aside, or for a transaction index. It must not have deleted anything.
// err is nil if only one of two log directories is offline.
func (e *enumeration) checkRefusal(c Case, before []byte, disk *vfs.Mem, err error) {
	e.refused++
	needsRoom := c.Has(Full) && (err == nil || strings.Contains(err.Error(), "aside") || strings.Contains(err.Error(), ".txnindex"))
	if !needsRoom && !lacksATarget(c, e.t) {
		e.fail(c, "the start fails", "%v", err)
	} else if !bytes.Equal(Segments(disk, c.Folder()), before) {
		e.fail(c, "a start that fails has changed segments", "%v", err)
	}
}

// lacksATarget reports whether a link that leads nowhere has the place of records, or of the offsets that delete some.
func lacksATarget(c Case, t *testing.T) bool {
	if !c.Has(Dangling) {
		return false
	}
	disk := c.Disk(t)
	inFolder, _ := disk.List(c.Folder()) // it can be such a link
	inDir, err := disk.List(path.Dir(c.Folder()))
	must.NoError(t, err)
	return slices.ContainsFunc(slices.Concat(inFolder, inDir), func(entry fs.DirEntry) bool {
		needed := strings.HasSuffix(entry.Name(), ".log") || slices.Contains([]string{Partition.String(), Starts, HighWatermarks}, entry.Name())
		return needed && vfs.CheckLink(entry) != nil
	})
}

// checkDeleted requires that deleted records are neither served nor kept aside, as long as the checkpoints say so.
func (e *enumeration) checkDeleted(c Case, disk *vfs.Mem, l *commitlog.Log, got []record.Batch) {
	informed := !c.Has(Moved, CheckpointsGone, CheckpointsOld) && !c.Harms(Starts, HighWatermarks)
	if c.Start() == 0 || !informed {
		return
	}
	var aside []byte
	for _, folder := range l.Truncations() {
		aside = append(aside, Segments(disk, folder.Path)...)
	}
	for _, batch := range c.Written {
		if batch.NextOffset() <= c.Start() && (has(got, batch) || bytes.Contains(aside, batch)) {
			e.fail(c, "a deleted batch is back", "offset %d; served %v, aside %v", batch.BaseOffset(), Offsets(got), l.Truncations())
			return
		}
	}
}

// checkRetention starts again, and lowers the retention step by step, each time to the age of a served batch.
func (e *enumeration) checkRetention(c Case, disk *vfs.Mem, got []record.Batch) {
	m, err := c.Open(disk)
	must.NoError(e.t, err)
	defer func() { _ = m.Close(false) }()
	l, config := m.Get(Partition), c.Config()
	l.SetHighWatermark(l.EndOffset())
	if c.Kind == Tiered && c.Harms(".log") { // readers get the store's copy of everything before a hole
		return
	}
	retain := func(fromMs int64) {
		config.Delete = true
		config.RetentionMs = nowMs - fromMs
		config.LocalRetentionMs = config.RetentionMs
		config.LocalRetentionBytes = -1
		l.SetConfig(config)
		m.RunRetention()
		must.NoError(e.t, l.DropCopied(l.EndOffset(), l.EpochForOffset(l.EndOffset()-1)))
	}
	byAge := slices.SortedFunc(slices.Values(got), func(a, b record.Batch) int { return cmp.Compare(a.MaxTimestamp(), b.MaxTimestamp()) })
	for i, oldest := range byAge {
		retain(oldest.MaxTimestamp())
		if slices.ContainsFunc(byAge[i:], func(b record.Batch) bool { return b.NextOffset() <= l.LocalStartOffset() }) {
			e.fail(c, "retention deletes a young batch", "it keeps offset %d, and deletes those below %d", oldest.BaseOffset(), l.LocalStartOffset())
			return
		}
	}
	retain(nowMs)
	if len(got) > 0 && !c.Harms(".log") && l.LocalStartOffset() < c.Bases[len(c.Bases)-1] {
		e.fail(c, "retention keeps old batches", "from offset %d on", l.LocalStartOffset())
	}
}

// isOfTheLog reports whether a path is in the partition's directory, and not the directory's identity or reserve.
func isOfTheLog(c Case, file string) bool {
	return strings.HasPrefix(file, path.Dir(c.Folder())) && !strings.Contains(file, "meta.properties") && !strings.Contains(file, ".reserve")
}

var hashSeed = maphash.MakeSeed()

// addCrash adds a copy of a disk, unless an earlier one has the same files.
func addCrash(crashes map[uint64]*vfs.Mem, c Case, disk *vfs.Mem, keep func(*vfs.Mem) *vfs.Mem) {
	var hash maphash.Hash
	hash.SetSeed(hashSeed)
	hashFolder(&hash, disk, path.Dir(c.Folder()))
	if crashes[hash.Sum64()] == nil {
		crashes[hash.Sum64()] = keep(disk)
	}
}

// hashFolder leaves out the unfinished files that no start reads.
func hashFolder(hash *maphash.Hash, disk *vfs.Mem, folder string) {
	entries, _ := disk.List(folder)
	for _, entry := range entries {
		name := entry.Name()
		switch {
		case entry.IsDir():
			hashFolder(hash, disk, folder+"/"+name)
		case !strings.HasSuffix(name, "checkpoint.tmp") && !strings.HasPrefix(name, "meta.properties") && name != ".reserve":
			data, _ := vfs.ReadFile(disk, folder+"/"+name)
			hash.WriteString(name)
			maphash.WriteComparable(hash, entry.Type())
			maphash.WriteComparable(hash, len(data))
			hash.Write(data)
		}
	}
}

// consume returns the batches that a consumer gets if it skips the offsets that the log refuses as damaged.
func consume(l *commitlog.Log) (got []record.Batch, err error) {
	for at := l.LocalStartOffset(); at < l.EndOffset(); {
		slice, err := l.Read(at, 1<<20, l.EndOffset(), true)
		if refused, ok := errors.AsType[*commitlog.DamageError](err); ok {
			at = max(at+1, refused.Damage.Next)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("at offset %d: %w", at, err)
		}
		data, err := slice.ReadAll()
		next := slice.NextOffset()
		if err = errors.Join(err, slice.Close()); err != nil || next <= at {
			return nil, errors.Join(fmt.Errorf("offset %d leads to %d", at, next), err)
		}
		for batch, err := range record.All(data) {
			if err != nil {
				return nil, err
			}
			if batch.Count() > 0 {
				got = append(got, batch)
			}
		}
		at = next
	}
	return got, nil
}

func has(batches []record.Batch, batch record.Batch) bool {
	return slices.ContainsFunc(batches, func(other record.Batch) bool { return bytes.Equal(other, batch) })
}

// deleted returns the offsets of the batches whose checksum was right, and that are neither in the log nor in a folder that it names.
func deleted(c Case, before []byte, disk vfs.FS, l *commitlog.Log) (offsets []cluster.Offset) {
	const checksumAt = 17
	after := Segments(disk, c.Folder())
	for _, aside := range l.Truncations() {
		after = append(after, Segments(disk, aside.Path)...)
	}
	for _, batch := range c.Written {
		if batch.NextOffset() <= c.Start() {
			continue
		}
		if covered := batch[checksumAt:]; bytes.Contains(before, covered) && !bytes.Contains(after, covered) {
			offsets = append(offsets, batch.BaseOffset())
		}
	}
	return offsets
}

func (e *enumeration) checkServed(c Case, before []byte, l *commitlog.Log, got []record.Batch) {
	for i, batch := range got {
		// After a gap, only the recovery point shows that the last offset of a compacted log is wrong.
		undetectable := c.Kind == Compacted && c.Has(FlippedOffset) && i == len(got)-1
		if !has(c.Written, batch) && !undetectable || i > 0 && batch.BaseOffset() <= got[i-1].LastOffset() {
			e.fail(c, "a wrong batch is served", "offset %d of %v", batch.BaseOffset(), Offsets(got))
			return
		}
	}
	if start := l.StartOffset(); start != 0 && start != c.Start() && !c.Harms(".log") {
		e.fail(c, "the log start has moved", "to %d", l.StartOffset())
	}
	for _, batch := range c.Kept {
		switch {
		case !bytes.Contains(before, batch), has(got, batch), batch.NextOffset() <= min(c.Start(), l.StartOffset()):
		case isOnlyInTheCopy(c, e.t, batch) && slices.ContainsFunc(l.Damages(), func(d commitlog.Damage) bool { return within(batch, d.First, d.Next) }):
			e.onlyInTheCopy++
			return
		default:
			e.fail(c, "an intact batch is not served", "offset %d; served %v, damages %v", batch.BaseOffset(), Offsets(got), l.Damages())
			return
		}
	}
}

// isOnlyInTheCopy reports whether a batch is destroyed in its own segment, and intact in one that overlaps. If each of the two has
// offsets that the other lacks, one goes aside, and the log knows what it lacks.
func isOnlyInTheCopy(c Case, t *testing.T, batch record.Batch) bool {
	c.Mishaps = slices.DeleteFunc(slices.Clone(c.Mishaps), func(m Mishap) bool { return m.Harm == Overlapping })
	return !bytes.Contains(Segments(c.Disk(t), c.Folder()), batch)
}

func within(batch record.Batch, first, next cluster.Offset) bool {
	return first <= batch.BaseOffset() && batch.BaseOffset() < next
}

// checkLossIsKnown requires that a log knows if it lacks committed records, as long as it has the files that say so.
func (e *enumeration) checkLossIsKnown(c Case, l *commitlog.Log, got []record.Batch) {
	lacks := slices.ContainsFunc(c.Kept, func(b record.Batch) bool {
		return c.Start() < b.NextOffset() && b.BaseOffset() < c.Flushed && !has(got, b)
	})
	informed := !c.Has(Moved, CheckpointsGone, CheckpointsOld) && !c.Harms("segment-list.deleted", HighWatermarks, RecoveryPoints)
	// The list lacks the last segment. If a second copy has its end, its lost beginning looks like a cleaner's gap.
	if c.Kind == Compacted && c.Has(Overlapping) && c.Harms(SegmentName(c.Bases[len(c.Bases)-1])) {
		informed = false
	}
	switch {
	case lacks && informed && !l.LostTail():
		e.fail(c, "a loss goes unnoticed", "served %v", Offsets(got))
	case !c.Harms(".log", HighWatermarks) && !c.Has(PurgedBeyond) && !hasDoubtfulGaps(c) && l.LostTail():
		e.fail(c, "a whole log counts as damaged", "%v", l.Damages())
	}
}

// hasDoubtfulGaps reports whether nothing tells a cleaner's gaps from those of a power loss: no list says that the closed segments
// were fsynced, and a recovery point says that they were not. The log then serves all, and asks the other replicas.
func hasDoubtfulGaps(c Case) bool {
	return c.Kind == Compacted && !c.Clean && c.Has(CheckpointsOld) && c.Harms("segment-list.deleted")
}

// checkTransactions requires that a log with all its batches knows its aborted transactions.
func (e *enumeration) checkTransactions(c Case, l *commitlog.Log, got []record.Batch) {
	if c.Kind != Transactional || len(got) < len(c.Kept) || len(l.Damages()) > 0 {
		return
	}
	l.SetHighWatermark(l.EndOffset())
	transactions, err := l.AbortedTransactions(0, l.EndOffset())
	var aborted []cluster.Offset
	for _, batch := range got {
		holds := func(t commitlog.AbortedTransaction) bool { return within(batch, t.FirstOffset, t.LastOffset) }
		if slices.ContainsFunc(transactions, holds) {
			aborted = append(aborted, batch.BaseOffset())
		}
	}
	if err != nil || !slices.Equal(aborted, c.Aborted) || l.LastStableOffset() != l.EndOffset() {
		e.fail(c, "transactions are wrong", "aborted %v, not %v; last stable offset %d; %v", aborted, c.Aborted, l.LastStableOffset(), err)
	}
}

// checkCrashes starts again after a kill or a power loss at each step of the first start.
func (e *enumeration) checkCrashes(c Case, before []byte, crashes map[uint64]*vfs.Mem, got []record.Batch) {
	const rule = "a crash of the start leads to another log"
	want := fmt.Sprint(rightOffsets(c, got))
	for hash, disk := range crashes {
		e.crashes++
		if _, known := e.served[hash]; !known {
			e.served[hash] = startAgain(c, before, disk)
		}
		if e.served[hash] != want {
			e.fail(c, rule, "%s instead of %s", e.served[hash], want)
			return
		}
	}
}

// startAgain returns the offsets that are served, or an error, as text.
func startAgain(c Case, before []byte, disk *vfs.Mem) string {
	m, err := c.Open(disk)
	if err != nil || m.Get(Partition) == nil {
		return fmt.Sprint("no log: ", err)
	}
	defer func() { _ = m.Close(false) }()
	got, err := consume(m.Get(Partition))
	if err != nil {
		return err.Error()
	}
	if gone := deleted(c, before, disk, m.Get(Partition)); gone != nil {
		return fmt.Sprint("a log that has deleted ", gone)
	}
	return fmt.Sprint(rightOffsets(c, got))
}

// rightOffsets returns the base offsets of batches, except for one that is flipped: see checkServed.
func rightOffsets(c Case, got []record.Batch) []cluster.Offset {
	return Offsets(slices.DeleteFunc(slices.Clone(got), func(batch record.Batch) bool {
		return c.Kind == Compacted && c.Has(FlippedOffset) && batch.LeaderEpoch() != newEpoch && !has(c.Written, batch)
	}))
}

// newEpoch is the leader epoch after the start.
const newEpoch = 100

// checkAppend requires that the log continues, and has the new batch with the old ones after a kill.
func (e *enumeration) checkAppend(c Case, disk *vfs.Mem, l *commitlog.Log, got []record.Batch) {
	const rule = "the log does not continue"
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(beginningMs+500, []byte("new"), []byte("new"))
	batch, err := builder.Build()
	must.NoError(e.t, err)
	info, err := l.AppendLeader(batch, commitlog.AppendOptions{LeaderEpoch: newEpoch, NowMs: beginningMs})
	if err != nil {
		e.fail(c, rule, "%v", err)
		return
	}
	want := fmt.Sprint(append(rightOffsets(c, got), info.First))
	if after := startAgain(c, nil, disk.Clone()); after != want {
		e.fail(c, rule, "%s instead of %s", after, want)
	}
}
