package commitlog

import (
	"context"
	"errors"
)

// CompactNow closes the active segment of a log and compacts it with the others, however little of the log is
// dirty. As always, records stay that are not committed or are younger than min.compaction.lag.ms. If ctx ends,
// the work continues until the manager is closed. It must not be called after Close has begun.
func (m *Manager) CompactNow(ctx context.Context, l *Log) error {
	if !m.config.Compact || !l.mayCompact() {
		return errors.New("compaction is off: see log.cleaner.enable and the topic's cleanup.policy")
	}
	done := make(chan error, 1)
	m.stopped.Go(func() { done <- m.cleaner.cleanAll(l) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *cleaner) cleanAll(l *Log) error {
	if err := l.closeActiveSegment(); err != nil {
		return err
	}
	if err := l.Flush(); err != nil {
		return err
	}
	c.mu.Lock()
	keyMapBytes := c.config.KeyMapBytes
	c.mu.Unlock()
	for { // one round, unless the keys do not fit into memory
		cleaning, err := planCleaning(l, c.m.expiryMs())
		if err != nil || cleaning.work.From == cleaning.work.End {
			return err
		}
		cleaning.cleaner, cleaning.keyMapBytes = c, keyMapBytes
		if err := cleaning.run(); err != nil && !errors.Is(err, errMadeRoom) {
			return err
		}
	}
}

func (l *Log) closeActiveSegment() error {
	l.writer.Lock()
	defer l.writer.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	_, err := l.writer.roll(l.published.end, l.location.nowMs())
	return err
}
