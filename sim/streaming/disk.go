package streaming

import (
	"context"
	"errors"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

var (
	errBadSync  = errors.New("input/output error") // of an fsync
	errDiskFull = errors.New("no space left on device")
)

// diskFault is the state of a broker's faulty disk.
type diskFault struct {
	badSync   bool          // the next fsync of a log fails
	fullUntil time.Duration // nothing can be written until then
	met       bool          // an operation has failed of it
}

// outcome is what an operation comes to.
func (b *broker) outcome(op vfs.Operation, name string) error {
	f := &b.diskFault
	if err := b.dead(op, name); err != nil {
		return err
	}
	switch {
	case f.badSync && op == vfs.OpSync && strings.HasSuffix(name, ".log"):
		f.badSync, f.met = false, true
		b.w.Trace("disk", "broker %d: fsync of %s fails", b.id, name)
		return errBadSync
	case b.w.Now() < f.fullUntil && (op == vfs.OpWrite || op == vfs.OpCreate) && b.inStep:
		f.met = true
		if op == vfs.OpWrite && b.w.look(2) == 0 {
			return &vfs.ShortWrite{Bytes: b.w.look(40), Err: errDiskFull}
		}
		return errDiskFull
	}
	return nil
}

// dirFailed is called when the log has given up a directory. Without another directory the broker
// exits soon. Otherwise it continues until an operator repairs the disk and restarts it. It must no
// longer acknowledge anything for the directory's partitions.
func (b *broker) dirFailed(dir string, err error) {
	w := b.w
	if !b.diskFault.met {
		w.Fail("disk", "broker %d gave up %s without a fault: %v", b.id, dir, err)
	}
	w.Trace("disk", "broker %d gives up %s: %v", b.id, dir, err)
	last := b.failed || w.config.dirs == 1
	b.failed = true
	incarnation := b.incarnation
	maxDelay := 200 * time.Millisecond
	if !last {
		if !b.opening {
			w.After(0, func() { w.inProcess(b, time.Microsecond, func() { b.dirOffline(dir) }) })
		}
		if b.deadDir != "" {
			return // see failDir
		}
		maxDelay = 3 * time.Second
	}
	w.After(w.Between(0, maxDelay), func() {
		if b.incarnation == incarnation && b.up {
			b.kill(errors.Is(err, errBadSync) && (last || w.check.mayLosePower(b))) // data that was not synced may be lost
		}
	})
}

// damage changes a file of a broker that is down, or deletes a segment, or files that are derived from the records. It
// leaves out partition.metadata and its staged copy: with another topic id, the log belongs to another topic
// (INCONSISTENT_TOPIC_ID, as in Kafka) until an operator removes the file.
func (b *broker) damage(rng *rand.Rand) {
	var files []string
	for _, dir := range b.w.config.logDirs() {
		files = append(files, b.files(dir)...)
	}
	files = slices.DeleteFunc(files, func(name string) bool {
		hasTopicID := strings.HasPrefix(path.Base(name), "partition.metadata")
		return hasTopicID || path.Dir(path.Dir(name)) == "/" && !strings.Contains(name, "checkpoint")
	})
	endingWith := func(suffixes ...string) []string {
		suffix := suffixes[rng.IntN(len(suffixes))]
		return slices.DeleteFunc(slices.Clone(files), func(name string) bool { return !strings.HasSuffix(name, suffix) })
	}
	if rng.IntN(6) == 0 {
		for _, name := range endingWith("index", ".txnindex", ".snapshot", "leader-epoch-checkpoint") {
			if err := b.disk.Remove(name); err != nil {
				b.w.Fail("recovery", "broker %d: %v", b.id, err)
			}
			b.w.Trace("damage", "broker %d: %s is deleted", b.id, name)
		}
		return
	}
	if some := endingWith(".log", ".log", ".log", ".txnindex", ""); len(some) > 0 {
		files = some
	}
	if len(files) == 0 {
		return
	}
	name := files[rng.IntN(len(files))]
	if b.mayLose(name) && rng.IntN(2) == 0 {
		b.deleteSegment(name)
	} else {
		b.corrupt(name, rng)
	}
}

// mayLose reports whether a file is a segment whose loss a start notices.
func (b *broker) mayLose(name string) bool {
	return slices.Contains(commitlog.ListedFiles(b.disk, path.Dir(name)), name)
}

func (b *broker) deleteSegment(name string) {
	if err := errors.Join(b.disk.Remove(name), b.disk.SyncDir(path.Dir(name))); err != nil {
		b.w.Fail("recovery", "broker %d: %v", b.id, err)
	}
	b.w.Trace("damage", "broker %d: the segment %s is deleted", b.id, name)
	b.corrupted, b.stray = true, false
}

// corrupt flips a bit of a file, or overwrites a stretch with data from another place.
func (b *broker) corrupt(name string, rng *rand.Rand) {
	file, err := b.disk.Open(name)
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return
	}
	at := rng.Int64N(info.Size())
	stretch := make([]byte, 1)
	if rng.IntN(3) == 0 {
		stretch = make([]byte, min(info.Size()-at, 60))
		_, _ = file.ReadAt(stretch, rng.Int64N(info.Size()-int64(len(stretch))+1))
	} else {
		if strings.HasSuffix(name, ".log") {
			at = covered(file, info.Size(), at)
		}
		_, _ = file.ReadAt(stretch, at)
		stretch[0] ^= 1 << rng.IntN(8)
	}
	before := make([]byte, len(stretch))
	_, _ = file.ReadAt(before, at)
	_, _ = file.WriteAt(stretch, at)
	if batch, _ := batchAt(file, info.Size(), at); strings.HasSuffix(name, ".log") && batch != nil && batch.Check() == nil {
		// The batch has got another one's records with their checksum. Nothing can find that.
		_, _ = file.WriteAt(before, at)
	}
	b.w.Trace("damage", "broker %d: %d bytes at %d of %s", b.id, len(stretch), at, name)
	b.corrupted, b.stray = true, false
}

// covered moves a position out of those fields of a batch that Kafka's checksum does not cover:
// base offset and leader epoch. Nothing finds a flipped bit there as long as it makes sense.
func covered(file vfs.File, size, at int64) int64 {
	batch, start := batchAt(file, size, at)
	if within := at - start; batch != nil && (within < 8 || within >= 12 && within < 16) {
		return min(start+30, size-1)
	}
	return at
}

// batchAt returns the batch that holds a position, and where it begins, or nil if there is none.
func batchAt(file vfs.File, size, at int64) (batch record.Batch, start int64) {
	data := make([]byte, size)
	_, _ = file.ReadAt(data, 0)
	for batch, err := range record.All(data) {
		if err != nil {
			break
		}
		if at < start+int64(len(batch)) {
			return batch, start
		}
		start += int64(len(batch))
	}
	return nil, 0
}

// files lists all files below a directory.
func (b *broker) files(dir string) (names []string) {
	entries, err := b.disk.List(dir)
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if entry.IsDir() {
			names = append(names, b.files(name)...)
		} else {
			names = append(names, name)
		}
	}
	return names
}

// repair lets the broker look for damage and fetch the missing data from other replicas, and checks
// whether it is whole again. A log that a reassignment left behind while the broker was down is
// neither repaired nor read.
func (b *broker) repair() {
	if !b.corrupted || !b.registered || b.failed {
		return
	}
	b.logs.Scrub()
	b.rep.Repair(b.connectRepairer)
	if damaged := b.logs.Damaged(); len(damaged) > 0 {
		b.stray = !slices.ContainsFunc(damaged, func(log *commitlog.Log) bool {
			p := b.w.check.live[log.TopicPartition()]
			return p != nil && slices.Contains(p.replicas, b.id)
		})
		return
	}
	for _, p := range b.w.check.parts {
		log := p.logOf(b)
		if log == nil {
			continue
		}
		m := newMirror()
		m.led, m.hw = p.mirror(b.id).led, p.mirror(b.id).hw
		p.mirrors[b.id] = m
		b.w.check.refresh(p, b, log)
		m.ledEnd = len(m.entries)
		if len(m.entries) < int(log.EndOffset()) {
			return
		}
	}
	b.w.Trace("disk", "broker %d is whole again", b.id)
	b.corrupted, b.healed = false, true
}

// connectRepairer is a repair.Connect whose requests take no time, but can fail.
func (b *broker) connectRepairer(_ context.Context, source cluster.BrokerID) (peers.Asker, func(), error) {
	other := b.w.brokers[source-1]
	return func(_ context.Context, request kmsg.Request) (answer kmsg.Response, err error) {
		err = errTimeout
		if other.listening() && !other.paused && !b.w.network.split(node(b.id), node(source)) {
			other.serve(request, node(b.id), func(response kmsg.Response, failed error) { answer, err = response, failed })
			other.pump() // a task reads the disk
		}
		return answer, err
	}, func() {}, nil
}

// hasBadBatch reports whether a segment on the broker's disk has a batch with a wrong frame or checksum.
func (b *broker) hasBadBatch() bool {
	for _, dir := range b.w.config.logDirs() {
		for _, name := range b.files(dir) {
			if !strings.HasSuffix(name, ".log") || strings.HasSuffix(path.Dir(name), "-delete") {
				continue
			}
			data, _ := vfs.ReadFile(b.disk, name)
			for batch, err := range record.All(data) {
				if err != nil || batch.Check() != nil {
					return true
				}
			}
		}
	}
	return false
}
