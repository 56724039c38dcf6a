package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

var errStoreMayHave = errors.New("tiered storage may have the records")

// A salvage fills a hole within a leader's log with what any replica has of it: their segments, and so their holes, can
// begin at different offsets. It leaves out the rest, so that consumers continue, as with Apache's broker. Followers with a
// hole then copy the result. No replica deletes a record because of it.
//
// For a compacted log it is the last resort: a deleted key can return if the pieces are from different cleanings.
type salvage struct {
	*Repairer
	log     *commitlog.Log
	hole    commitlog.Damage
	other   peers.Partition
	asked   []cluster.BrokerID
	refusal error // why nothing may be left out; nil if it may

	lostFrom, lostNext cluster.Offset // enclose what was left out
}

func (r *Repairer) salvage(ctx context.Context, log *commitlog.Log, state State, other peers.Partition, hole commitlog.Damage, tried *attempts) error {
	s := &salvage{Repairer: r, log: log, hole: hole, other: other, lostFrom: hole.Next}
	_, s.refusal = r.mayGiveUp(ctx, log, state, other, hole, tried)
	if log.Repairer().StoreMayHave(hole) {
		s.refusal = errStoreMayHave
	}
	s.asked = r.others(state, tried.absent)
	err := log.Repairer().RepairShortened(hole, math.MaxInt64, func(from cluster.Offset) ([]byte, cluster.Offset, error) {
		batches, err := s.read(ctx, from)
		return batches, hole.Next, err
	})
	if err == nil && s.lostFrom < s.lostNext {
		log.Repairer().NoteLoss(s.lostFrom, s.lostNext)
		r.Logger.Error("no running replica has a missing segment; consumers skip its records", "topic", other.TP.Topic,
			"partition", other.TP.Partition, "from", s.lostFrom, "next", s.lostNext, "down", tried.absent)
	}
	return err
}

// read returns the first batches that any replica has from an offset on; none if the rest of the hole is lost.
func (s *salvage) read(ctx context.Context, from cluster.Offset) (best []byte, err error) {
	if from < s.hole.First {
		if own, err := s.readOwn(from); err == nil {
			return own, nil
		}
	}
	next, refusal := s.hole.Next, s.refusal
	for _, id := range s.asked {
		err := s.visit(ctx, id, s.other, func(source peers.Partition) error {
			batches, first, err := s.readOther(ctx, source, from)
			if err == nil && first < next {
				best, next = batches, first
			}
			return err
		})
		if next <= from {
			return best, nil
		}
		refusal = cmp.Or(refusal, err)
	}
	if refusal == nil && from < s.hole.First {
		refusal = fmt.Errorf("offset %d before the hole is unreadable, too", from)
	}
	s.lostFrom, s.lostNext = min(s.lostFrom, from), max(s.lostNext, next)
	return best, refusal
}

func (s *salvage) readOwn(from cluster.Offset) ([]byte, error) {
	slice, err := s.log.Read(from, fetchBytes, s.hole.First, true)
	if err != nil {
		return nil, err
	}
	defer slice.Close()
	return slice.ReadAll()
}

// readOther returns a replica's first batches from an offset on. The replica lacks the records between from and first.
func (s *salvage) readOther(ctx context.Context, source peers.Partition, from cluster.Offset) (batches []byte, first cluster.Offset, err error) {
	first = from
	batches, committed, err := source.Fetch(ctx, first, fetchBytes)
	if errors.Is(err, kerr.OffsetOutOfRange) || (err == nil && committed <= from) {
		first, err = firstOffsetOf(ctx, source, from, s.hole.Next)
		if err != nil || first == s.hole.Next {
			return nil, first, err
		}
		batches, committed, err = source.Fetch(ctx, first, fetchBytes)
	}
	_, whole := commitlog.WholeBatches(batches)
	switch {
	case err != nil:
		return nil, first, err
	case whole == 0 && committed < s.hole.Next:
		return nil, first, fmt.Errorf("a replica does not know yet that offset %d is committed", first)
	case s.log.Config().Compact: // its gaps are no loss
		return batches, first, nil
	case whole == 0:
		return nil, s.hole.Next, nil
	}
	return batches, max(first, record.Batch(batches).BaseOffset()), nil
}
