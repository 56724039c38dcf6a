package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

// A piece is what a replica has from an offset to next: a batch, missing records, or a gap.
type piece struct {
	batch   record.Batch
	unended bool             // the batch is transactional, and its marker was not read with it
	missing bool             // the offsets are in a hole, or outside of the replica's log
	damage  commitlog.Damage // where they are missing in the log under repair
	next    cluster.Offset
}

// A source reads one replica piece by piece.
type source struct {
	id      cluster.BrokerID
	read    func(from, end cluster.Offset) ([]piece, error) // at least one, and the last ends after from
	copy    commitlog.Copy                                  // of another replica; only without a failure
	failure error                                           // the first one is final

	from   cluster.Offset
	pieces []piece // adjacent, beginning at from
}

// at returns the piece that holds an offset.
func (s *source) at(offset, end cluster.Offset) (piece, error) {
	if offset < s.from {
		s.pieces = nil
	}
	for s.from = offset; s.failure == nil; {
		switch {
		case len(s.pieces) == 0:
			s.pieces, s.failure = s.read(offset, end)
		case s.pieces[0].next <= offset:
			s.pieces = s.pieces[1:]
		default:
			return s.pieces[0], nil
		}
	}
	return piece{}, fmt.Errorf("broker %d: %w", s.id, s.failure)
}

// piecesOf splits the result of a read. A record.Placeholder counts as a gap.
func piecesOf(batches []byte, from cluster.Offset) (pieces []piece, _ error) {
	next, whole := commitlog.WholeBatches(batches)
	if whole == 0 || next <= from {
		return nil, fmt.Errorf("it has returned no committed batch for offset %d", from)
	}
	for batch, err := range record.All(batches[:whole]) {
		if err == nil {
			err = batch.Check()
		}
		if err != nil {
			return nil, err
		}
		if from < batch.BaseOffset() {
			pieces = append(pieces, piece{next: batch.BaseOffset()})
		}
		from = batch.NextOffset()
		if batch.Count() == 0 && batch.ProducerID() == record.NoProducerID {
			batch = nil
		}
		pieces = append(pieces, piece{batch: batch, next: from})
	}
	ended := map[int64]bool{}
	for i, p := range slices.Backward(pieces) {
		if p.batch != nil && p.batch.Transactional() {
			id := p.batch.ProducerID()
			ended[id] = ended[id] || p.batch.Control()
			pieces[i].unended = !ended[id]
		}
	}
	return pieces, nil
}

func ownSource(self cluster.BrokerID, log *commitlog.Log) *source {
	return &source{id: self, read: func(from, end cluster.Offset) ([]piece, error) {
		slice, err := log.Read(from, fetchBytes, end, true)
		if damaged, ok := errors.AsType[*commitlog.DamageError](err); ok {
			d := damaged.Damage
			return []piece{{next: d.First}, {missing: true, damage: d, next: d.Next}}, nil
		}
		if err != nil {
			return nil, err
		}
		defer slice.Close()
		batches, err := slice.ReadAll()
		if err != nil {
			return nil, err
		}
		return piecesOf(batches, from)
	}}
}

var errSourceRepaired = errors.New("its own repair has changed it since this one began")

// otherSource reads a replica for as long as no further repair changes it. The gap of a later loss would pass for a
// cleaner's. A rewrite can remove a value that was read already, together with its tombstone.
func otherSource(ctx context.Context, id cluster.BrokerID, other peers.Partition, known cluster.Repairs, tiered bool, failure error) *source {
	s := &source{id: id, failure: failure}
	s.copy = func(from, _ cluster.Offset) ([]byte, cluster.Offset, error) {
		batches, committed, err := other.Fetch(ctx, from, fetchBytes)
		if err != nil {
			return nil, committed, err
		}
		// A replica notes a loss before it has the gap.
		if now, err := other.Repairs(ctx); err != nil || now.Rewrites != known.Rewrites || !slices.Equal(now.Losses, known.Losses) {
			return nil, committed, cmp.Or(err, errSourceRepaired)
		}
		return batches, committed, nil
	}
	s.read = func(from, end cluster.Offset) ([]piece, error) {
		batches, committed, err := s.copy(from, end)
		if errors.Is(err, kerr.OffsetOutOfRange) || (err == nil && committed <= from) {
			if first, err := firstOffsetOf(ctx, other, from, end); err != nil || first > from {
				return []piece{{missing: true, next: first}}, err
			}
		}
		switch {
		case err != nil:
			return nil, err
		case len(batches) == 0 && committed >= end && !tiered: // a tiered replica also answers like that during a download
			return []piece{{next: end}}, nil
		}
		return piecesOf(batches, from)
	}
	return s
}

// firstOffsetOf returns the first offset of a replica between from and next, or next. It goes from hole to hole,
// because a binary search can miss the records between two.
func firstOffsetOf(ctx context.Context, source peers.Partition, from, next cluster.Offset) (cluster.Offset, error) {
	for from < next {
		_, _, err := source.Fetch(ctx, from, 1)
		missing, named := errors.AsType[*peers.MissingError](err)
		switch {
		case named:
			from = missing.Next
		case err == nil:
			return unlessLogEnd(ctx, source, from, next)
		case errors.Is(err, kerr.OffsetOutOfRange):
			return searchStart(ctx, source, from, next)
		default:
			return from, err
		}
	}
	return next, nil
}

// unlessLogEnd returns an offset that a replica accepts, or next if its log ends there.
func unlessLogEnd(ctx context.Context, source peers.Partition, offset, next cluster.Offset) (cluster.Offset, error) {
	_, _, err := source.Fetch(ctx, offset+1, 1)
	switch {
	case errors.As(err, new(*peers.MissingError)):
		return offset, nil
	case errors.Is(err, kerr.OffsetOutOfRange):
		return next, nil
	}
	return offset, err
}

// searchStart is firstOffsetOf for Apache's brokers, which do not name their start in the error of a fetch.
func searchStart(ctx context.Context, source peers.Partition, from, next cluster.Offset) (first cluster.Offset, failure error) {
	inRange := func(offset cluster.Offset) bool {
		if failure != nil {
			return true
		}
		_, _, err := source.Fetch(ctx, offset, 1)
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			failure = err
		}
		return err == nil
	}
	first = from + cluster.Offset(sort.Search(int(next-from), func(i int) bool { return inRange(from + cluster.Offset(i)) }))
	if failure != nil || first == next {
		return first, failure
	}
	return unlessLogEnd(ctx, source, first, next)
}
