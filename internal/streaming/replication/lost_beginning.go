package replication

import (
	"context"
	"errors"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// giveUpBeginning is for a leader that has lost its first segments. It moves the start to the first offset that another
// replica has, or after the damage. All of them must answer, because followers delete what is before their leader's start.
func (r *repairer) giveUpBeginning(ctx context.Context, h *hosted, damage commitlog.Damage, epoch cluster.LeaderEpoch) error {
	sources := r.sources(h)
	h.mu.Lock()
	others, committed := len(h.replica.Replicas())-1, h.replica.Readable()
	h.mu.Unlock()
	if committed < damage.Next {
		return commitlog.ErrMayDiverge
	}
	if len(sources) != others {
		return errors.New("a replica that may have the records is down")
	}
	from, first := h.log.StartOffset(), damage.Next
	for _, source := range sources {
		ask, hangUp, err := r.connect(ctx, source)
		if err != nil {
			return err
		}
		first, err = firstOffsetOf(func(offset cluster.Offset) error {
			_, _, err := repairRecords(ask(repairRequest(h.tp, epoch, offset, 1)))
			return err
		}, from, first)
		if hangUp(); err != nil {
			return err
		}
	}
	return h.log.Repairer().SkipLostBeginning(first)
}

// firstOffsetOf returns the first offset of a replica between from and next, or next. It searches, because Apache's
// brokers do not name their start in the error of a fetch.
func firstOffsetOf(fetch func(cluster.Offset) error, from, next cluster.Offset) (first cluster.Offset, failure error) {
	inRange := func(offset cluster.Offset) bool {
		if failure != nil {
			return true
		}
		err := fetch(offset)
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
