package tiering

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
)

// Every replica of a deleted topic deletes its copies, because the partition may have no leader. Until that is done, an empty
// file in the log directory reminds later processes. Its name ends with the topic's id and the partition.
const deletionPrefix = "remote-deletion."

// deletionDelay lets the last leader's attempt end before the copies are listed.
const deletionDelay = 2 * time.Second

// deletion is the work for one partition.
type deletion struct {
	job
	id    catalog.Partition // without the topic's name
	dir   *logdir.Directory
	since time.Time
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
			d := t.addDeletion(dir, id)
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
	return some || err != nil || log.Config().Tiered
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
	d.init("delete the remote segments of a deleted topic", t.Logger.With("topicID", id.TopicID.String(), "partition", id.Index),
		func(ctx context.Context) (bool, error) { return t.sweep(ctx, d) })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deletions = append(t.deletions, d)
	return d
}

func (t *Tier) scheduleDeletions() {
	t.mu.Lock()
	all := slices.Clone(t.deletions)
	t.mu.Unlock()
	image := t.Metadata.Image()
	for _, d := range all {
		_, exists := image.TopicName(d.id.TopicID) // a restored ensemble can bring the topic back
		if image.Complete() && !exists && t.feed.CurrentAt(d.id).Sub(d.since) > deletionDelay {
			t.deleteWork.offer(&d.job)
		}
	}
}

func (t *Tier) sweep(ctx context.Context, d *deletion) (more bool, err error) {
	var left []catalog.Copy
	if err := t.feed.View(d.id, func(copies *catalog.Copies) { left = someOf(copies.All) }); err != nil {
		return false, err
	}
	if len(left) > 0 {
		return true, t.delete(ctx, left)
	}
	_ = d.dir.FS.Remove(d.path()) // otherwise the next process finds nothing left, too
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deletions = slices.DeleteFunc(t.deletions, func(other *deletion) bool { return other == d })
	return false, nil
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
