package commitlog

import (
	"errors"
	"fmt"
	"slices"
)

// examiner finds out what is wrong with a segment that a read or the scrubber suspects, while the
// log is in use. It reads without a lock, and takes the writer's lock to adopt the result.
type examiner struct {
	location  *location
	published *segmentSet
	checker   *checker
	writer    *writer
}

// examinationAttempts is how often work begins again because the log has changed under it.
const examinationAttempts = 5

// retryAfterScan runs f. If f found something wrong with a segment, it examines the segment and runs f
// again, which now knows the damage. It also runs f again whenever f met a segment that was deleted
// or replaced since f listed the segments. f holds none of the log's locks when it returns.
func (e *examiner) retryAfterScan(f func() error) error {
	var examined *segment
	for {
		err := f()
		if isSegmentDeleted(err) && e.location.failure() == nil {
			e.awaitWriter()
			continue
		}
		s := e.published.suspected(err)
		if s == nil || s == examined {
			return err
		}
		if err := e.examine(s); err != nil && !isSegmentDeleted(err) { // deleted or replaced since then
			return err
		}
		examined = s
	}
}

// examine reads a whole segment, finds its damage, and rebuilds its indexes from the good batches.
// It is for a segment in which a read found something wrong.
func (e *examiner) examine(s *segment) error {
	for range examinationAttempts {
		e.writer.Lock()
		now, truncations := e.published.view(), e.writer.truncations
		e.writer.Unlock()
		at := slices.Index(now.segments, s)
		if at < 0 {
			return errSegmentDeleted
		}
		found, err := e.checker.scanSegment(s, now.limit(at), now.endOf(at))
		if errors.Is(err, ErrCorrupt) && e.truncatedSince(truncations) {
			continue
		}
		if err != nil {
			return err
		}
		if e.checker.mustReachNext(now, at) {
			found.addMissingEnd(s, now.endOf(at))
		}
		done, err := e.apply(s, found, truncations)
		if done || err != nil {
			return err
		}
	}
	return e.location.storageError(fmt.Errorf("%s changes too fast to be examined", s.log.path()))
}

func (e *examiner) truncatedSince(truncations uint64) bool {
	e.writer.Lock()
	defer e.writer.Unlock()
	return truncations != e.writer.truncations
}

// apply adopts the result of a scan, unless the log was truncated in the meantime.
func (e *examiner) apply(s *segment, found *segmentScan, truncations uint64) (done bool, err error) {
	e.writer.Lock()
	defer e.writer.Unlock()
	if truncations != e.writer.truncations {
		return false, nil
	}
	if !slices.Contains(e.published.segments, s) {
		return false, errSegmentDeleted
	}
	if err := e.checker.applyScan(s, found); err != nil {
		return false, e.location.fail(err)
	}
	e.published.hints.clear()
	s.endChecked.Store(s.endChecked.Load() || e.location.configured.Load())
	if len(found.damaged) == 0 {
		return true, e.checker.reconcileEpochs(found)
	}
	return true, nil
}

// awaitWriter waits until a change of segments that is in progress has been published.
func (e *examiner) awaitWriter() {
	e.writer.Lock()
	defer e.writer.Unlock()
}
