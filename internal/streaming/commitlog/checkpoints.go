package commitlog

import (
	"errors"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// fitCheckpoints corrects the checkpoints that are above the end of the published log. They describe files that are gone.
// Once the log had grown past them, they would apply to its new records: as compacted, as fsynced, or as deleted.
// Only the high watermark stays, for LostTail.
func (l *loader) fitCheckpoints() error {
	d, tp, p := l.location.dir(), l.location.tp, l.published
	if l.plan.RecoveryPoint > l.survey.folder.RecoveryPoint.Offset { // for the next checkpoint: other files have shown it
		d.RecoveryPoints.Set(tp, l.plan.RecoveryPoint)
	}
	fit := func(checkpoint *logdir.OffsetCheckpoint, right cluster.Offset) error {
		if offset, _ := checkpoint.Get(tp); offset <= p.end {
			return nil
		}
		checkpoint.Set(tp, right)
		return unlessFull(checkpoint.Write(false))
	}
	return errors.Join(fit(&d.CleanedOffsets, 0), fit(&d.RecoveryPoints, p.end), fit(&d.StartOffsets, p.logStart))
}
