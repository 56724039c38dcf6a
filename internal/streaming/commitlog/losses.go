package commitlog

import (
	"cmp"
	"fmt"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// lossFormat names an empty file by the time and the offsets of records that a repair has given up. Without it, their gap
// would look like the work of a cleaner. It stays for a week, and until the log starts after the gap.
const (
	lossPrefix = "given-up-"
	lossFormat = lossPrefix + "%d-%d-%d"
)

func lossName(t Truncation) string { return fmt.Sprintf(lossFormat, t.TimeMs, t.From, t.End) }

func parseLoss(name string) (t Truncation, ok bool) {
	_, err := fmt.Sscanf(name, lossFormat, &t.TimeMs, &t.From, &t.End)
	t.Committed, t.GivenUp = t.End, true
	return t, err == nil
}

// Losses returns the offsets after the log start that were given up.
func (l *Log) Losses() (losses []cluster.Loss) {
	for _, t := range l.Truncations() {
		if t.GivenUp && t.End > l.StartOffset() {
			losses = append(losses, cluster.Loss{From: t.From, Next: t.End})
		}
	}
	return losses
}

// Repairs is for another replica that copies from this one.
func (l *Log) Repairs() cluster.Repairs {
	losses := l.Losses()
	l.published.RLock()
	defer l.published.RUnlock()
	return cluster.Repairs{Losses: losses, Rewrites: l.published.rewrites}
}

// NoteLosses adds offsets that no replica has returned to Truncations: durably, unless the disk is full.
func (r Repairer) NoteLosses(losses ...cluster.Loss) error {
	l, at := r.log, r.log.location
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	for _, loss := range losses {
		if slices.Contains(l.Losses(), loss) {
			continue
		}
		t := Truncation{From: loss.From, End: loss.Next, Committed: loss.Next, GivenUp: true, TimeMs: at.nowMs()}
		switch err := cmp.Or(vfs.WriteFile(at.files.fs, at.filePath(lossName(t)), nil, false), at.files.fs.SyncDir(at.path())); {
		case vfs.IsFull(err):
			l.removed.add(t)
		case err != nil:
			return at.fail(err)
		}
		l.removed.listAgain()
	}
	return nil
}
