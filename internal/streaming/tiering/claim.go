package tiering

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// claim takes over the partitions that this broker leads, and those of deleted topics whose copies it has yet to remove.
func (t *Tier) claim(ctx context.Context, task *cluster.TierTask) (claims []cluster.TierClaimed, _ error) {
	t.identity.Store(nil)
	self, err := t.self(ctx)
	if err != nil {
		return nil, err
	}
	take := func(id catalog.Partition, write func(archive.Marker) error) error {
		if err := t.awaitCatalog(ctx, id); err != nil {
			return err
		}
		marker, err := t.ownMarker(ctx, id)
		if err != nil && !errors.Is(err, errUnclaimed) && !archive.MayBeAbsent(err) && !archive.Unusable(err) {
			return err
		}
		one := cluster.TierClaimed{Topic: cmp.Or(id.Topic, id.TopicID.String()), Partition: id.Index, Deleted: id.Topic == ""}
		foreign := errors.Is(err, errUnclaimed) || err != nil && t.imported(id)
		if one.Deleted && marker.DeletedMs == 0 && foreign && len(task.Names) == 0 {
			return nil // it is alive for its owner, and may only be forgotten here
		}
		if err != nil {
			if one.From = "no known owner"; marker.Owner != self && marker.Owner != (archive.Owner{}) {
				one.From = marker.Owner.String()
			}
		}
		if claims = append(claims, one); one.From == "" || task.DryRun {
			return nil
		}
		marker.Owner, marker.ClaimedMs, marker.DeletedMs = self, t.Runner.Now().UnixMilli(), 0
		marker.Reach = archive.Reach{} // a claim gives up the copies that this cluster lacks
		return write(marker)
	}
	named := func(word string) bool { return len(task.Names) == 0 || slices.Contains(task.Names, word) }
	for _, log := range t.Logs.All() {
		if p := t.partitionOf(log); p != nil && err == nil && named(p.id.Topic) && t.Replicas.Leads(p.log) {
			err = take(p.id, func(marker archive.Marker) error { return t.takeOver(ctx, p, marker) })
		}
	}
	for _, d := range t.dueDeletions() {
		if err == nil && named(d.id.TopicID.String()) {
			err = take(d.id, func(marker archive.Marker) error { return t.Archive.Markers().Write(ctx, d.id, marker) })
		}
	}
	return claims, err
}

// imported reports whether a restore has found a partition's copies. Without a marker, they may be any cluster's.
func (t *Tier) imported(id catalog.Partition) (imported bool) {
	err := t.feed.View(id, func(copies *catalog.Copies) { imported = copies.Imported() })
	return imported || err != nil
}

func (t *Tier) takeOver(ctx context.Context, p *partition, marker archive.Marker) error {
	if err := p.writing.take(ctx, t.Runner); err != nil {
		return err
	}
	defer p.writing.end()
	if err := t.updateMarker(ctx, p, marker, true); err != nil {
		return err
	}
	for _, j := range []*job{&p.marking, &p.copying, &p.expiring} {
		j.failure.Store(nil)
	}
	return nil
}
