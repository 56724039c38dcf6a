package leaders

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

const (
	// sweepInterval is how long a transaction has had no batch before its leader asks for it, at least.
	sweepInterval = 5 * time.Second
	// unknownInterval is the pause after a search without a result. A repair, or another coordinator, may bring one.
	unknownInterval = time.Hour
	// clockSkewMax is how far a batch's timestamp may be ahead of the brokers' clocks. It matters only if a coordinator's
	// log lacks records.
	clockSkewMax = 5 * time.Minute
)

// Orphans ends the transactions that no coordinator will end. They remain when a power failure takes a partition's marker, or
// a coordinator's record, and consumers with read_committed would never get past them.
//
// A partition belongs to a transaction from before its first batch until after its marker. So these steps, in this order,
// prove that a transaction is an orphan:
//
//  1. It is open in the log.
//  2. Coordinators disclaim it. A log does not know the transactional id, so all are asked.
//  3. Their logs show its outcome, or that it was not committed (lifecycle.Search). Otherwise it stays open, as in Kafka.
//  4. The ensemble confirms that they have answered for each partition of their topic, in its latest leader epoch.
//  5. The log has had no batch of the producer since step 1. It checks that when it appends the marker.
type Orphans struct {
	*Markers
	Transactions *txn.Coordinator
	Partitions   func() int32 // as in txn.Config
	// States reads the ensemble. The result is no older than the call.
	States func(context.Context, []cluster.TopicPartition) ([]journal.State, error)

	seen map[watched]time.Time // by the last sweep, with the time before which no sweep asks for it
}

type watched struct {
	producers.Watched
	tp    cluster.TopicPartition
	first lifecycle.Place
}

// Run sweeps until ctx ends.
func (o *Orphans) Run(ctx context.Context) {
	for background.Sleep(ctx, o.Runner, sweepInterval) {
		if err := o.Sweep(ctx); err != nil {
			o.Logger.Debug("cannot tell whether open transactions have a coordinator", "error", err)
		}
	}
}

// Sweep ends the orphans among the transactions that have not changed since the last call.
func (o *Orphans) Sweep(ctx context.Context) error {
	idle := o.idle()
	if len(idle) == 0 {
		return nil
	}
	now, open := o.Runner.Now(), make([]lifecycle.Open, len(idle))
	for i, w := range idle {
		open[i] = lifecycle.Open{ProducerID: w.ProducerID, ProducerEpoch: w.Epoch, Topic: w.tp.Topic, Partition: w.tp.Partition, First: w.first}
		if w.LastTimestampMs > 0 && w.LastTimestampMs <= now.Add(clockSkewMax).UnixMilli() {
			open[i].NotBeforeMs = w.LastTimestampMs - clockSkewMax.Milliseconds()
		}
	}
	claims, err := o.provenClaims(ctx, open)
	for i, claim := range claims {
		switch w := idle[i]; {
		case claim.Claimed:
		case claim.Outcome == lifecycle.Unknown:
			o.seen[w] = now.Add(unknownInterval)
			o.Logger.Warn("a transaction stays open: no coordinator can tell whether it was committed", w.attributes()...)
		default:
			o.end(w, claim.Outcome == lifecycle.Committed)
		}
	}
	return err
}

func (o *Orphans) idle() (idle []watched) {
	before, now := o.seen, o.Runner.Now()
	o.seen = map[watched]time.Time{}
	for _, log := range o.Logs.All() {
		if log.LastStableOffset() == log.HighWatermark() || !o.Replicas.Leads(log) {
			continue
		}
		tp := log.TopicPartition()
		for _, open := range log.Producers().Watch() {
			w := watched{open, tp, o.place(open.ProducerID, tp, log.EpochForOffset(open.First), open.First)}
			due, unchanged := before[w]
			o.seen[w] = due
			if unchanged && !now.Before(due) {
				idle = append(idle, w)
			}
		}
	}
	return idle
}

func (w *watched) attributes() []any {
	return []any{"topic", w.tp.Topic, "partition", w.tp.Partition, "firstOffset", w.First, "producerId", w.ProducerID, "producerEpoch", w.Epoch}
}

// end raises no epoch. The partition would refuse the producer's next transaction, or its coordinator.
func (o *Orphans) end(w watched, commit bool) {
	marker := txn.Marker{
		Producer: lifecycle.Producer{ID: w.ProducerID, Epoch: w.Epoch}, Commit: commit, Guard: w.Guard,
		CoordinatorEpoch: cluster.LeaderEpoch(max(w.CoordinatorEpoch, 0)), Partitions: []cluster.TopicPartition{w.tp},
	}
	outcome := "aborted"
	if commit {
		outcome = "committed"
	}
	o.Append([]txn.Marker{marker}, 0, func(results []txn.MarkerResult) {
		code := results[0].Errs[0]
		unreplicated := code == kerr.RequestTimedOut || code == kerr.NotEnoughReplicasAfterAppend
		if unreplicated && w.tp.Topic == group.Topic { // it is in the log, so no later sweep finds the transaction
			o.Groups.EndTransaction(w.tp.Partition, w.ProducerID, commit)
		}
		if code == nil || unreplicated {
			o.Logger.With("outcome", outcome).Warn("ended a transaction that no coordinator knows as open", w.attributes()...)
		}
	})
}
