package tiering

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/inventory"
)

// After an unclean election, a log with records can end before its copies, too. The catalog may have had such an election
// itself, so the leader asks the store. Kafka's would serve immediately, so this one gives up if the store or the catalog fails.

const (
	uncleanWait = 30 * time.Second
	// probeTimeout is the least time for the store's first answer, if other partitions have used up uncleanWait.
	probeTimeout = 2 * time.Second

	offsetsMayRecur = "tiered storage fails after an unclean election; new records can get the offsets of copied ones"
)

func (t *Tier) noteElection(log *commitlog.Log, unclean bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if unclean {
		t.unclean[log] = t.Runner.Now().Add(uncleanWait)
	} else {
		delete(t.unclean, log)
	}
}

// waitsForStore reports whether a held leader was elected uncleanly, and for how long it still tolerates failures.
func (t *Tier) waitsForStore(log *commitlog.Log) (left time.Duration, waits bool) {
	t.mu.Lock()
	until, waits := t.unclean[log]
	t.mu.Unlock()
	return until.Sub(t.Runner.Now()), waits && t.mayBeCopied(log)
}

// keepsWaiting is waitsForStore, but ends a wait whose time is over. current reports whether the catalog is read.
func (t *Tier) keepsWaiting(p *partition, current bool) bool {
	left, waits := t.waitsForStore(p.log)
	fails := !current || p.resuming.failure.Load() != nil
	if waits && fails && left < 0 {
		p.resuming.logger.Error(offsetsMayRecur)
		t.noteElection(p.log, false)
		return false
	}
	return waits
}

// catchUpCatalog enters the copies that the catalog has lost, if one reaches further than the log. It reports whether that is so.
func (t *Tier) catchUpCatalog(ctx context.Context, reader *inventory.Reader, p *partition, left time.Duration) (behind bool, _ error) {
	probing, cancel := t.Runner.WithTimeout(ctx, max(left, probeTimeout))
	defer cancel()
	switch _, err := t.ownMarker(probing, p.id); {
	case errors.Is(err, errUnclaimed) && !errors.Is(err, archive.ErrDamaged): // later copies are another cluster's
		return false, nil
	case err != nil:
		return false, err
	}
	epoch, end := p.log.LastEpoch()
	further := func(s *catalog.Segment) bool { return s != nil && s.Next() > end && s.LastEpoch() >= epoch }
	found, err := t.survey(ctx, reader, p.id, []string{p.id.Topic})
	if err == nil && found.Short != nil {
		p.resuming.logger.Error(offsetsMayRecur, "error", found.Short)
	}
	if err == nil && slices.ContainsFunc(found.Copies, further) {
		err = t.enterFound(ctx, p.id, found)
	}
	if errors.Is(err, objectstore.ErrDenied) { // without the permission to list, the catalog has to do
		err = nil
	}
	err = cmp.Or(err, t.feed.View(p.id, func(copies *catalog.Copies) {
		head, _ := copies.Head()
		behind = further(head)
	}))
	return behind, err
}
