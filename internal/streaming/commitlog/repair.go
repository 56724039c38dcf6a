package commitlog

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// ErrOtherBatches refuses a copy whose length, offsets or leader epochs differ from those of the
// damaged batches. After different cleanings, replicas of a compacted log can differ like that.
var ErrOtherBatches = errors.New("the copy has other batches")

// ErrMayDiverge refuses a repair of batches that another leader may have replaced. The copy would put
// its leader epochs among records of another history, and hide from the leader that the logs diverge.
var ErrMayDiverge = errors.New("the batches are not known to be committed")

// Copy reads another replica's batches from an offset on. committed is the offset below which that
// replica knows the records to be committed. Copy returns no batches if compaction has removed all
// of them. Those from end on are not used.
type Copy func(from, end cluster.Offset) (batches []byte, committed cluster.Offset, err error)

// Repairer replaces the damaged batches of a log, which Log.Damages lists, with another replica's.
type Repairer struct {
	log *Log
	// Modest leaves more room on the disk. It is for records that an operator may have deleted to make room.
	Modest bool
}

// Repairer returns the log's repairer.
func (l *Log) Repairer() Repairer { return Repairer{log: l} }

// Repair replaces damaged batches with those of another replica. They must match the original ones
// in offsets, leader epochs and number of bytes; otherwise Repair returns ErrOtherBatches. data may
// have more batches after them. It may lack batches that are wholly below the log start offset.
func (r Repairer) Repair(damage Damage, data []byte) error {
	l := r.log
	if err := l.Failed(); err != nil {
		return err
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	at := slices.IndexFunc(l.published.segments, func(s *segment) bool { return s.log.path() == damage.Path })
	if at < 0 {
		return nil // deleted since then
	}
	s := l.published.segments[at]
	if !slices.ContainsFunc(s.integrity.damages(), func(d Damage) bool { return d.From == damage.From && d.To == damage.To }) {
		return nil // truncated, or repaired already
	}
	data, err := l.checker.matchingBatches(damage, data)
	if err != nil {
		return fmt.Errorf("commitlog: %s is not repaired at byte %d: %w: %w", damage.Path, damage.From, ErrOtherBatches, err)
	}
	file, err := l.location.files.acquire(&s.log)
	if err != nil {
		return l.location.fail(err)
	}
	defer l.location.files.release(&s.log)
	s.edits.Add(1)
	position := damage.To - int64(len(data))
	if _, err := file.WriteAt(data, position); err != nil {
		return l.location.fail(fmt.Errorf("repair %s: %w", damage.Path, err))
	}
	if err := file.Sync(); err != nil {
		return l.location.fail(fmt.Errorf("repair %s: %w", damage.Path, err))
	}
	s.integrity.repaired(damage, position, record.Batch(data).BaseOffset())
	l.published.hints.clear()
	l.checker.learnEpochs(data) // the epoch cache was made from the other batches, and lacks these
	if err := l.checker.indexRepaired(s, data); err != nil {
		return l.location.fail(err)
	}
	if err := l.writer.reloadProducers(l.published.end); err != nil {
		return l.location.fail(err)
	}
	l.location.dir().Logger.Warn("repaired damaged batches from another replica", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
		"path", damage.Path, "position", damage.From, "bytes", damage.To-damage.From, "offset", damage.First, "next", damage.Next)
	l.location.metrics.repaired.Add(damagedRecords, 1)
	return nil
}

// indexRepaired rebuilds a segment's indexes if a repaired batch is its youngest. They were made from the other batches, so
// retention would delete that one too early. The caller holds the writer's lock.
func (c *checker) indexRepaired(s *segment, repaired []byte) error {
	largest, err := s.largestTimestamp()
	if err != nil {
		return err
	}
	for batch := range record.All(repaired) {
		if batch.MaxTimestamp() > largest {
			return c.rescan(s)
		}
	}
	return nil
}

// matchingBatches returns the batches of another replica's copy that replace a damage: all of them or, if
// the damage begins below the log start offset, those from there on.
func (c *checker) matchingBatches(damage Damage, data []byte) ([]byte, error) {
	size, next := int64(0), damage.First
	latest, anyEpoch := c.latestEpochBefore(damage.Next), c.lowerEpochs.exists.Load()
	for batch, err := range record.All(data) {
		if err == nil {
			err = batch.Check()
		}
		if err != nil {
			return nil, err
		}
		if size == 0 && batch.LastOffset() < damage.First {
			return nil, fmt.Errorf("the copy begins at offset %d, not %d", batch.BaseOffset(), damage.First)
		}
		// If an epoch begins within the damage, the epoch cache lacks it: it was made from the
		// other batches.
		known := c.epochs.forOffset(batch.BaseOffset())
		switch {
		case batch.BaseOffset() < next || batch.LastOffset() >= damage.Next:
			return nil, fmt.Errorf("the copy has a batch of offsets %d to %d between %d and %d", batch.BaseOffset(), batch.LastOffset(), next, damage.Next)
		case !anyEpoch && (batch.LeaderEpoch() < known || batch.LeaderEpoch() > latest):
			return nil, fmt.Errorf("the copy's batch at offset %d is of leader epoch %d, not %d to %d", batch.BaseOffset(), batch.LeaderEpoch(), known, latest)
		}
		size += int64(len(batch))
		next = batch.NextOffset()
		fromStart := record.Batch(data).BaseOffset() <= c.published.start && next == damage.Next
		if size == damage.To-damage.From || size < damage.To-damage.From && fromStart {
			return data[:size], nil
		}
		if size > damage.To-damage.From {
			break
		}
	}
	return nil, fmt.Errorf("the copy's batches do not fill the %d bytes from offset %d to %d", damage.To-damage.From, damage.First, damage.Next)
}

// latestEpochBefore returns the latest leader epoch that a batch below an offset can have. The caller
// holds the writer's lock.
func (c *checker) latestEpochBefore(offset cluster.Offset) cluster.LeaderEpoch {
	if offset >= c.published.end || c.lowerEpochs.exists.Load() {
		return math.MaxInt32
	}
	return c.epochs.forOffset(offset)
}

// RepairCompacted replaces all closed segments with another replica's batches. It is for damage in
// a compacted log if no replica has the same batches.
//
// Copying only the damaged batches is not enough. One of them may have been a tombstone that the
// other replica has removed, with the records that it deleted. These records would reappear here.
// So up to the active segment, which no cleaner changes, the whole log must come from one replica, or from
// compaction.Merge. Below agreed, both logs must be known to have the same history.
func (r Repairer) RepairCompacted(agreed cluster.Offset, read Copy) error {
	l := r.log
	damages := l.Damages()
	if len(damages) == 0 {
		return nil
	}
	old, err := r.closeDamaged()
	if err != nil {
		return err
	}
	return r.replace(old, damages, agreed, read)
}

// Shortened reports whether a damage reaches the end of a closed segment. Its file may then have lost its end, so
// that the original batches have another length.
func (r Repairer) Shortened(damage Damage) bool {
	now := r.log.published.view()
	at := now.floor(damage.First)
	s := now.segments[at]
	return s != now.active() && s.log.path() == damage.Path && damage.To == now.limit(at)
}

// Cleaned reports whether the replicas of the log are or were compacted, each at its own times.
func (r Repairer) Cleaned() bool {
	config := r.log.Config()
	_, cleaned := r.log.location.dir().CleanedOffsets.Get(r.log.location.tp)
	return config.Compact || (cleaned && !config.Tiered)
}

// RepairSegment replaces the segment of a damage with a copy. Below agreed, the log and the copy must be known to have the
// same history.
func (r Repairer) RepairSegment(damage Damage, agreed cluster.Offset, read Copy) error {
	old, err := r.closeDamaged()
	old = slices.DeleteFunc(old, func(s ClosedSegment) bool { return s.segment.log.path() != damage.Path })
	if len(old) == 0 { // without an error, it was deleted or moved since the damage was found
		return err
	}
	if err := r.replace(old, old[0].segment.integrity.damages(), agreed, read); err != nil {
		return err
	}
	// The copy's transaction index lacks what began in earlier segments.
	_, err = r.log.examiner.auditAll(r.log.LocalStartOffset(), old[0].Next)
	return err
}

func (r Repairer) replace(old []ClosedSegment, damages []Damage, agreed cluster.Offset, read Copy) error {
	l := r.log
	if len(damages) == 0 {
		return nil
	}
	end := old[len(old)-1].Next
	if end > agreed {
		return ErrMayDiverge
	}
	if err := r.checkRoom(old, read); err != nil {
		return err
	}
	replacement, err := newReplacement(l, old)
	if err != nil {
		return err
	}
	defer replacement.Abort()
	replacement.copied = &producers.Table{}
	if err := r.copyInto(replacement, end, read); err != nil {
		return err
	}
	// The copy may have records that the cleaner had removed here, so the cleaner must read all of
	// it again.
	l.location.dir().CleanedOffsets.Lower(l.location.tp, 0)
	if err := l.location.dir().CleanedOffsets.Write(false); err != nil {
		return l.location.fail(err)
	}
	if err := replacement.Commit(); err != nil {
		return err
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	if err := l.writer.reloadProducers(l.published.end); err != nil {
		return l.location.fail(err)
	}
	l.location.dir().Logger.Warn("replaced damaged segments by another replica's", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
		"path", damages[0].Path, "position", damages[0].From, "next", end, "bytes", replacement.Size())
	l.location.metrics.repaired.Add(damagedRecords, int64(len(damages)))
	return nil
}

// closeDamaged returns all closed segments. If the active segment is damaged, it closes that first.
func (r Repairer) closeDamaged() ([]ClosedSegment, error) {
	l := r.log
	l.writer.Lock()
	active := l.published.active()
	var err error
	if len(active.integrity.damages()) > 0 {
		_, err = l.writer.roll(l.published.end, l.location.nowMs())
	}
	l.writer.Unlock()
	if err != nil {
		return nil, err
	}
	if err := l.Flush(); err != nil { // a replacement must be below the recovery point
		return nil, err
	}
	now := l.published.view()
	old := make([]ClosedSegment, len(now.segments)-1)
	for i, s := range now.segments[:len(old)] {
		old[i] = ClosedSegment{Base: s.base, Next: now.endOf(i), Size: now.limit(i), log: l, segment: s}
	}
	return old, nil
}

// copyInto appends all batches below end.
func (r Repairer) copyInto(replacement *Replacement, end cluster.Offset, read Copy) error {
	l := r.log
	l.writer.Lock()
	latest := l.checker.latestEpochBefore(end)
	l.writer.Unlock()
	for next := max(l.LocalStartOffset(), replacement.old[0].Base); next < end; {
		data, committed, err := read(next, end)
		if err != nil {
			return err
		}
		if _, whole := WholeBatches(data); whole == 0 {
			if committed < end {
				return fmt.Errorf("only offsets below %d are known to be committed, not %d", committed, end)
			}
			return nil
		}
		room := r.Room() - int64(len(replacement.pending)) // producers write, too
		for batch, err := range record.All(data) {
			if err == nil && batch.BaseOffset() >= end {
				return nil
			}
			if err == nil && batch.LeaderEpoch() > latest { // after an unclean election
				err = ErrMayDiverge
			}
			if room -= int64(len(batch)); err == nil && room < 0 {
				err = r.noRoom(replacement.Size()+int64(len(batch)), replacement.old, batch.NextOffset())
			}
			if err == nil {
				err = replacement.Append(batch)
			}
			if err != nil {
				return err
			}
			next = batch.NextOffset()
			l.writer.Lock()
			l.checker.learnEpochs(batch)
			l.writer.Unlock()
		}
	}
	return nil
}
