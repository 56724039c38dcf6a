// Package inventory finds out what a store holds, without a catalog, and what a restore can make of it. It changes nothing.
package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// callsAtOnce is how many objects a Reader asks for at the same time.
const callsAtOnce = 32

// Reader examines a store.
type Reader struct {
	Archive  archive.Archive
	Runner   background.Runner
	Segments atomic.Int64 // examined so far
}

// each is Runner.Each for calls that can fail. It starts none after the first error.
func (r *Reader) each(count int, do func(i int) error) error {
	var failed atomic.Pointer[error]
	r.Runner.Each(count, callsAtOnce, func(i int) {
		if failed.Load() != nil {
			return
		}
		if err := do(i); err != nil {
			failed.CompareAndSwap(nil, &err)
		}
	})
	return *cmp.Or(failed.Load(), new(error))
}

// Marker returns a partition's marker, or the zero one if that is missing.
func (r *Reader) Marker(ctx context.Context, p catalog.Partition) (archive.Marker, error) {
	marker, err := r.Archive.Markers().Read(ctx, p)
	switch {
	case archive.MayBeAbsent(err):
		err = nil
	case errors.Is(err, archive.ErrDamaged):
		err = fmt.Errorf("%w; put an earlier version back, or delete it to do without the log start and the end that it names", err)
	}
	return marker, err
}

// Topics describes the topics that have or had one of some names or ids, or all topics, as a cluster sees them.
func (r *Reader) Topics(ctx context.Context, wanted []string, self archive.Owner) ([]cluster.StoredTopic, error) {
	folders, err := r.Archive.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := r.markedTopics(ctx, self)
	if err != nil {
		return nil, err
	}
	for _, p := range folders {
		t := cmp.Or(topics[p.TopicID], &cluster.StoredTopic{ID: p.TopicID.String()})
		if topics[p.TopicID], t.Partitions = t, max(t.Partitions, p.Index+1); !slices.Contains(t.Names, p.Topic) {
			t.Names = append([]string{p.Topic}, t.Names...)
		}
	}
	maps.DeleteFunc(topics, func(_ cluster.TopicID, t *cluster.StoredTopic) bool {
		return len(t.Names) == 0 || len(wanted) > 0 && !slices.ContainsFunc(wanted, t.IsCalled)
	})
	folders = slices.DeleteFunc(folders, func(p catalog.Partition) bool { return topics[p.TopicID] == nil })
	counts := make([]int, len(folders))
	err = r.each(len(folders), func(i int) error {
		whole, _, err := r.Archive.Copies(ctx, folders[i])
		counts[i] = len(whole)
		r.Segments.Add(int64(len(whole)))
		return err
	})
	for i, p := range folders {
		topics[p.TopicID].Segments += counts[i]
	}
	var list []cluster.StoredTopic
	for _, t := range topics {
		list = append(list, *t)
	}
	slices.SortFunc(list, func(a, b cluster.StoredTopic) int {
		return cmp.Or(cmp.Compare(a.Name(), b.Name()), cmp.Compare(a.DeletedMs, b.DeletedMs), cmp.Compare(a.ID, b.ID))
	})
	return list, err
}

// markedTopics takes each topic from its first whole marker. It is ours if all are.
func (r *Reader) markedTopics(ctx context.Context, self archive.Owner) (map[cluster.TopicID]*cluster.StoredTopic, error) {
	marked, err := r.Archive.Markers().List(ctx)
	if err != nil {
		return nil, err
	}
	markers := make([]archive.Marker, len(marked))
	err = r.each(len(marked), func(i int) (err error) {
		markers[i], err = r.Marker(ctx, marked[i])
		if errors.Is(err, archive.ErrDamaged) || errors.Is(err, archive.ErrWithheld) { // it stops only its own topic, in Survey
			return nil
		}
		return err
	})
	topics := map[cluster.TopicID]*cluster.StoredTopic{}
	for i, m := range markers {
		if m.Owner == (archive.Owner{}) {
			continue
		}
		id := marked[i].TopicID
		t := cmp.Or(topics[id], &cluster.StoredTopic{ID: id.String(), Names: m.Names, TopicShape: m.Topic, Ours: true})
		t.Partitions, t.DeletedMs = max(t.Partitions, m.Topic.Partitions, marked[i].Index+1), max(t.DeletedMs, m.DeletedMs)
		if topics[id] = t; t.Ours {
			t.Owner, t.Ours = m.Owner.String(), m.Owner == self
		}
	}
	return topics, err
}
