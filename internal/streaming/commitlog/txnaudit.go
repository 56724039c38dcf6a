package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// No checksum covers a transaction index, and a missing one looks like a segment without aborted
// transactions. Yet it decides which records consumers skip and the cleaner removes. So before the
// indexes answer for offsets that this process has not written, an audit compares them with the
// batches. It reads the headers of those offsets, and further on until their transactions have ended.
// checker.audited has the offsets for which the indexes are known to be right.

// abortedIn lists the aborted transactions that overlap [from, upTo). segments begins with the one
// that holds from.
func (e *examiner) abortedIn(segments []*segment, from, upTo cluster.Offset, mayWait bool) ([]AbortedTransaction, error) {
	audited := &e.checker.audited
	for range examinationAttempts {
		generation := audited.generation()
		for next := audited.firstMissing(from); next < upTo; next = audited.firstMissing(next) {
			if !mayWait {
				return nil, ErrWouldWait
			}
			var err error
			if next, err = e.audit(next, upTo); err != nil {
				return nil, fmt.Errorf("commitlog: aborted transactions: %w", err)
			}
		}
		found, err := abortedTransactions(segments, from, upTo)
		if errors.Is(err, ErrCorrupt) { // since its audit
			if !mayWait {
				return nil, ErrWouldWait
			}
			e.writer.Lock()
			audited.reset(e.published.end)
			e.writer.Unlock()
		}
		if audited.generation() == generation {
			return found, err
		}
	}
	return nil, e.location.storageError(fmt.Errorf("the transaction indexes of %s change too fast to be read", e.location.tp))
}

// auditAll audits [from, upTo), also where that was done before. It may get further, and returns how
// far.
func (e *examiner) auditAll(from, upTo cluster.Offset) (cluster.Offset, error) {
	for from < upTo {
		next, err := e.audit(from, upTo)
		if err != nil {
			return from, err
		}
		from = next
	}
	return from, nil
}

// audit makes the indexes right for the offsets from from to next, which is above from. It aims at
// upTo, or at the end of the segment if that comes first.
func (e *examiner) audit(from, upTo cluster.Offset) (next cluster.Offset, err error) {
	err = e.retryAfterScan(func() error {
		if err := e.location.failure(); err != nil {
			return err
		}
		a := &txnAudit{examiner: e, generation: e.checker.audited.generation(), now: e.published.view()}
		next, err = a.run(from, upTo)
		if err != nil {
			e.awaitWriter()
			if e.checker.audited.generation() != a.generation {
				return errSegmentDeleted // a truncation has taken the batches away
			}
		}
		return err
	})
	return next, err
}

// txnAudit is one attempt of an audit. It takes the writer's lock only to correct an index.
type txnAudit struct {
	*examiner
	generation uint64 // of checker.audited
	now        view

	// What collect has found.
	evidence *txnEvidence
	runs     []batchRange   // the bytes that it has read, by segment, from the first one on
	first    int            // the index of the first segment
	settled  cluster.Offset // readers below it depend on nothing else that can be read
}

func (a *txnAudit) run(from, upTo cluster.Offset) (next cluster.Offset, err error) {
	if from >= a.now.end {
		return math.MaxInt64, nil
	}
	a.first = a.now.floor(from)
	s := a.now.segments[a.first]
	intact := s.base // no known damage lies between it and from
	for _, d := range s.integrity.damages() {
		if d.First <= from {
			intact = d.Next
		}
	}
	if from < intact {
		return intact, nil
	}
	if err := a.collect(from, min(upTo, a.now.endOf(a.first))); err != nil {
		return 0, err
	}
	wrong, err := a.compare(math.MaxInt64)
	if err == nil && len(wrong) > 0 {
		err = a.correct(intact)
	}
	if err == nil {
		a.checker.audited.add(a.generation, offsetRange{a.evidence.from, a.settled})
	}
	return a.settled, err
}

// collect reads the batches of [from, upTo), and on to the markers of their transactions. It stops at
// a damage: until its repair, only the index can know how the open transactions have ended.
func (a *txnAudit) collect(from, upTo cluster.Offset) error {
	a.evidence, a.runs = newTxnEvidence(from), nil
	if from == a.now.segments[a.first].base && !a.writer.filesShowStart() {
		a.recallOpen(from)
	}
	for i := a.first; i < len(a.now.segments); i++ {
		s, limit, end := a.now.segments[i], a.now.limit(i), a.now.endOf(i)
		damages := s.integrity.damages()
		damage := slices.IndexFunc(damages, func(d Damage) bool { return d.Next > from })
		if damage >= 0 {
			limit, end = damages[damage].From, damages[damage].First
		}
		switch err := a.collectSegment(s, limit, upTo); {
		case err == nil:
			a.evidence.to = end
		case !errors.Is(err, errStopped):
			return err
		}
		if a.settled = a.evidence.stable(); a.settled >= upTo {
			return nil
		}
		if damage >= 0 {
			break
		}
	}
	a.settled = a.evidence.to
	return nil
}

// recallOpen adds the transactions that a segment's snapshot has as open. In a tiered log, no other audit may see their
// first batches.
func (a *txnAudit) recallOpen(base cluster.Offset) {
	var table producers.Table
	data, err := a.location.readSnapshot(base)
	if err != nil || table.Restore(data, 0) != nil {
		return
	}
	v := a.evidence
	for _, p := range table.List() {
		if p.TxnFirstOffset != cluster.NoOffset {
			v.open[p.ProducerID], v.begun = p.TxnFirstOffset, append(v.begun, begunTransaction{p.ProducerID, p.TxnFirstOffset})
		}
	}
	slices.SortFunc(v.begun, func(a, b begunTransaction) int { return cmp.Compare(a.first, b.first) })
}

// collectSegment returns errStopped as soon as the evidence suffices for the offsets below upTo.
func (a *txnAudit) collectSegment(s *segment, limit int64, upTo cluster.Offset) error {
	from := a.evidence.from
	entry, err := s.lookupOffset(from)
	if err != nil {
		return err
	}
	start := min(entry.position, limit)
	run, passed := batchRange{first: -1, next: -1}, start == 0
	err = walk(s, start, limit, func(header record.Batch, position, size int64, file io.ReaderAt) error {
		passed = passed || header.BaseOffset() <= from
		if header.LastOffset() < from {
			return nil
		}
		if run.to == 0 {
			run.from = position
		}
		run.to = position + size
		marker, err := markerAt(header, position, size, file)
		if err != nil {
			return suspect(s, "the marker at byte %d: %w", position, err)
		}
		if a.evidence.add(header, marker); a.evidence.stable() >= upTo {
			return errStopped
		}
		return nil
	})
	a.runs = append(a.runs, run)
	if !passed && (err == nil || errors.Is(err, errStopped)) {
		return suspect(s, "its index points to byte %d for offset %d", start, from)
	}
	return err
}

// wrongIndex is a segment with the entries that its index must get.
type wrongIndex struct {
	segment *segment
	entries []abortedEntry
}

// compare looks at all indexes that answer for the settled offsets. No entry may reach logEnd.
func (a *txnAudit) compare(logEnd cluster.Offset) (wrong []wrongIndex, err error) {
	for i := a.first; i < len(a.now.segments); i++ {
		s, next := a.now.segments[i], logEnd
		if i+1 < len(a.now.segments) {
			next = a.now.endOf(i)
		}
		stored, err := s.abortedEntries()
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return nil, err
		}
		right := a.evidence.correct(stored, s.base, next)
		if err != nil || !slices.Equal(right, stored) {
			wrong = append(wrong, wrongIndex{s, right})
		}
		if next >= a.evidence.to && slices.ContainsFunc(right, func(e abortedEntry) bool { return e.stable() >= a.settled }) {
			break // where abortedTransactions stops, too
		}
	}
	return wrong, nil
}

// correct audits the first segment from an offset to its end, so that a lost index is written once
// and not for each read. Only batches with the right checksum may change an index.
func (a *txnAudit) correct(from cluster.Offset) error {
	if err := a.collect(from, a.now.endOf(a.first)); err != nil {
		return err
	}
	for i, run := range a.runs {
		if err := a.checker.verifyGap(a.now.segments[a.first+i], run, a.now.endOf(a.first+i)); err != nil {
			return err
		}
	}
	a.writer.Lock()
	defer a.writer.Unlock()
	if err := a.location.failure(); err != nil {
		return err
	}
	read, now := a.now.segments[a.first:][:len(a.runs)], a.published.view()
	a.first = slices.Index(now.segments, read[0])
	if a.first < 0 || len(now.segments) < a.first+len(read) || !slices.Equal(now.segments[a.first:][:len(read)], read) || a.checker.audited.generation() != a.generation {
		return errSegmentDeleted
	}
	a.now = now
	wrong, err := a.compare(now.end)
	if err != nil || len(wrong) == 0 {
		return err
	}
	// First, because readers take no lock: an index that could not be read loses the entries of other offsets.
	a.checker.audited.reset(now.end)
	a.generation++
	for _, index := range wrong {
		a.location.dir().Logger.Warn("transaction index damaged or missing; rebuilding it from the batches", "path", index.segment.txnIndexPath())
		a.location.metrics.rebuilt(damagedIndex)
		if err := index.segment.writeTxnIndex(index.entries); err != nil {
			return a.location.fail(err)
		}
	}
	return nil
}
