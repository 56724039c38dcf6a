package tiering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// A clone of a cluster has the same topic ids, catalog and settings, and would delete its original's objects. So each partition
// has a marker in the store, which names its owner. The leader writes it. Every replica reads it before it relies on new copies.
//
// Apache's brokers and earlier versions write none. An original cluster adopts such a partition if it finds the copies that its
// catalog lists. That also stops a broker with a wrong prefix, or with an empty mount point.

var (
	// errUnclaimed ends when an operator hands the copies over.
	errUnclaimed = errors.New("the copies have not been handed over to this cluster")
	errInherited = fmt.Errorf("%w: it has them from a restore or as a clone", errUnclaimed)
)

const wrongStoreRemedy = `check the bucket, key.prefix, the permissions and the mount, or continue without these copies with "understudy tier claim"`

// ownership is what a replica knows of its marker.
type ownership struct {
	trusted    atomic.Int64 // the copies below this offset were finished when the store was last found to be ours
	noted      atomic.Pointer[markedState]
	writing    turn
	undoSeenMs atomic.Int64 // see undo.go
}

// markedState is what a marker was made from. While it stays the same, neither the store nor the ensemble is asked.
type markedState struct {
	config               commitlog.LogConfig
	start                cluster.Offset
	reach                archive.Reach
	partitions, replicas int
}

type identity struct {
	archive.Owner
	readAt time.Time
}

// ensembleTimeout bounds a question to the ensemble.
const ensembleTimeout = 5 * time.Second

// self returns this cluster as an owner. The ensemble can be replaced under a running broker, so it is asked now and then.
func (t *Tier) self(ctx context.Context) (archive.Owner, error) {
	known, now := t.identity.Load(), t.Runner.Now()
	if known != nil && now.Sub(known.readAt) < 2*ensembleTimeout {
		return known.Owner, nil
	}
	ctx, cancel := t.Runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	copiedMs, err := t.Ensemble.CopiedAt(ctx, now.UnixMilli())
	if err != nil && known == nil {
		return archive.Owner{}, err
	} else if err != nil {
		copiedMs = known.CopiedMs
	}
	known = &identity{archive.Owner{Cluster: t.ClusterID, CopiedMs: copiedMs}, t.Runner.Now()}
	t.identity.Store(known)
	return known.Owner, nil
}

// ownMarker returns a partition's marker if its copies are this cluster's. For adopted ones it has only the owner.
func (t *Tier) ownMarker(ctx context.Context, id catalog.Partition) (archive.Marker, error) {
	self, err := t.self(ctx)
	if err != nil {
		return archive.Marker{}, err
	}
	marker, err := t.Archive.Markers().Read(ctx, id)
	switch {
	case archive.MayBeAbsent(err):
		return archive.Marker{Owner: self}, t.mayAdopt(ctx, id, self)
	case errors.Is(err, archive.ErrDamaged):
		err = fmt.Errorf("%w: %w", errUnclaimed, err)
	case err == nil && marker.Owner != self:
		err = fmt.Errorf("%w: they belong to %v, and this is %v", errUnclaimed, marker.Owner, self)
	}
	return marker, err
}

func (t *Tier) mayAdopt(ctx context.Context, id catalog.Partition, self archive.Owner) error {
	var samples []*catalog.Segment
	inherited := false
	err := t.feed.View(id, func(copies *catalog.Copies) {
		if all := copies.Finished(); len(all) > 0 {
			samples = []*catalog.Segment{all[len(all)-1], all[0]}
		}
		inherited = copies.Imported() || self.CopiedMs != 0 && len(someOf(copies.All)) > 0
	})
	for _, s := range samples {
		if err = t.Archive.Verify(ctx, *s); err == nil {
			break
		}
	}
	switch {
	case archive.MayBeAbsent(err):
		return fmt.Errorf("%w: the store shows neither the partition's marker nor its copies; %s", err, wrongStoreRemedy)
	case err == nil && inherited:
		return errInherited
	case err == nil && len(samples) == 0:
		return t.mayBegin(ctx, id, self)
	}
	return err
}

// mayBegin is for a partition without marker and copies. In a clone or a restored topic, it goes with the first partition.
// Otherwise a rehearsal would take it from the original, and leave its own records for the next restore.
func (t *Tier) mayBegin(ctx context.Context, id catalog.Partition, self archive.Owner) error {
	if err := t.recogniseStore(ctx); err != nil {
		return err
	}
	restored, err := t.wasRestored(ctx, id)
	if err != nil || !restored && self.CopiedMs == 0 {
		return err
	}
	first, err := t.newInventory().Marker(ctx, catalog.Partition{TopicID: id.TopicID})
	if err == nil && first.Owner != self && (restored || first.Owner != archive.Owner{} || t.wasTieredAtStart(id)) {
		return errInherited
	}
	return err
}

// wasTieredAtStart tells a clone's own new topics from those of an original that has written no markers.
func (t *Tier) wasTieredAtStart(id catalog.Partition) bool {
	log := t.Logs.Get(cluster.TopicPartition{Topic: id.Topic, Partition: id.Index})
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.atStart[log]
}

// wasRestored reports whether a restore has created a partition's topic. The leader epoch rules that out for most.
func (t *Tier) wasRestored(ctx context.Context, id catalog.Partition) (bool, error) {
	p, found := t.Metadata.Image().Partition(cluster.TopicPartition{Topic: id.Topic, Partition: id.Index})
	if id.Topic == "" || found && !p.LeaderEpoch.FollowsGap(0) {
		return false, nil
	}
	ctx, cancel := t.Runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	topics, err := t.Ensemble.TopicAssignments(ctx, []string{id.Topic}, false)
	return topics[id.Topic].FirstEpoch > 0, err
}

func (t *Tier) markedStateOf(p *partition) *markedState {
	state, image := &markedState{config: p.log.Config(), start: p.log.StartOffset()}, t.Metadata.Image()
	if one, found := image.Partition(p.log.TopicPartition()); found {
		state.partitions, state.replicas = len(image.Topic(p.id.Topic).Partitions), len(one.Replicas)
	}
	_ = t.view(p.log, func(copies *catalog.Copies, lineage catalog.Lineage) { // otherwise the marker keeps its reach
		if span, found := copies.At(lineage, copies.Uncopied(lineage)-1); found {
			state.reach = archive.ReachOf(span.Segment)
		}
	})
	return state
}

// keepMarker calls checkMarker if there are new copies to rely on, or the leader has something new to note.
func (t *Tier) keepMarker(ctx context.Context, p *partition) error {
	var unchecked bool
	err := t.view(p.log, func(copies *catalog.Copies, lineage catalog.Lineage) {
		lineage.LocalStart = max(lineage.LocalStart, cluster.Offset(p.trusted.Load()))
		_, unchecked = copies.At(lineage, lineage.LocalStart)
	})
	outdated := t.Replicas.Leads(p.log) && !reflect.DeepEqual(p.noted.Load(), t.markedStateOf(p))
	if unchecked || outdated || p.marking.failure.Load() != nil {
		return t.checkMarker(ctx, p, false)
	}
	return err
}

// checkMarker returns nil if the copies are this cluster's. A leader then writes the marker if it has changed, or as a probe.
func (t *Tier) checkMarker(ctx context.Context, p *partition, probe bool) error {
	if err := p.writing.take(ctx, t.Runner); err != nil {
		return err
	}
	defer p.writing.end()
	copied, err := t.uncopied(p.log)
	if err != nil {
		return err
	}
	marker, err := t.ownMarker(ctx, p.id)
	if errors.Is(err, errUnclaimed) || errors.Is(err, objectstore.ErrNotFound) {
		p.trusted.Store(0)
		p.noted.Store(nil)
	}
	if err != nil {
		return err
	}
	if p.trusted.Store(int64(copied)); !t.Replicas.Leads(p.log) {
		return nil
	}
	return t.updateMarker(ctx, p, marker, probe)
}

// updateMarker writes the present state of a partition into its marker. The caller has p.writing.
func (t *Tier) updateMarker(ctx context.Context, p *partition, old archive.Marker, always bool) error {
	state, next := t.markedStateOf(p), old
	if next.DeletedMs, next.LogStart = 0, state.start; state.partitions > 0 {
		next.Topic.Partitions, next.Topic.Replicas = int32(state.partitions), int16(state.replicas)
	}
	if state.reach.Exceeds(old.Reach) {
		next.Reach = state.reach
	}
	next.Undo = p.keptUndo(old.Undo, state.start)
	next.Names = append(slices.DeleteFunc(slices.Clone(old.Names), func(name string) bool { return name == p.id.Topic }), p.id.Topic)
	if settings := t.settingsOf(ctx, p.id.Topic, &state.config); settings != nil {
		next.Topic.Settings = settings
	} else if state.config.Tiered {
		state = nil // copying continues without the ensemble, and keepMarker tries again
	}
	if always || !reflect.DeepEqual(next, old) {
		if err := t.Archive.Markers().Write(ctx, p.id, next); err != nil {
			return err
		}
	}
	p.noted.Store(state)
	return nil
}

// settingsOf returns TopicShape.Settings, or nil if they are unreadable or gone, as during a deletion.
func (t *Tier) settingsOf(ctx context.Context, topic string, config *commitlog.LogConfig) map[string]string {
	ctx, cancel := t.Runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	settings, err := t.Ensemble.TopicConfig(ctx, topic)
	if err != nil || len(settings) == 0 {
		return nil
	}
	maps.DeleteFunc(settings, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") })
	inEffect := func(key string, total, local int64) { // another cluster has other defaults
		if settings[key] = strconv.FormatInt(total, 10); local != total {
			settings["local."+key] = strconv.FormatInt(local, 10)
		}
	}
	inEffect("retention.ms", config.RetentionMs, config.LocalRetentionMs)
	inEffect("retention.bytes", config.RetentionBytes, config.LocalRetentionBytes)
	return settings
}
