package tiering

import (
	"context"
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// A replica can be elected before it has heard of an undone deletion, and after a crash the catalog can show the deletion before
// the revival. Either would delete the records again. So the marker has the undo, until a leader that knows it moves the start.

// noteUndo writes an undo into the marker, if that is this cluster's.
func (t *Tier) noteUndo(ctx context.Context, p *partition, undo archive.Undo) error {
	if err := p.writing.take(ctx, t.Runner); err != nil {
		return err
	}
	defer p.writing.end()
	marker, err := t.ownMarker(ctx, p.id)
	if errors.Is(err, errUnclaimed) {
		return nil
	} else if err != nil {
		return err
	}
	marker.Undo = undo
	return t.updateMarker(ctx, p, marker, true)
}

// keptUndo returns what a leader with a start leaves in the marker.
func (p *partition) keptUndo(undo archive.Undo, start cluster.Offset) archive.Undo {
	if start != undo.From {
		p.undoSeenMs.Store(undo.TimeMs)
	}
	if start != undo.To && p.undoSeenMs.Load() == undo.TimeMs {
		return archive.Undo{}
	}
	return undo
}

func (t *Tier) readUndo(ctx context.Context, p *partition) (archive.Undo, error) {
	marker, err := t.newInventory().Marker(ctx, p.id)
	return marker.Undo, err
}

// repeatUndo lowers the start of a leader that is about to hide copies because it has missed their revival.
func (t *Tier) repeatUndo(ctx context.Context, p *partition, garbage []catalog.Copy) (repeated bool, _ error) {
	if !slices.ContainsFunc(garbage, func(one catalog.Copy) bool { return one.State == catalog.CopyFinished }) {
		return false, nil
	}
	undo, err := t.readUndo(ctx, p)
	if err != nil || undo.TimeMs == 0 || p.undoSeenMs.Load() == undo.TimeMs || undo.From != p.log.StartOffset() || !t.hasCopy(p, undo.To) {
		return false, err
	}
	defer p.undoSeenMs.Store(undo.TimeMs)
	return true, t.Replicas.LowerStart(p.log, undo.To)
}

// followLowerStart lowers a replica's start to that of its leader, once the catalog has a copy of the records there.
func (t *Tier) followLowerStart(p *partition) error {
	return t.Replicas.FollowLowerStart(p.log, func(start cluster.Offset) bool { return t.hasCopy(p, start) })
}

func (t *Tier) hasCopy(p *partition, offset cluster.Offset) (found bool) {
	err := t.feed.View(p.id, func(copies *catalog.Copies) { found = len(slices.Collect(copies.Holding(offset))) > 0 })
	return err == nil && found && p.log.Config().Tiered
}
