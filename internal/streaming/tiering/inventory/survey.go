package inventory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// unusableMax bounds the copies that a report names.
const unusableMax = 10

// Survey is what a store holds of one partition.
type Survey struct {
	Marker   archive.Marker
	Copies   []*catalog.Segment // the whole ones
	Unusable []string           // why others are left out
	// Short is not nil if the store has not listed the copy that the marker names, nor a further one.
	Short error
}

func (s *Survey) leaveOut(one *catalog.Segment, cause error) {
	if len(s.Unusable) < unusableMax {
		s.Unusable = append(s.Unusable, fmt.Sprintf("segment %d (%s): %v", one.First, one.ID, cause))
	}
}

// Survey looks under all names that a partition's topic has had. It reads the manifests of the copies that the catalog
// has not listed.
func (r *Reader) Survey(ctx context.Context, p catalog.Partition, names []string, listed map[catalog.SegmentID]catalog.Copy) (*Survey, error) {
	marker, err := r.Marker(ctx, p)
	if err != nil {
		return nil, err
	}
	survey := &Survey{Marker: marker}
	var found []catalog.Segment
	for _, p.Topic = range slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, marker.Names)))) {
		whole, partial, err := r.Archive.Copies(ctx, p)
		if err != nil {
			return nil, err
		}
		found = append(found, whole...)
		for i := range partial {
			survey.leaveOut(&partial[i], errors.New("some of its objects are missing, as after an interrupted upload"))
		}
	}
	found = slices.DeleteFunc(found, func(s catalog.Segment) bool { // attempts that their leader has given up
		return listed[s.ID].State == catalog.DeletionStarted && listed[s.ID].HiddenMs == 0
	})
	damage := make([]error, len(found))
	err = r.each(len(found), func(i int) (err error) {
		defer r.Segments.Add(1)
		if known, isListed := listed[found[i].ID]; isListed {
			found[i] = *known.Segment
		} else if found[i], err = describe(ctx, r.Archive, found[i]); archive.Unusable(err) {
			damage[i], err = err, nil
		}
		return err
	})
	reach := marker.Reach
	reached := reach.Next <= marker.LogStart
	for i := range found {
		if damage[i] != nil {
			reached = reached || cluster.Offset(found[i].First) == reach.First
			survey.leaveOut(&found[i], damage[i])
		} else {
			reached = reached || !reach.Exceeds(archive.ReachOf(&found[i]))
			survey.Copies = append(survey.Copies, &found[i])
		}
	}
	if !reached {
		survey.Short = fmt.Errorf("its marker names copies up to offset %d, and the store does not list the last of them; "+
			"put missing objects back, or remove the delete markers of a bucket with versions", reach.Next-1)
	}
	return survey, err
}

// End finds the furthest copy after which a log can continue, and removes further ones from the survey. It returns nil
// if the survey has no copy.
func (r *Reader) End(ctx context.Context, s *Survey) (last *catalog.Segment, after commitlog.Beginning, err error) {
	for tries := 0; len(s.Copies) > 0 && tries < unusableMax; tries++ { // more than a few mean a wrong store or key
		last = slices.MaxFunc(s.Copies, catalog.Further)
		// A running producer is ahead of the last copy, and librdkafka takes a gap in its sequence for fatal.
		if after, err = beginningAfter(ctx, r.Archive, last, producers.OnlyTransactions); !archive.Unusable(err) {
			break
		}
		s.leaveOut(last, err)
		s.Copies = slices.DeleteFunc(s.Copies, func(one *catalog.Segment) bool { return one == last })
	}
	return last, after, err
}

// Plan returns the copies that extend a lineage, and describes the outcome. With undelete they reach below its start.
func (s *Survey) Plan(l catalog.Lineage, undelete bool) (catalog.Chain, cluster.RestoredPartition) {
	unlimited := l
	unlimited.Start = 0
	longest := catalog.ChainOf(s.Copies, unlimited)
	chain := longest
	if !undelete {
		chain = catalog.ChainOf(s.Copies, l)
	}
	outcome := cluster.RestoredPartition{
		Start: chain.Start, End: max(l.End, l.Start), LastEpoch: l.EpochAt(l.End), Segments: len(chain.Spans),
		Diverged: chain.Diverged, Unusable: s.Unusable,
	}
	for _, span := range longest.Spans {
		outcome.Deleted += int64(max(0, min(span.Next, chain.Start)-span.From))
	}
	for _, span := range slices.Backward(chain.Spans) {
		outcome.Bytes, outcome.OldestMs = outcome.Bytes+int64(span.Segment.Size), span.Segment.MaxTimestamp
	}
	if first := min(chain.Start, l.LocalStart); l.Start < first && s.Marker.Owner != (archive.Owner{}) {
		outcome.Gaps = append(outcome.Gaps, [2]cluster.Offset{l.Start, first})
	}
	for before, next := range chain.Gaps {
		outcome.Gaps = append(outcome.Gaps, [2]cluster.Offset{before.Next, next})
	}
	return chain, outcome
}

// BeginningAfter downloads what a log needs to continue after a copy.
func BeginningAfter(ctx context.Context, store archive.Archive, s *catalog.Segment) (commitlog.Beginning, error) {
	return beginningAfter(ctx, store, s, slices.Clip)
}

func beginningAfter(ctx context.Context, store archive.Archive, s *catalog.Segment, edit func([]byte) []byte) (commitlog.Beginning, error) {
	var epochs, snapshot []byte
	object, err := store.Open(ctx, *s)
	if err == nil {
		epochs, err = object.Index(ctx, archive.LeaderEpochs)
	}
	if err == nil {
		snapshot, err = object.Index(ctx, archive.ProducerSnapshot)
	}
	if err != nil {
		return commitlog.Beginning{}, err
	}
	beginning, err := commitlog.NewBeginning(s.Next(), epochs, edit(snapshot))
	if err != nil {
		err = fmt.Errorf("%w: remote segment %d (%s): %w", archive.ErrDamaged, s.First, s.ID, err)
	}
	return beginning, err
}
