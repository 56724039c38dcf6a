package repair

import (
	"context"
	"errors"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
)

// giveUpBeginning is for a leader that has lost its first segments. It moves the start to the first offset that another
// replica has, or after the damage. All of them must answer, because followers delete what is before their leader's start.
func (r *Repairer) giveUpBeginning(ctx context.Context, log *commitlog.Log, state State, other peers.Partition, damage commitlog.Damage) error {
	sources := r.sources(state)
	if state.Committed < damage.Next {
		return commitlog.ErrMayDiverge
	}
	if len(sources) != len(state.Replicas)-1 {
		return errors.New("a replica that may have the records is down")
	}
	from, first := log.StartOffset(), damage.Next
	for _, id := range sources {
		err := r.visit(ctx, id, other, func(source peers.Partition) (err error) {
			first, err = firstOffsetOf(ctx, source, from, first)
			return err
		})
		if err != nil {
			return err
		}
	}
	return log.Repairer().SkipLostBeginning(first)
}

// firstOffsetOf returns the first offset of a replica between from and next, or next. It searches, because Apache's
// brokers do not name their start in the error of a fetch.
func firstOffsetOf(ctx context.Context, source peers.Partition, from, next cluster.Offset) (first cluster.Offset, failure error) {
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
	first = from
	if !inRange(from) {
		first += cluster.Offset(sort.Search(int(next-from), func(i int) bool { return inRange(from + cluster.Offset(i)) }))
	}
	if first < next && !inRange(first+1) { // its log is empty
		first = next
	}
	return first, failure
}
