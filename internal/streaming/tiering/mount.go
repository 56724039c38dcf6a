package tiering

import (
	"context"
	"fmt"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
)

// To a partition without copies, an empty mount point or a wrong prefix looks like the right store. So before its first marker,
// the broker looks for the objects of other partitions.

const (
	// samplesMax is how many partitions must lack their objects before a store counts as the wrong one.
	samplesMax = 8
	// sightLife is how long one sight of the store counts, so that the partitions of a new topic share it.
	sightLife = time.Second
	// loadTimeout is how long a broker waits for the whole catalog, if the rest lists no copy.
	loadTimeout = 5 * time.Second
)

// recogniseStore returns an error if the cluster has copies, and this broker finds none of them.
func (t *Tier) recogniseStore(ctx context.Context) (err error) {
	if seen := t.storeSeen.Load(); seen != nil && t.Runner.Now().Sub(*seen) < sightLife {
		return nil
	}
	loading, cancel := t.Runner.WithTimeout(ctx, loadTimeout)
	defer cancel()
	others, whole := t.feed.Copied()
	for ; len(others) == 0 && !whole; others, whole = t.feed.Copied() {
		if !background.Sleep(loading, t.Runner, 20*time.Millisecond) {
			return feed.ErrLoading
		}
	}
	for i := 0; i < len(others); i += 1 + len(others)/samplesMax {
		switch found, failure := t.findObjects(ctx, others[i]); {
		case found:
			t.storeSeen.Store(new(t.Runner.Now()))
			return nil
		case archive.MayBeAbsent(failure):
			err = fmt.Errorf("%w: the store lacks the copies of other partitions; %s", failure, wrongStoreRemedy)
		case failure != nil:
			err = failure
		}
	}
	return err
}

// findObjects looks for a partition's marker or its last copy. If it has neither, and needs none, the error is nil.
func (t *Tier) findObjects(ctx context.Context, id catalog.Partition) (found bool, err error) {
	if _, err := t.Archive.Markers().Read(ctx, id); !archive.MayBeAbsent(err) {
		return err == nil, err
	}
	var last *catalog.Segment
	err = t.feed.View(id, func(copies *catalog.Copies) {
		if all := copies.Finished(); len(all) > 0 {
			last = all[len(all)-1]
		}
	})
	if last == nil {
		return false, err
	}
	err = t.Archive.Verify(ctx, *last)
	return err == nil, err
}
