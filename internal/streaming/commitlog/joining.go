package commitlog

import (
	"cmp"
	"fmt"
	"path/filepath"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// A reassignment that adds this broker may find a folder of the partition. Either the reassignment has begun that copy
// itself, before a restart, or the folder is left over from a former replica. That one can have keys whose tombstones
// are gone, or the only copy of some records, so it must not be continued. The empty file replica-joining tells them apart.

// upgradeMs is for how long a copy without that file can be the work of Apache's broker, or of an earlier version.
const upgradeMs = 3_600_000

// IsLeftover reports whether a log has records that a reassignment in a leader epoch must not continue. While this broker
// was down, one move may have ended and another begun. So a log from before the start must be younger than any
// tombstone that it could have missed.
func (m *Manager) IsLeftover(l *Log, epoch cluster.LeaderEpoch) bool {
	marked, config := l.joining.exists.Load(), l.location.config.Load()
	switch {
	case l.EndOffset() <= l.StartOffset():
		return false
	case l.joiningKnown.Load(), marked && !config.Compact:
		return !marked
	case marked:
		info, err := l.location.files.fs.Stat(l.location.filePath(joiningName))
		return err != nil || m.nowMs()-info.ModTime().UnixMilli() >= config.Compaction.DeleteRetentionMs
	}
	segments := l.published.view().segments
	written, err := segments[len(segments)-1].writtenMs()
	age := m.nowMs() - written
	return err != nil || age < 0 || age > upgradeMs || config.Compact || leaderMayLack(l, epoch)
}

// leaderMayLack reports whether a former replica may have records that the leader of an epoch has not.
func leaderMayLack(l *Log, epoch cluster.LeaderEpoch) bool {
	last, _ := l.LastEpoch()
	return l.OnlyCopy() || epoch.FollowsGap(last)
}

// SetJoining notes whether a reassignment is adding this replica. The calls must not overlap.
func (l *Log) SetJoining(joining bool) {
	if l.joiningKnown.Store(true); l.joining.exists.Load() == joining {
		return
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	files, path := l.location.files, l.location.filePath(joiningName)
	// Errors are ignored: the file only matters after a restart, and no record is lost by its absence or presence.
	if joining {
		_ = l.writer.markBeforeAppend(&l.joining, func() error { return l.joining.create(files, path) })
	} else {
		_ = files.fs.Remove(path)
	}
	l.joining.exists.Store(joining)
}

// SetLeftoverAside is SetAside for a former replica of a partition that returns in a leader epoch. If the leader may
// lack its records, the folder is named like a copy of truncated ones, so that Strays lists it.
func (m *Manager) SetLeftoverAside(tp cluster.TopicPartition, epoch cluster.LeaderEpoch) error {
	return m.delete(tp, func(l *Log) error {
		d := l.location.dir()
		if err := l.keepTruncatedAsStray(); err != nil {
			return d.Fail(err)
		}
		kept := filepath.Join(d.Path, logdir.UniqueName(tp, logdir.StraySuffix))
		if _, end := l.LastEpoch(); leaderMayLack(l, epoch) {
			if err := cmp.Or(d.FS.MkdirAll(kept), d.FS.SyncDir(d.Path)); err != nil {
				return d.Fail(err)
			}
			kept = filepath.Join(kept, fmt.Sprintf(truncationFormat, m.nowMs(), l.LocalStartOffset(), l.HighWatermark(), end)+unprovenSuffix)
		}
		if err := cmp.Or(d.FS.Rename(l.Path(), kept), d.FS.SyncDir(filepath.Dir(kept)), d.FS.SyncDir(d.Path)); err != nil {
			return d.Fail(err)
		}
		m.logger.Warn("the folder of a former replica is set aside", "folder", kept)
		return nil
	})
}
