package leaders

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// sweepInterval is how long a transaction has had no batch before its leader asks for it, at least.
const sweepInterval = 5 * time.Second

// Orphans ends the transactions that no coordinator will end. They remain when a power failure takes a partition's marker, or
// a coordinator's record, and consumers with read_committed would never get past them.
//
// A partition belongs to a transaction from before its first batch until after its marker. So these steps, in this order,
// prove that a transaction is an orphan:
//
//  1. It is open in the log.
//  2. Coordinators disclaim it. A log does not know the transactional id, so all are asked.
//  3. The ensemble confirms that they have answered for each partition of their topic, in its latest leader epoch.
//  4. The log has had no batch of the producer since step 1. It checks that when it appends the marker.
type Orphans struct {
	*Markers
	Logs         *commitlog.Manager
	Transactions *txn.Coordinator
	Partitions   func() int32 // as in txn.Config
	// States reads the ensemble. The result is no older than the call.
	States func(context.Context, []cluster.TopicPartition) ([]journal.State, error)

	seen map[watched]bool // by the last sweep
}

type watched struct {
	producers.Watched
	tp cluster.TopicPartition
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
	open := make([]txn.Open, len(idle))
	for i, w := range idle {
		open[i] = txn.Open{ProducerID: w.ProducerID, ProducerEpoch: w.Epoch, Topic: w.tp.Topic, Partition: w.tp.Partition}
	}
	ctx, cancel := o.Runner.WithTimeout(ctx, o.RequestTimeout)
	defer cancel()
	claims, err := o.provenClaims(ctx, open)
	for i, claim := range claims {
		if claim < lifecycle.Claimed {
			o.end(idle[i], claim == lifecycle.Committed)
		}
	}
	return err
}

func (o *Orphans) idle() (idle []watched) {
	before := o.seen
	o.seen = map[watched]bool{}
	for _, log := range o.Logs.All() {
		if log.LastStableOffset() == log.HighWatermark() || !o.Replicas.Leads(log) {
			continue
		}
		for _, open := range log.Producers().Watch() {
			w := watched{open, log.TopicPartition()}
			if o.seen[w] = true; before[w] {
				idle = append(idle, w)
			}
		}
	}
	return idle
}

// provenClaims performs steps 2 and 3. It returns nothing without a proof, or if all transactions are claimed.
func (o *Orphans) provenClaims(ctx context.Context, open []txn.Open) ([]lifecycle.Claim, error) {
	partitions := make([]cluster.TopicPartition, max(o.Partitions(), 0))
	claims, answers := make([]lifecycle.Claim, len(open)), map[cluster.BrokerID]txn.Claims{}
	for number := range partitions {
		partitions[number] = cluster.TopicPartition{Topic: txn.Topic, Partition: int32(number)}
		leader, _ := o.LeaderOf(partitions[number])
		if _, asked := answers[leader]; asked {
			continue
		}
		answer, err := o.askForClaims(ctx, leader, open)
		if err != nil {
			return nil, fmt.Errorf("broker %d, the leader of %s: %w", leader, partitions[number], err)
		}
		answers[leader] = answer
		for i := range claims {
			claims[i] = max(claims[i], answer.Claims[i])
		}
		if slices.Min(claims) >= lifecycle.Claimed {
			return nil, nil
		}
	}
	states, err := o.States(ctx, partitions)
	if err != nil {
		return nil, err
	}
	unanswered := func(state journal.State) bool {
		epoch, loaded := answers[state.Leader].Epochs[state.Partition.Partition]
		return !loaded || epoch != state.LeaderEpoch
	}
	if len(states) == 0 || len(states) < len(partitions) || slices.ContainsFunc(states, unanswered) {
		return nil, errors.New("a coordinator is missing, is loading, or has been replaced")
	}
	return claims, nil
}

func (o *Orphans) askForClaims(ctx context.Context, coordinator cluster.BrokerID, open []txn.Open) (claims txn.Claims, err error) {
	if coordinator == o.ID {
		return o.Transactions.Claims(o.Runner.Now(), open), nil
	}
	question, err := json.Marshal(open)
	if err != nil {
		return claims, err
	}
	request := kmsg.NewPtrListTransactionsRequest()
	request.ProducerIDFilters = []int64{lifecycle.NoProducer} // for brokers that ignore the tag
	request.UnknownTags.Set(txn.ClaimsTag, question)
	response, err := o.Network.Ask(ctx, coordinator, request)
	if err != nil {
		return claims, err
	}
	answer, _ := cluster.Tagged(&response.(*kmsg.ListTransactionsResponse).UnknownTags, txn.ClaimsTag)
	if json.Unmarshal(answer, &claims) != nil || len(claims.Claims) != len(open) {
		return claims, errors.New("it does not tell: it is Apache's or older, or denies the right ClusterAction")
	}
	return claims, nil
}

// end raises no epoch of its own accord. The partition would refuse the producer's next transaction, or its coordinator.
func (o *Orphans) end(w watched, commit bool) {
	marker := txn.Marker{
		Producer: lifecycle.Producer{ID: w.ProducerID, Epoch: w.Epoch}, Commit: commit, Guard: w.Guard,
		CoordinatorEpoch: cluster.LeaderEpoch(max(w.CoordinatorEpoch, 0)), Partitions: []cluster.TopicPartition{w.tp},
	}
	outcome := "aborted"
	if commit {
		marker.Producer.Epoch++
		outcome = "committed"
	}
	o.Append([]txn.Marker{marker}, 0, func(errs [][]*kerr.Error) {
		code := errs[0][0]
		unreplicated := code == kerr.RequestTimedOut || code == kerr.NotEnoughReplicasAfterAppend
		if unreplicated && w.tp.Topic == group.Topic { // it is in the log, so no later sweep finds the transaction
			o.Groups.EndTransaction(w.tp.Partition, w.ProducerID, commit)
		}
		if code == nil || unreplicated {
			o.Logger.Warn("ended a transaction that no coordinator knows as open", "outcome", outcome, "topic", w.tp.Topic,
				"partition", w.tp.Partition, "firstOffset", w.First, "producerId", w.ProducerID, "producerEpoch", w.Epoch)
		}
	})
}
