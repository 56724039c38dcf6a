package commitlog

import (
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/platform/metric"
)

// metrics has the metrics of all log directories together.
type metrics struct {
	fsyncs          metric.Times // of segment files
	longestSync     atomic.Int64 // see TakeLongestSync
	found, repaired metric.Counts[damageKind]
}

func (f *metrics) synced(took time.Duration) {
	f.fsyncs.Add(took)
	for longest := f.longestSync.Load(); int64(took) > longest; longest = f.longestSync.Load() {
		if f.longestSync.CompareAndSwap(longest, int64(took)) {
			return
		}
	}
}

// TakeLongestSync returns the time of the longest fsync of a segment that has ended since the last call.
func (m *Manager) TakeLongestSync() time.Duration {
	return time.Duration(m.metrics.longestSync.Swap(0))
}

// damageKind is what was damaged.
type damageKind string

const (
	damagedRecords    damageKind = "records"    // batches, which are repaired from another replica
	damagedIndex      damageKind = "index"      // files that are rebuilt from the batches
	damagedCheckpoint damageKind = "checkpoint" // small files that are rebuilt, or that the broker can do without
)

// rebuilt counts a damaged file that is repaired immediately.
func (f *metrics) rebuilt(kind damageKind) {
	f.found.Add(kind, 1)
	f.repaired.Add(kind, 1)
}

// Metrics returns the metrics of the disks, and of the damage that the broker has found on them.
func (m *Manager) Metrics() []metric.Metric {
	kinds := []damageKind{damagedRecords, damagedIndex, damagedCheckpoint}
	fsyncs, unrepaired := m.metrics.fsyncs.Read(), 0
	for _, l := range m.All() {
		unrepaired += len(l.Damages())
	}
	var ages []metric.Metric
	for k := range m.usableKeepers {
		ages = append(ages, metric.Metric{
			Name: "understudy_log_dir_unflushed_seconds", Value: k.flusher.age().Seconds(), Labels: []metric.Label{{Name: "dir", Value: k.dir.Path}},
		})
	}
	return slices.Concat(
		ages,
		m.metrics.found.Metrics("understudy_damage_found_total", "kind", kinds...),
		m.metrics.repaired.Metrics("understudy_damage_repaired_total", "kind", kinds...),
		m.dirs.SpaceMetrics(),
		[]metric.Metric{
			{Name: "understudy_damage_unrepaired", Value: float64(unrepaired)},
			{Name: "kafka_log_logflushstats_logflushrateandtimems", Kind: metric.Summary, Times: &fsyncs},
		})
}
