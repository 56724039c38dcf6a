package broker

import (
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"understudy/internal/platform/descriptors"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/registry"
)

// filesOfAPartition is how many files are open for a partition that is written to: the segment and
// its indexes.
const filesOfAPartition = 3

// checkDescriptors warns if the limit of file descriptors is low for the number of partitions. All
// partitions still work, but the broker closes and opens their files repeatedly, and refuses
// connections sooner.
func (b *Broker) checkDescriptors(partitions int) {
	limit, wanted := descriptors.Limit(), int64(2*filesOfAPartition*partitions+1000)
	if limit >= 0 && limit < wanted {
		b.logger.Warn("the limit of file descriptors is low for this many partitions: raise it (ulimit -n, or LimitNOFILE in the systemd unit)",
			"limit", limit, "partitions", partitions, "wanted", wanted)
	}
}

// failedDirs has the clean paths of the log directories that have failed. They count as failed
// until the broker restarts.
type failedDirs struct {
	mu      sync.Mutex
	dirs    map[string]bool
	hosting bool // partitions may be hosted
}

func (f *failedDirs) beginHosting() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosting = true
}

func (f *failedDirs) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.dirs)
}

func (f *failedDirs) add(dir string) (count int, hosting bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dirs == nil {
		f.dirs = map[string]bool{}
	}
	f.dirs[dir] = true
	return len(f.dirs), f.hosting
}

func (f *failedDirs) has(dir string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dirs[filepath.Clean(dir)]
}

// logDirFailed is called by the log, which may hold its locks. From then on the directory's
// partitions return KAFKA_STORAGE_ERROR. The broker reports the failure to the controller. The
// controller sends LeaderAndIsr for all partitions of this broker, and learns from the response
// which replicas are offline. If the last directory fails, the broker cannot continue.
func (b *Broker) logDirFailed(dir string, cause error) {
	count, hosting := b.failed.add(dir)
	switch {
	case count >= len(b.config.LogDirs):
		b.fail(fmt.Errorf("the last log directory %s failed: %w", dir, cause))
	case !hosting || b.stopping.Load(): // the controller sends all partitions after the broker has registered
	default:
		b.background.Do(func() {
			b.replicas.LogDirFailed(dir)
			b.reportLogDirFailure(dir)
		})
	}
}

// logDirHasRoom has the controller send all partitions again, so that the missing replicas are created. Kafka's only
// way to ask for that is the report of a failure, which names no directory.
func (b *Broker) logDirHasRoom(dir string) {
	b.background.Do(func() { b.reportLogDirFailure(dir) })
}

const reportTimeout = 2 * time.Second

// reportLogDirFailure retries until the ensemble has stored the report, because producers wait for
// the election.
func (b *Broker) reportLogDirFailure(dir string) {
	for retry := registry.Retry(); !b.stopping.Load(); background.Sleep(b.running, b.runner, retry.Next()) {
		ctx, cancel := b.runner.WithTimeout(b.running, reportTimeout)
		err := b.registry.ReportLogDirFailure(ctx, b.id)
		cancel()
		if err == nil {
			return
		}
		b.logger.Warn("cannot report the failed log directory to the controller; trying again", "dir", dir, "error", err)
	}
}
