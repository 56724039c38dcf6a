package repair

import (
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
)

var errHolderDown = errors.New("a replica that may have the records is down")

// giveUpBeginning is for a leader that has lost its first segments. It moves the start to the first offset that another
// replica has, or after the damage. All of them must answer, because followers delete what is before their leader's start.
func (r *Repairer) giveUpBeginning(
	ctx context.Context, log *commitlog.Log, state State, other peers.Partition, damage commitlog.Damage, tried *attempts,
) error {
	if state.Committed < damage.Next {
		return commitlog.ErrMayDiverge
	}
	absent, err := r.mayGiveUp(ctx, log, state, other, damage, tried)
	if err != nil {
		return err
	}
	from, first := log.StartOffset(), damage.Next
	for _, id := range r.others(state, absent) {
		err := r.visit(ctx, id, other, func(source peers.Partition) (err error) {
			first, err = firstOffsetOf(ctx, source, from, first)
			return err
		})
		if err != nil {
			return err
		}
	}
	err = log.Repairer().SkipLostBeginning(first)
	if err == nil && from < first && len(absent) > 0 {
		r.Logger.Error("the first records are given up, though a replica that is down may have them", "topic", other.TP.Topic,
			"partition", other.TP.Partition, "from", from, "start", first, "down", absent, "waited", r.ReplicaWait,
			"remedy", "to keep them, copy the partition's folder there before that broker starts")
	}
	return err
}

// mayGiveUp returns the replicas without which a leader may decide that records are lost. Consumers cannot read meanwhile,
// so it waits only ReplicaWait for an offline replica. It waits without a limit if fewer than min.insync.replicas have lost
// the records, because acks=all promises to survive that.
func (r *Repairer) mayGiveUp(
	ctx context.Context, log *commitlog.Log, state State, other peers.Partition, damage commitlog.Damage, tried *attempts,
) (absent []cluster.BrokerID, err error) {
	absent = r.noteAbsent(log, state, tried)
	if len(absent) == 0 {
		return nil, nil
	}
	if r.ReplicaWait == 0 || r.Now().Sub(tried.absentSince) < r.ReplicaWait {
		return nil, errHolderDown
	}
	losers := int32(1)
	for _, id := range r.others(state, absent) {
		err := r.visit(ctx, id, other, func(source peers.Partition) error {
			_, _, err := source.Fetch(ctx, damage.Next, 1)
			return err
		})
		if err == nil { // one that lags has never had them
			losers++
		}
	}
	if losers < log.Config().MinInsyncReplicas {
		return nil, errHolderDown
	}
	return absent, nil
}

// others returns the replicas that must answer before records are given up.
func (r *Repairer) others(state State, absent []cluster.BrokerID) []cluster.BrokerID {
	return slices.DeleteFunc(slices.Clone(state.Replicas), func(id cluster.BrokerID) bool { return id == r.Self || slices.Contains(absent, id) })
}

// noteAbsent returns the replicas that are not alive. Their wait begins again with each change. It runs in any role, so that
// it overlaps with that of an election.
func (r *Repairer) noteAbsent(log *commitlog.Log, state State, tried *attempts) []cluster.BrokerID {
	if len(state.Replicas) == 0 { // it has had no role yet
		state.Replicas = r.Assigned(log.TopicPartition())
	}
	absent := slices.DeleteFunc(slices.Clone(state.Replicas), func(id cluster.BrokerID) bool { return id == r.Self || r.Alive(id) })
	if !slices.Equal(absent, tried.absent) {
		tried.absent, tried.absentSince = absent, r.Now()
	}
	return absent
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
