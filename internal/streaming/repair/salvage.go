package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/compaction"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

// lossesMax bounds the losses that one salvage notes. The last one encloses all further ones.
const lossesMax = 16

var (
	errStoreMayHave = errors.New("tiered storage may have the records")
	errLeaderLacks  = errors.New("the leader has neither returned the records nor given them up")
	errNoCopy       = errors.New("no running replica has the records")
)

// A salvage writes segments again, from what the log and all running replicas have: their segments, and so their holes,
// can begin at different offsets. The leader gives the rest of a hole up, so that consumers continue, as with Apache's
// broker. Followers with that hole then leave the same out.
//
// A record that the log can read stays, unless another replica's cleaner has removed it. A gap shows that only in a log
// that is cleaned, and only where no replica has noted a loss.
type salvage struct {
	log      *commitlog.Log
	repairer commitlog.Repairer
	state    State
	cleaned  bool
	own      *source
	others   []*source      // the leader first
	givenUp  []cluster.Loss // earlier, by any of them
	refusal  error          // why a leader must still wait for replicas that are down

	lost []cluster.Loss // what this salvage leaves out, ascending
}

// salvage repairs a damage for which no replica has the same bytes.
func (r *Repairer) salvage(ctx context.Context, s *salvage, other peers.Partition, damage commitlog.Damage, tried *attempts) error {
	s.cleaned, s.own, s.givenUp = s.repairer.Cleaned(), ownSource(r.Self, s.log), s.log.Losses()
	for _, id := range r.sources(s.state, tried.absent) {
		ask, hangUp, err := r.Connect(ctx, id)
		var repairs cluster.Repairs
		if err == nil {
			defer hangUp()
			other.Ask = ask
			repairs, err = other.Repairs(ctx)
			s.givenUp = append(s.givenUp, repairs.Losses...)
		}
		s.others = append(s.others, otherSource(ctx, id, other, repairs, s.log.Config().Tiered, err))
	}
	s.refusal = r.mayGiveUp(s, damage, tried)
	// A replica that returns would delete what is before its leader's start.
	if s.state.Leads && s.repairer.IsLostBeginning(damage) && len(tried.absent) == 0 {
		if err := s.skipBeginning(damage); err != nil || s.log.StartOffset() >= damage.Next {
			return err
		}
	}
	if err := s.rewrite(damage); err != nil {
		return err
	}
	for _, loss := range s.lost {
		r.Logger.Error("no running replica has a missing segment; consumers skip its records", "topic", other.TP.Topic,
			"partition", other.TP.Partition, "from", loss.From, "next", loss.Next, "down", tried.absent)
	}
	return nil
}

// skipBeginning moves the log start to the first offset of a hole that another replica has, or after the hole.
func (s *salvage) skipBeginning(hole commitlog.Damage) error {
	first := hole.Next
	var failure error
	for _, other := range s.others {
		found, err := other.at(s.log.StartOffset(), hole.Next)
		if err == nil && !found.missing {
			return nil
		}
		first, failure = min(first, found.next), cmp.Or(failure, err)
	}
	switch {
	case failure != nil:
		return failure
	case s.state.Committed < first:
		return commitlog.ErrMayDiverge
	}
	return s.repairer.SkipLostBeginning(first)
}

func (s *salvage) rewrite(damage commitlog.Damage) error {
	agreed, _ := s.state.agreed()
	if !s.cleaned || len(s.others) == 0 {
		return s.repairer.RepairSegment(damage, agreed, s.read)
	}
	if len(s.givenUp) == 0 { // one whole replica suffices
		for _, other := range s.others {
			if other.failure != nil {
				continue
			}
			if err := s.repairer.RepairCompacted(agreed, other.copy); err == nil || errors.As(err, new(*commitlog.NoRoomError)) {
				return err
			}
		}
	}
	return s.repairer.RepairCompacted(agreed, s.read)
}

// read is a commitlog.Copy. It notes the losses before it returns the last batches, and so before they become gaps.
func (s *salvage) read(from, end cluster.Offset) (batches []byte, committed cluster.Offset, err error) {
	for from < end && len(batches) < fetchBytes {
		var batch record.Batch
		if batch, from, err = s.choose(from, end); err != nil {
			return nil, end, err
		}
		batches = append(batches, batch...)
	}
	if from >= end {
		err = s.repairer.NoteLosses(s.lost...)
	}
	return batches, end, err
}

// choose returns the batch that the log gets at an offset, or nil, and the next offset to ask for.
func (s *salvage) choose(offset, end cluster.Offset) (record.Batch, cluster.Offset, error) {
	own, err := s.own.at(offset, end)
	if err != nil || (!s.cleaned && !own.missing) {
		return own.batch, own.next, err
	}
	givenUp, next := s.givenUpAt(offset, end)
	all := survey{next: next, givenUp: givenUp}
	all.add(own, s.state.Leads)
	for _, other := range s.others {
		found, failure := other.at(offset, end)
		switch {
		case failure != nil:
			err = errors.Join(err, failure)
		case !s.cleaned && found.batch != nil:
			return found.batch, found.next, nil
		default:
			all.add(found, other.id == s.state.Leader)
		}
	}
	removed := s.cleaned && all.gap && !givenUp
	switch {
	case err != nil:
		return nil, offset, err
	case removed && !all.ended: // its marker may be gone, and an aborted tombstone would count
		return nil, all.next, nil
	case len(all.versions) > 0:
		batch, err := compaction.Merge(all.versions, removed)
		return batch, all.versions[0].NextOffset(), err
	case !own.missing:
		return nil, all.next, nil
	}
	return nil, all.next, s.giveUp(offset, all, own.damage)
}

// survey is what the replicas have from an offset on.
type survey struct {
	versions        []record.Batch
	ended           bool           // a version has its marker, or needs none
	givenUp         bool           // a replica has noted a loss there
	gap, leadersGap bool           // a replica has neither a batch nor a hole
	next            cluster.Offset // nothing changes before it
}

func (v *survey) add(found piece, leads bool) {
	v.next = min(v.next, found.next)
	if found.batch != nil {
		v.versions, v.ended = append(v.versions, found.batch), v.ended || !found.unended
	} else if !found.missing {
		v.gap, v.leadersGap = true, v.leadersGap || leads
	}
}

// givenUpAt reports whether an offset is within an earlier loss, and up to where that stays so.
func (s *salvage) givenUpAt(offset, end cluster.Offset) (givenUp bool, next cluster.Offset) {
	for _, loss := range s.givenUp {
		if offset < loss.From {
			end = min(end, loss.From)
		} else if offset < loss.Next {
			givenUp, end = true, min(end, loss.Next)
		}
	}
	return givenUp, end
}

// giveUp adds offsets of a damage to the losses, or returns why they must not be left out.
func (s *salvage) giveUp(from cluster.Offset, all survey, damage commitlog.Damage) error {
	switch {
	case s.repairer.StoreMayHave(damage):
		return errStoreMayHave
	case !s.state.Leads && !all.leadersGap:
		return errLeaderLacks
	case s.refusal != nil:
		return s.refusal
	case !damage.IsHole() && !all.gap: // an operator may still make use of the bytes
		return errNoCopy
	case all.gap && !all.givenUp: // the topic was compacted once
		return nil
	}
	// A copy is read twice if its size is in doubt.
	if slices.ContainsFunc(s.lost, func(loss cluster.Loss) bool { return loss.From <= from && all.next <= loss.Next }) {
		return nil
	}
	if n := len(s.lost); n == lossesMax || (n > 0 && s.lost[n-1].Next == from) {
		s.lost[n-1].Next = all.next
	} else {
		s.lost = append(s.lost, cluster.Loss{From: from, Next: all.next})
	}
	return nil
}
