package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
)

// Every replica of a deleted topic deletes its copies, because the partition may have no leader. Until that is done, an empty
// file in the log directory reminds later processes. Its name ends with the topic's id and the partition. The time of the
// deletion is in the partition's marker, where a restore removes it.
const deletionPrefix = "remote-deletion."

// deletionDelay lets the last leader's attempt end before the copies are listed.
const deletionDelay = 2 * time.Second

// deletion is the work for one partition.
type deletion struct {
	job
	id         catalog.Partition // without the topic's name
	dir        *logdir.Directory
	since      time.Time
	staleImage bool         // the metadata have not shown the deletion yet
	dueMs      atomic.Int64 // until then, the deletion can be undone
}

func (d *deletion) path() string {
	return filepath.Join(d.dir.Path, fmt.Sprintf("%s%s.%d", deletionPrefix, d.id.TopicID, d.id.Index))
}

// TopicDeleted is called before the log of a deleted topic is removed. The caller then syncs its directory.
func (t *Tier) TopicDeleted(log *commitlog.Log) {
	id := idOf(log)
	if id.TopicID.IsZero() || id.Topic == feed.Topic || !t.mayHaveCopies(log) {
		return
	}
	if p := t.partitionOf(log); p != nil {
		p.stop()
	}
	for dir := range t.Logs.Directories().Usable {
		if dir.Path == log.Dir() {
			d := t.addDeletion(dir, catalog.Partition{TopicID: id.TopicID, Index: id.Index})
			if err := vfs.WriteFile(dir.FS, d.path(), nil, false); err != nil {
				d.logger.Warn("a restart would leave the remote segments of a deleted topic", "error", err)
			}
		}
	}
}

// mayHaveCopies is also right for a log that has not been configured since the start.
func (t *Tier) mayHaveCopies(log *commitlog.Log) (some bool) {
	if image := t.Metadata.Image(); image.Complete() && image.Topic(feed.Topic) == nil {
		return false
	}
	err := t.feed.View(idOf(log), func(copies *catalog.Copies) { some = len(someOf(copies.All)) > 0 })
	return some || err != nil || log.Config().Tiered || log.EverHadRemote()
}

func (t *Tier) loadDeletions() {
	for dir := range t.Logs.Directories().Usable {
		entries, _ := dir.FS.List(dir.Path) // the next start tries again
		for _, entry := range entries {
			rest, found := strings.CutPrefix(entry.Name(), deletionPrefix)
			topic, number, _ := strings.Cut(rest, ".")
			id, badID := cluster.ParseTopicID(topic)
			if index, err := strconv.ParseInt(number, 10, 32); found && badID == nil && err == nil {
				t.addDeletion(dir, catalog.Partition{TopicID: id, Index: int32(index)})
			}
		}
	}
}

func (t *Tier) addDeletion(dir *logdir.Directory, id catalog.Partition) *deletion {
	d := &deletion{id: id, dir: dir, since: t.Runner.Now()}
	_, d.staleImage = t.Metadata.Image().TopicName(id.TopicID)
	d.init("delete the remote segments of a deleted topic", t.Logger.With("topicID", id.TopicID.String(), "partition", id.Index),
		func(ctx context.Context) (bool, error) { return t.sweep(objectstore.Patient(ctx), d) })
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier := func(other *deletion) bool { return other.path() == d.path() } // the topic was restored in between
	t.deletions = append(slices.DeleteFunc(t.deletions, earlier), d)
	return d
}

// dueDeletions returns those whose topic is known to be gone. A restore, also of the ensemble, can bring it back.
func (t *Tier) dueDeletions() []*deletion {
	t.mu.Lock()
	all := slices.Clone(t.deletions)
	t.mu.Unlock()
	image := t.Metadata.Image()
	return slices.DeleteFunc(all, func(d *deletion) bool {
		_, exists := image.TopicName(d.id.TopicID)
		return exists || !image.Complete()
	})
}

// disarm ends the deletions of topics that are back. Otherwise a lost ensemble would make them due again.
func (t *Tier) disarm() {
	t.mu.Lock()
	all := slices.Clone(t.deletions)
	t.mu.Unlock()
	image := t.Metadata.Image()
	for _, d := range all {
		name, _ := image.TopicName(d.id.TopicID)
		p, exists := image.Partition(cluster.TopicPartition{Topic: name, Partition: d.id.Index})
		if !exists {
			d.staleImage = false
		} else if !d.staleImage && p.Leader >= 0 {
			t.endDeletion(d)
		}
	}
}

func (t *Tier) scheduleDeletions() {
	t.disarm()
	for _, d := range t.dueDeletions() {
		if t.Runner.Now().UnixMilli() >= d.dueMs.Load() && t.feed.CurrentAt(d.id).Sub(d.since) > deletionDelay {
			t.deleteWork.offer(&d.job)
		}
	}
}

func (t *Tier) sweep(ctx context.Context, d *deletion) (more bool, err error) {
	var left []catalog.Copy
	if err := t.feed.View(d.id, func(copies *catalog.Copies) { left = someOf(copies.All) }); err != nil {
		return false, err
	}
	marker, err := t.ownMarker(ctx, d.id)
	switch unclaimed := errors.Is(err, errUnclaimed); {
	case unclaimed && len(left) > 0, !slices.Contains(t.dueDeletions(), d):
		return false, nil
	case unclaimed:
	case err != nil:
		return false, err
	case (len(left) > 0 || marker.Names != nil) && t.undoable(cmp.Or(marker.DeletedMs, t.Runner.Now().UnixMilli())):
		return false, t.postpone(ctx, d, marker)
	case len(left) > 0:
		return true, t.delete(ctx, left)
	default:
		if err := t.Archive.Markers().Delete(ctx, d.id); err != nil {
			return false, err
		}
	}
	t.endDeletion(d)
	return false, nil
}

func (t *Tier) endDeletion(d *deletion) {
	_ = d.dir.FS.Remove(d.path()) // otherwise the next process does it
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deletions = slices.DeleteFunc(t.deletions, func(other *deletion) bool { return other == d })
}

// undoable reports whether the objects of what was deleted at a time must still stay.
func (t *Tier) undoable(deletedMs int64) bool {
	return catalog.Retention{NowMs: t.Logs.ExpiryMs(t.Runner.Now()), UndoMs: t.config.DeleteDelay.Milliseconds()}.Undoable(deletedMs)
}

func (t *Tier) postpone(ctx context.Context, d *deletion, marker archive.Marker) error {
	if marker.DeletedMs == 0 {
		marker.DeletedMs = t.Runner.Now().UnixMilli()
		if err := t.Archive.Markers().Write(ctx, d.id, marker); err != nil {
			return err
		}
	}
	d.dueMs.Store(marker.DeletedMs + t.config.DeleteDelay.Milliseconds())
	return nil
}

func (t *Tier) failingDeletions() (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.deletions {
		if d.failure.Load() != nil {
			count++
		}
	}
	return count
}
