package console

import (
	"slices"
	"time"
)

const (
	// usualCommitInterval is the default of auto.commit.interval.ms.
	usualCommitInterval = 5 * time.Second
	// commitWindow is how far back a rate looks, if the group has committed twice in that time.
	commitWindow = 20 * time.Second
)

// commitRate estimates how fast a group reads a topic. Its offsets move only when it commits, so the difference
// between two samples is either 0 or too large. The rate is therefore measured from commit to commit, and holds
// until a commit is overdue. A commitRate is not changed after it was made.
type commitRate struct {
	steps []commitStep // the latest samples in which the offsets had moved, oldest first
	rate  float32      // records per second
}

type commitStep struct {
	at      time.Time
	records int64 // since the step before
}

// next returns the rate after a sample in which the offsets have moved by so many records since the sample before.
func (c commitRate) next(records int64, before, now time.Time) commitRate {
	steps := c.steps
	if records > 0 {
		for len(steps) > 1 && now.Sub(steps[0].at) > commitWindow {
			steps = steps[1:]
		}
		steps = append(slices.Clip(steps), commitStep{now, records})
	}
	if len(steps) == 0 {
		return commitRate{}
	}
	last := steps[len(steps)-1]
	read, span, interval := last.records, max(usualCommitInterval, now.Sub(before)), usualCommitInterval
	if len(steps) > 1 {
		read, span = 0, last.at.Sub(steps[0].at)
		for _, step := range steps[1:] {
			read += step.records
		}
		interval = span / time.Duration(len(steps)-1)
	}
	if now.Sub(last.at) > min(2*interval, time.Minute) {
		return commitRate{steps: steps}
	}
	return commitRate{steps, float32(float64(read) / span.Seconds())}
}
