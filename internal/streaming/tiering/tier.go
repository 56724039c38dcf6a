// Package tiering moves closed segments to an object store, and serves them from there (KIP-405). It has the loops. Package
// catalog decides, feed keeps it current, archive lays out the objects, remote reads them, and inventory finds them
// for a restore.
//
// # What holds
//
//  1. A replica deletes a local segment only if the catalog has finished copies of its own lineage for all of its offsets. A copy
//     is finished when its batches were checked, and the store has confirmed them. The catalog shows only events that all
//     in-sync replicas of __remote_log_metadata have fsynced.
//  2. A copy of the log's records is deleted only below the log start, after all in-sync replicas have saved that start. So a
//     leader that has been replaced deletes nothing.
//  3. The copies of a topic are deleted only after the controller has ordered the deletion of that topic id. A topic that is
//     merely unknown keeps them.
//  4. Only the tasks of this package and of remote wait for the store. They hold no lock then, and do not count as a disk's work.
//  5. Nothing is copied, trimmed or removed before the store has shown that the partition's copies are this cluster's (owner.go).
//  6. The objects of a finished copy stay for Config.DeleteDelay after its deletion, so that restore.go can undo that.
package tiering

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
	"understudy/internal/streaming/tiering/remote"
)

// Replicas is a replication.Manager.
type Replicas interface {
	Hosted(cluster.TopicPartition) bool
	Leads(*commitlog.Log) bool
	RaiseStart(log *commitlog.Log, to cluster.Offset, done func(error))
	WakeReaders(cluster.TopicPartition)
	Held(*commitlog.Log) (cluster.LeaderEpoch, bool)
	Release(log *commitlog.Log, epoch cluster.LeaderEpoch, prepare func() error) error
	LowerStart(log *commitlog.Log, to cluster.Offset) error
	FollowLowerStart(log *commitlog.Log, hasCopy func(cluster.Offset) bool) error
}

// Ensemble is a registry.Registry.
type Ensemble interface {
	CopiedAt(ctx context.Context, nowMs int64) (int64, error)
	TopicConfig(ctx context.Context, topic string) (map[string]string, error)
	TopicAssignments(ctx context.Context, topics []string, watch bool) (map[string]cluster.TopicAssignment, error)
}

// Broker has the parts of a broker that a Tier uses.
type Broker struct {
	Self      cluster.BrokerID
	ClusterID string
	Ensemble  Ensemble
	Archive   archive.Archive
	Logs      *commitlog.Manager
	Replicas  Replicas
	Metadata  *metadata.Cache
	Peers     peers.Network
	Runner    background.Runner // Close stops it
	UUID      func() [16]byte   // nil: from the operating system
	Logger    *slog.Logger

	InitialDelay time.Duration               // log.initial.task.delay.ms
	MetadataSize func(context.Context) int32 // feed.Config.Size
}

// Tier is the tiered storage of one broker. It is a replication.Tier.
type Tier struct {
	Broker
	config              Config
	started             time.Time
	feed                *feed.Feed
	reader              *remote.Reader
	copyRate, fetchRate *quota.Rate
	fetchWait           atomic.Int64
	counts              counts

	// Local retention has workers of its own, so that it makes room while the store hangs. So have deletions, which can
	// wait long for a follower.
	copyWork, deleteWork, diskWork  pool
	markWork, auditWork, resumeWork pool
	tasks                           tasks
	identity                        atomic.Pointer[identity]
	storeSeen                       atomic.Pointer[time.Time] // see mount.go
	createTopic                     func(done func(error))
	loaded                          queue.Signal
	creation                        atomic.Pointer[failure] // of __remote_log_metadata

	mu         sync.Mutex
	partitions map[*commitlog.Log]*partition
	deletions  []*deletion
	atStart    map[*commitlog.Log]bool      // the logs that were on the disks, except those that have been seen untiered
	unclean    map[*commitlog.Log]time.Time // see waitsForStore
}

// partition is a replica of a tiered topic.
type partition struct {
	log     *commitlog.Log
	id      catalog.Partition
	running context.Context // ends when the log is gone
	stop    context.CancelFunc

	since time.Time // this process has known the log

	copying, expiring, trimming, marking, auditing, resuming job

	attempts // belong to copying
	ownership
	audited  cluster.Offset // where auditing continues
	starting turn           // to move the log start, and to delete or revive copies
	whole    atomic.Bool    // the log is known not to end before its copies

	readFailure atomic.Pointer[failure]
}

// New returns a tier that serves reads. It copies and deletes nothing before Start.
func New(config Config, b Broker) *Tier {
	const storeWorkers, diskWorkers, quotaSamples = 8, 4, 11
	if b.UUID == nil {
		b.UUID = func() (id [16]byte) { _, _ = rand.Read(id[:]); return id } // it never fails
	}
	t := &Tier{
		Broker: b, config: config, started: b.Runner.Now(), loaded: queue.NewSignal(), partitions: map[*commitlog.Log]*partition{},
		copyRate: quota.NewRate(quotaSamples, time.Second), fetchRate: quota.NewRate(quotaSamples, time.Second),
		copyWork:   pool{runner: b.Runner, interval: config.Interval, free: storeWorkers},
		deleteWork: pool{runner: b.Runner, interval: config.Interval, free: storeWorkers},
		diskWork:   pool{runner: b.Runner, interval: config.Interval, free: diskWorkers},
		markWork:   pool{runner: b.Runner, free: storeWorkers},
		auditWork:  pool{runner: b.Runner, interval: config.Interval, free: 1},
		resumeWork: pool{runner: b.Runner, free: storeWorkers},
	}
	t.counts.values, t.tasks.byTicket = map[series]int64{}, map[string]*task{}
	t.SetLimits(config.CopyRate, config.FetchRate, config.FetchWait)
	t.feed = feed.New(feed.Config{
		Size: b.MetadataSize, Self: b.Self, Metadata: b.Metadata, Peers: b.Peers, Runner: b.Runner, Logger: b.Logger, OnLoaded: t.loaded.Wake,
		Hosts: t.hosts, Cache: catalogFiles{b.Logs},
	})
	t.reader = remote.New(remote.Config{Archive: b.Archive, Find: t.find, Runner: b.Runner, Memory: config.Memory, OnDownload: t.downloaded})
	t.loadDeletions()
	t.atStart, t.unclean = map[*commitlog.Log]bool{}, map[*commitlog.Log]time.Time{}
	for _, log := range b.Logs.All() {
		t.atStart[log] = true
	}
	return t
}

// SetLimits replaces CopyRate, FetchRate and FetchWait of the Config.
func (t *Tier) SetLimits(copyRate, fetchRate int64, fetchWait time.Duration) {
	if t != nil {
		t.copyRate.SetLimit(cmp.Or(copyRate, quota.Unlimited))
		t.fetchRate.SetLimit(cmp.Or(fetchRate, quota.Unlimited))
		t.fetchWait.Store(int64(fetchWait))
	}
}

// Start begins the background work. createTopic creates __remote_log_metadata, when the first partition needs it.
func (t *Tier) Start(createTopic func(done func(error))) {
	t.createTopic = createTopic
	t.Runner.Go(func(ctx context.Context) {
		if err := t.Archive.Check(ctx); err != nil && ctx.Err() == nil {
			t.Logger.Warn("tiered storage fails; trying again", "to", "reach the store", "error", err)
		}
	})
	t.Runner.Go(func(ctx context.Context) {
		for tick := time.Second; t.Runner.Wait(ctx, t.Runner.NextTick(t.Runner.Now(), min(t.config.Interval, tick)), t.loaded.Ready()); {
			all := t.discover(ctx)
			if tick = time.Second; t.scheduleResumes(all) {
				tick /= 20
			}
			var err error
			if image := t.Metadata.Image(); len(all) > 0 && image.Complete() && image.Topic(feed.Topic) == nil {
				err = t.await(ctx, createTopic)
			}
			t.noteCreation(err)
			t.schedule(all)
			t.scheduleDeletions()
			t.counts.forgetDeleted(t.Metadata.Image())
		}
	})
}

// await makes a call that ends with a callback.
func (t *Tier) await(ctx context.Context, call func(done func(error))) error {
	var result error
	ended := make(chan struct{})
	call(func(err error) { result = err; close(ended) })
	if !t.Runner.Wait(ctx, time.Time{}, ended) {
		return ctx.Err()
	}
	return result
}

// Close ends the background work and the calls to the store.
func (t *Tier) Close() {
	if t == nil {
		return
	}
	t.Runner.Stop()
	t.Runner.Join()
	t.feed.Close()
}

func idOf(log *commitlog.Log) catalog.Partition {
	tp := log.TopicPartition()
	return catalog.Partition{Topic: tp.Topic, TopicID: log.TopicID(), Index: tp.Partition}
}

// lineageOf reads the end before the epochs, so that no record counts for an epoch that was over.
func lineageOf(log *commitlog.Log) catalog.Lineage {
	l := catalog.Lineage{End: log.EndOffset()}
	l.Epochs = log.Epochs()
	l.Start, l.LocalStart = log.StartOffset(), log.LocalStartOffset()
	return l
}

// view calls look with the copies of a log, or returns feed.ErrLoading.
func (t *Tier) view(log *commitlog.Log, look func(*catalog.Copies, catalog.Lineage)) error {
	lineage := lineageOf(log)
	return t.feed.View(idOf(log), func(copies *catalog.Copies) { look(copies, lineage) })
}

// discover returns the hosted partitions that are or were tiered, and ends the work for those that have gone.
func (t *Tier) discover(ctx context.Context) (all []*partition) {
	logs := t.Logs.All()
	t.mu.Lock()
	defer t.mu.Unlock()
	gone := maps.Clone(t.partitions)
	for _, log := range logs {
		p := t.partitions[log]
		if t.atStart[log] && t.Replicas.Hosted(log.TopicPartition()) && !log.Config().Tiered {
			delete(t.atStart, log)
		}
		_, held := t.Replicas.Held(log)
		concerned := p != nil || held || log.Config().Tiered || log.EverHadRemote()
		if !concerned || log.Failed() != nil || !t.Replicas.Hosted(log.TopicPartition()) || log.TopicID().IsZero() {
			continue
		}
		if p == nil {
			p = t.newPartition(ctx, log)
			t.partitions[log] = p
		}
		all = append(all, p)
		delete(gone, log)
	}
	for log, p := range gone {
		p.stop()
		delete(t.partitions, log)
		delete(t.unclean, log)
		delete(t.atStart, log)
	}
	maps.DeleteFunc(t.atStart, func(log *commitlog.Log, _ bool) bool { // deleted before it was discovered
		return t.partitions[log] == nil && t.Logs.Get(log.TopicPartition()) != log
	})
	return all
}

func (t *Tier) newPartition(ctx context.Context, log *commitlog.Log) *partition {
	p := &partition{log: log, id: idOf(log), since: t.Runner.Now(), audited: cluster.NoOffset}
	p.running, p.stop = context.WithCancel(ctx)
	patient := objectstore.Patient(p.running)
	logger := t.Logger.With("topic", p.id.Topic, "partition", p.id.Index)
	p.copying.init("copy a segment", logger, func(context.Context) (bool, error) { return t.copyNext(p.running, p) })
	p.expiring.init("delete remote segments", logger, func(context.Context) (bool, error) { return t.expire(patient, p) })
	p.trimming.init("delete local segments", logger, func(context.Context) (bool, error) { return false, t.trim(p) })
	p.marking.init("use the store", logger, func(context.Context) (bool, error) {
		return false, cmp.Or(t.followLowerStart(p), t.keepMarker(p.running, p))
	})
	p.auditing.init(cluster.TierToAudit, logger, func(context.Context) (bool, error) { return false, t.audit(patient, p) })
	p.resuming.init(cluster.TierToResume, logger, func(context.Context) (bool, error) { return false, t.resume(patient, p) })
	return p
}

func (t *Tier) schedule(all []*partition) {
	for _, p := range all {
		if t.feed.View(p.id, func(*catalog.Copies) {}) != nil {
			continue
		}
		t.markWork.offer(&p.marking)
		t.diskWork.offer(&p.trimming)
		if t.Replicas.Leads(p.log) {
			t.copyWork.offer(&p.copying)
			t.deleteWork.offer(&p.expiring)
			t.auditWork.offer(&p.auditing)
		}
	}
}

// trim applies local retention, on every replica.
func (t *Tier) trim(p *partition) error {
	var lost []cluster.EpochStart
	var below cluster.Offset
	var epoch cluster.LeaderEpoch
	err := t.view(p.log, func(copies *catalog.Copies, lineage catalog.Lineage) {
		lost, below = copies.LostEpochs(lineage), min(copies.Uncopied(lineage), max(cluster.Offset(p.trusted.Load()), lineage.LocalStart))
		epoch = lineage.EpochAt(below - 1)
		p.log.NoteCopied(copies.Uncopied(lineage))
	})
	if err != nil {
		return err
	}
	p.log.LearnRemoteEpochs(lost)
	t.Replicas.WakeReaders(p.log.TopicPartition()) // the first time, they have waited for the catalog
	return p.log.DropCopied(below, epoch)
}
