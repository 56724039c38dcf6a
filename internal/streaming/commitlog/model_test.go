package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// modelBatch is a batch in the model.
type modelBatch struct {
	first, last cluster.Offset
	epoch       cluster.LeaderEpoch
	producer    int64
	sequence    int32
	values      []string
	removed     bool // by the cleaner
}

// model is a simple log, as a list of batches.
type model struct {
	start, end cluster.Offset
	batches    []modelBatch
	synced     cluster.Offset // survives a power failure
	committed  cluster.Offset // as of the last cleaning; no leader makes a follower truncate below it
}

func (m *model) values(from, upTo cluster.Offset) []string {
	var values []string
	for _, b := range m.batches {
		if b.removed {
			continue
		}
		for i, value := range b.values {
			if at := b.first + cluster.Offset(i); at >= from && at < upTo {
				values = append(values, fmt.Sprintf("%d=%s", at, value))
			}
		}
	}
	return values
}

func (m *model) truncate(offset cluster.Offset) {
	for len(m.batches) > 0 && m.batches[len(m.batches)-1].last >= offset {
		offset = min(offset, m.batches[len(m.batches)-1].first)
		m.batches = m.batches[:len(m.batches)-1]
	}
	m.end = min(m.end, offset)
	m.synced = min(m.synced, m.end)
}

// left lists the batches that the cleaner has not removed.
func (m *model) left() []modelBatch {
	return slices.DeleteFunc(slices.Clone(m.batches), func(b modelBatch) bool { return b.removed })
}

// window returns the batches among a producer's last five that every log must know. A log that has
// rebuilt its state from the batches does not know the removed ones.
func (m *model) window(producer int64) (found []modelBatch) {
	for _, b := range m.batches {
		if b.producer == producer {
			found = append(found, b)
		}
	}
	found = found[max(0, len(found)-producers.WindowSize):]
	for i := len(found) - 1; i >= 0; i-- {
		if found[i].removed {
			return found[i+1:]
		}
	}
	return found
}

// epochEnd returns the range in which an epoch's end offset must be.
func (m *model) epochEnd(epoch cluster.LeaderEpoch) (least, most cluster.Offset, written bool) {
	batches := m.left()
	for i, b := range batches {
		if b.epoch > epoch {
			if i == 0 || batches[i-1].epoch != epoch {
				return 0, 0, false
			}
			return batches[i-1].last + 1, b.first, true
		}
	}
	if n := len(batches); n > 0 {
		return batches[n-1].last + 1, m.end, batches[n-1].epoch == epoch
	}
	return 0, 0, false
}

// TestLogAgainstModel drives a log with random appends, flushes, truncations, clean
// restarts, kill -9 and power failures, and compares it with the model after each.
func TestLogAgainstModel(t *testing.T) {
	longtest.Slow(t)
	seeds := int64(300)
	if !longtest.Enabled() {
		seeds = 30
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			driver := &modelDriver{t: t, random: rand.New(rand.NewSource(seed)), mem: vfs.NewMem(), sequences: map[int64]int32{}}
			driver.run(150)
		})
	}
}

type modelDriver struct {
	t         *testing.T
	random    *rand.Rand
	mem       *vfs.Mem
	manager   *Manager
	log       *Log
	model     model
	epoch     cluster.LeaderEpoch
	sequences map[int64]int32
	counter   int
	step      string
}

func (d *modelDriver) config() LogConfig {
	config := DefaultLogConfig()
	config.SegmentBytes = 2500
	config.IndexIntervalBytes = 200
	config.SegmentIndexBytes = 1000
	return config
}

func (d *modelDriver) open() {
	d.t.Helper()
	config := testConfig(d.mem, testDir)
	config.FlushBytes = 4000
	config.OpenFilesMax = 3
	manager, err := Open(config)
	if err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	d.manager = manager
	if d.log, err = manager.GetOrCreate(testPartition, cluster.TopicID{1}, d.config(), true); err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
}

func (d *modelDriver) run(steps int) {
	d.step = "open"
	d.open()
	defer func() { _ = d.manager.Close(false) }()
	for i := range steps {
		switch roll := d.random.Intn(100); {
		case roll < 50:
			d.step = fmt.Sprint(i, " append")
			d.appendLeader()
		case roll < 57:
			d.step = fmt.Sprint(i, " copy")
			d.appendFollower()
		case roll < 60:
			d.step = fmt.Sprint(i, " clean")
			d.clean()
		case roll < 70:
			d.step = fmt.Sprint(i, " retry")
			d.retry()
		case roll < 75:
			d.step = fmt.Sprint(i, " flush")
			d.flush()
		case roll < 80:
			d.step = fmt.Sprint(i, " sync")
			d.sync()
		case roll < 86:
			d.truncate(i)
		case roll < 90:
			d.step = fmt.Sprint(i, " epoch")
			d.epoch++
		case roll < 92:
			d.step = fmt.Sprint(i, " clean restart")
			if err := d.manager.Close(true); err != nil {
				d.t.Fatalf("%s: %v", d.step, err)
			}
			d.model.synced = d.model.end
			d.open()
		case roll < 96:
			d.step = fmt.Sprint(i, " kill -9")
			d.restart(d.mem.Clone())
		default:
			d.step = fmt.Sprint(i, " power failure")
			d.powerFailure()
		}
		d.compare()
	}
}

// restart abandons the running manager and opens another file system in its place.
func (d *modelDriver) restart(mem *vfs.Mem) {
	_ = d.manager.Close(false)
	d.mem = mem
	d.open()
}

func (d *modelDriver) appendLeader() {
	producer := int64(d.random.Intn(4)) - 1
	var values []string
	for range 1 + d.random.Intn(3) {
		d.counter++
		values = append(values, fmt.Sprint("value-", d.counter))
	}
	options := record.DefaultOptions()
	sequence := int32(-1)
	if producer >= 0 {
		sequence = d.sequences[producer]
		options = idempotent(producer, 0, sequence)
	}
	info, err := d.log.AppendLeader(batchOf(d.t, options, 1000+int64(d.random.Intn(50)), values...), AppendOptions{LeaderEpoch: d.epoch})
	if err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	if info.First != d.model.end || info.Duplicate {
		d.t.Fatalf("%s: %+v, end %d", d.step, info, d.model.end)
	}
	if producer >= 0 {
		d.sequences[producer] += int32(len(values))
	}
	d.model.batches = append(d.model.batches, modelBatch{info.First, info.Last, d.epoch, producer, sequence, values, false})
	d.model.end = info.Last + 1
}

// appendFollower appends batches of a leader whose log was cleaned.
func (d *modelDriver) appendFollower() {
	var data []byte
	for range 1 + d.random.Intn(3) {
		d.counter++
		value := fmt.Sprint("value-", d.counter)
		batch := batchOf(d.t, record.DefaultOptions(), 1000, value)
		batch.SetBaseOffset(d.model.end + cluster.Offset(d.random.Intn(5)))
		batch.SetLeaderEpoch(d.epoch)
		data = append(data, batch...)
		d.model.batches = append(d.model.batches, modelBatch{batch.BaseOffset(), batch.LastOffset(), d.epoch, -1, -1, []string{value}, false})
		d.model.end = batch.NextOffset()
	}
	if _, err := d.log.AppendFollower(data); err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
}

// clean removes some batches from some segments, but no producer's last one.
func (d *modelDriver) clean() {
	d.log.SetHighWatermark(d.model.end)
	d.model.committed = d.model.end
	d.flush()
	segments, err := cleanableSegments(d.log)
	if err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	if len(segments) == 0 {
		return
	}
	first := d.random.Intn(len(segments))
	segments = segments[first : first+1+d.random.Intn(min(len(segments)-first, 3))]
	last := map[int64]cluster.Offset{}
	for _, b := range d.model.batches {
		last[b.producer] = b.first
	}
	err = replaceSegments(d.log, segments, func(batch record.Batch) bool {
		if batch.Count() == 0 {
			return false // it held the end of a segment
		}
		if batch.ProducerID() >= 0 && last[batch.ProducerID()] == batch.BaseOffset() || d.random.Intn(2) == 0 {
			return true
		}
		at := slices.IndexFunc(d.model.batches, func(b modelBatch) bool { return b.first == batch.BaseOffset() })
		d.model.batches[at].removed = true
		return false
	})
	if err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
}

func (d *modelDriver) retry() {
	for producer := range int64(3) {
		for _, b := range d.model.window(producer) {
			info, err := d.log.AppendLeader(batchOf(d.t, idempotent(producer, 0, b.sequence), 1, b.values...), AppendOptions{LeaderEpoch: d.epoch})
			if err != nil || !info.Duplicate || info.First != b.first || info.Last != b.last {
				d.t.Fatalf("%s: of %+v: %+v %v", d.step, b, info, err)
			}
		}
	}
}

func (d *modelDriver) flush() {
	if err := d.log.Flush(); err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	d.model.synced = d.model.end
}

func (d *modelDriver) sync() {
	if err := d.log.SyncTo(d.model.end); err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	if d.log.SyncedOffset() < d.model.end {
		d.t.Fatalf("%s: synced to %d of %d", d.step, d.log.SyncedOffset(), d.model.end)
	}
	d.model.synced = d.model.end
}

func (d *modelDriver) truncate(i int) {
	offset := d.model.end - cluster.Offset(d.random.Intn(30))
	offset = max(offset, d.model.committed)
	d.step = fmt.Sprint(i, " truncate to ", offset)
	if err := d.log.TruncateTo(offset); err != nil {
		d.t.Fatalf("%s: %v", d.step, err)
	}
	d.model.truncate(offset)
	least := cluster.Offset(0)
	if left := d.model.left(); len(left) > 0 {
		least = left[len(left)-1].last + 1
	}
	if end := d.log.EndOffset(); end < least || end > d.model.end {
		d.t.Fatalf("%s: the log ends at %d, not between %d and %d", d.step, end, least, d.model.end)
	}
	d.model.truncate(d.log.EndOffset()) // the batches above it were removed
	d.epoch++
	d.resumeSequences()
}

// resumeSequences makes the producers continue after their last batch in the log. A producer
// without one starts again.
func (d *modelDriver) resumeSequences() {
	clear(d.sequences)
	for _, state := range d.log.Producers().List() {
		d.sequences[state.ProducerID] = state.LastSequence + 1
	}
}

func (d *modelDriver) powerFailure() {
	if d.log.EndOffset() != d.model.end {
		d.t.Fatalf("%s: end %d, want %d", d.step, d.log.EndOffset(), d.model.end)
	}
	d.restart(d.mem.Crash(d.random))
	d.truncateAtHole()
	end := d.log.EndOffset()
	if end < d.model.synced {
		d.t.Fatalf("%s: log ends at %d; %d was synced", d.step, end, d.model.synced)
	}
	d.adoptUnsynced(end)
	if d.random.Intn(2) == 0 {
		d.flush()
	}
	d.epoch++
	d.resumeSequences()
}

// truncateAtHole does what a follower does if its leader lacks the same records. A power failure leaves a hole if a
// segment loses whole batches and the next one survives. Only unsynced records may be in it, and the log must admit the loss.
func (d *modelDriver) truncateAtHole() {
	holes := d.log.Damages()
	for _, hole := range holes {
		if hole.From != hole.To || hole.First < d.model.synced || !d.log.LostTail() {
			d.t.Fatalf("%s: damage %+v; %d was synced; lost tail: %v", d.step, hole, d.model.synced, d.log.LostTail())
		}
	}
	if len(holes) > 0 {
		must.NoError(d.t, d.log.TruncateTo(holes[0].First))
	}
}

// adoptUnsynced copies the batches above the synced offset from the log to the model. After a power
// failure they may be any that were ever written there, including truncated ones, because the
// truncation was not synced either. Epochs and producers must match them.
func (d *modelDriver) adoptUnsynced(end cluster.Offset) {
	d.model.truncate(d.model.synced)
	for at := d.model.end; at < end; {
		slice, err := d.log.Read(at, 1<<20, end, true)
		if err != nil {
			d.t.Fatalf("%s: %v", d.step, err)
		}
		data, err := slice.ReadAll()
		if err != nil {
			d.t.Fatalf("%s: %v", d.step, err)
		}
		for batch := range record.All(data) {
			if batch.Count() == 0 {
				continue
			}
			found := modelBatch{batch.BaseOffset(), batch.LastOffset(), batch.LeaderEpoch(), batch.ProducerID(), batch.BaseSequence(), nil, false}
			for r, err := range batch.Records(1 << 20) {
				if err != nil {
					d.t.Fatalf("%s: %v", d.step, err)
				}
				found.values = append(found.values, string(r.Value))
			}
			if batch.BaseOffset() < d.model.end {
				d.t.Fatalf("%s: a batch goes back to %d", d.step, batch.BaseOffset())
			}
			d.model.batches = append(d.model.batches, found)
		}
		at = slice.NextOffset()
		_ = slice.Close()
	}
	d.model.end = end
}

func (d *modelDriver) compare() {
	t, m, l := d.t, &d.model, d.log
	t.Helper()
	if l.StartOffset() != m.start || l.EndOffset() != m.end {
		t.Fatalf("%s: log has %d to %d, model %d to %d", d.step, l.StartOffset(), l.EndOffset(), m.start, m.end)
	}
	from := cluster.Offset(0)
	if m.end > 0 {
		from = cluster.Offset(d.random.Int63n(int64(m.end)))
	}
	upTo := m.end
	if d.random.Intn(2) == 0 && len(m.batches) > 0 { // at a batch's end, as in reality
		upTo = m.batches[d.random.Intn(len(m.batches))].first
	}
	if got, want := readValues(t, l, from, upTo, 1+d.random.Intn(1000)), m.values(from, upTo); !slices.Equal(got, want) {
		t.Fatalf("%s: from %d to %d\n got %v\nwant %v", d.step, from, upTo, got, want)
	}
	for epoch := range d.epoch + 1 {
		least, most, written := m.epochEnd(epoch)
		if !written {
			continue
		}
		if found, end := l.EndOffsetForEpoch(epoch); found != epoch || end < least || end > most {
			t.Fatalf("%s: epoch %d ends at %d (%d), want %d to %d; cache %v", d.step, epoch, end, found, least, most, l.epochs.entries)
		}
	}
	for _, state := range l.Producers().List() {
		// The producer's last batch. If that one was removed and then truncated, the log may still
		// have its sequence number.
		last := -1
		for i, b := range m.batches {
			if b.producer == state.ProducerID && (!b.removed || b.sequence+int32(len(b.values))-1 == state.LastSequence) {
				last = i
			}
		}
		if last < 0 {
			t.Fatalf("%s: producer %d is known and has no batches", d.step, state.ProducerID)
		}
		if b := m.batches[last]; state.LastSequence != b.sequence+int32(len(b.values))-1 {
			t.Fatalf("%s: producer %d has sequence %d, want that of %+v", d.step, state.ProducerID, state.LastSequence, b)
		}
	}
}

// TestEveryWriteFails makes each write, sync and rename fail in turn. Acknowledged records stay,
// the error is reported, and nothing is acknowledged after it.
func TestEveryWriteFails(t *testing.T) {
	boom := errors.New("no such luck")
	for failing := 0; ; failing++ {
		mem := vfs.NewMem()
		armed, count := false, 0
		fsys := vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
			if !armed || op != vfs.OpWrite && op != vfs.OpSync && op != vfs.OpRename && op != vfs.OpSyncDir && op != vfs.OpTruncate {
				return nil
			}
			count++
			if count == failing+1 {
				if op == vfs.OpWrite {
					return &vfs.ShortWrite{Bytes: 7, Err: boom}
				}
				return boom
			}
			return nil
		})
		var told []string
		config := testConfig(fsys, testDir)
		config.OnDirFailure = func(dir string, err error) { told = append(told, dir) }
		m := openManager(t, config)
		logConfig := DefaultLogConfig()
		logConfig.SegmentBytes = 300
		logConfig.IndexIntervalBytes = 50
		l := openLog(t, m, logConfig)
		// The background writes partition.metadata; keep it out of the count.
		m.stopBackground()
		armed = true
		var acknowledged []string
		var failure error
		for i := range 12 {
			value := fmt.Sprint("v", i)
			info, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), 1, value), AppendOptions{})
			if err == nil && i%4 == 3 {
				err = l.SyncTo(info.Last + 1)
			}
			if err == nil && i%5 == 4 {
				err = l.Flush()
			}
			if failure != nil && err == nil {
				t.Fatalf("fault %d: append %d was acknowledged after %v", failing, i, failure)
			}
			if err != nil && failure == nil {
				failure = err
			}
			if err == nil {
				acknowledged = append(acknowledged, fmt.Sprintf("%d=%s", info.First, value))
			}
		}
		armed = false
		_ = m.Close(true)
		if failure == nil {
			if count > failing {
				t.Fatalf("fault %d of %d went unnoticed", failing, count)
			}
			return
		}
		if len(told) != 1 {
			t.Fatalf("fault %d: told %v", failing, told)
		}
		if _, err := mem.Stat(filepath.Join(testDir, cleanShutdownName)); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("fault %d: a failed directory has the mark of a clean shutdown", failing)
		}
		m = openManager(t, testConfig(mem.Clone(), testDir))
		got := readValues(t, m.Get(testPartition), 0, m.Get(testPartition).EndOffset(), 1<<20)
		if len(got) < len(acknowledged) || !slices.Equal(got[:len(acknowledged)], acknowledged) {
			t.Fatalf("fault %d: acknowledged %v, found %v", failing, acknowledged, got)
		}
	}
}

// stopBackground ends the manager's goroutines early.
func (m *Manager) stopBackground() {
	close(m.stop)
	m.stopped.Wait()
	m.stop = make(chan struct{})
}

// TestDamage damages a log's files in many ways. The log still opens. Each read returns whole
// batches or ErrCorrupt.
func TestDamage(t *testing.T) {
	random := rand.New(rand.NewSource(11))
	for round := range 120 {
		mem := vfs.NewMem()
		m := openManager(t, testConfig(mem, testDir))
		config := DefaultLogConfig()
		config.SegmentBytes = 1500
		config.IndexIntervalBytes = 100
		l := openLog(t, m, config)
		for i := range 60 {
			mustAppend(t, l, batchOf(t, idempotent(5, 0, int32(i)), int64(i), fmt.Sprint("v", i)))
		}
		if round%2 == 0 {
			must.NoError(t, l.Flush())
		}
		must.NoError(t, m.Close(round%3 == 0))
		damaged := damage(t, mem, random)
		m, err := Open(testConfig(mem, testDir))
		if err != nil {
			t.Fatalf("round %d, %s: %v", round, damaged, err)
		}
		l = m.Get(testPartition)
		for at := l.StartOffset(); at < l.EndOffset(); {
			slice, err := l.Read(at, 200, l.EndOffset(), true)
			if err != nil {
				if errors.Is(err, ErrCorrupt) {
					break // below the recovery point: found when it is read
				}
				t.Fatalf("round %d, %s: %v", round, damaged, err)
			}
			if slice.Size() == 0 {
				t.Fatalf("round %d, %s: nothing at %d of %d", round, damaged, at, l.EndOffset())
			}
			at = slice.NextOffset()
			_ = slice.Close()
		}
		if err := m.Close(true); err != nil {
			t.Fatalf("round %d, %s: %v", round, damaged, err)
		}
	}
}

func damage(t *testing.T, mem *vfs.Mem, random *rand.Rand) string {
	dir := filepath.Join(testDir, testPartition.String())
	entries, err := mem.List(dir)
	must.NoError(t, err)
	entry := entries[random.Intn(len(entries))]
	path := filepath.Join(dir, entry.Name())
	info, err := entry.Info()
	must.NoError(t, err)
	file, err := mem.OpenFile(path)
	must.NoError(t, err)
	defer file.Close()
	isLog := filepath.Ext(path) == logSuffix
	switch kind := random.Intn(4); {
	case kind == 0 && !isLog:
		_ = mem.Remove(path)
		return "removed " + path
	case kind == 1:
		_ = file.Truncate(info.Size() / 2)
		return "halved " + path
	case kind == 2:
		_, _ = file.WriteAt(make([]byte, 50), info.Size())
		return "zeros behind " + path
	default:
		if info.Size() == 0 {
			return "nothing"
		}
		var b [1]byte
		at := random.Int63n(info.Size())
		if _, err := file.ReadAt(b[:], at); err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		b[0] ^= 1 << random.Intn(8)
		_, _ = file.WriteAt(b[:], at)
		return fmt.Sprintf("bit flipped at %d of %s", at, path)
	}
}
