package leaders

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// inquiry collects what all coordinators know of some open transactions.
type inquiry struct {
	*Orphans
	open   []lifecycle.Open
	claims []txn.Claim // for each of open, from all answers so far
	// epochs are from each coordinator's first answer. If they are still the latest at the end, they hold for all its answers.
	epochs map[cluster.BrokerID]map[int32]cluster.LeaderEpoch
}

// provenClaims performs steps 2 to 4 of Orphans. It returns nothing without a proof, or if all transactions are claimed.
func (o *Orphans) provenClaims(ctx context.Context, open []lifecycle.Open) ([]txn.Claim, error) {
	q := inquiry{o, open, make([]txn.Claim, len(open)), map[cluster.BrokerID]map[int32]cluster.LeaderEpoch{}}
	partitions := make([]cluster.TopicPartition, max(o.Partitions(), 0))
	leaders := make([]cluster.BrokerID, len(partitions))
	for i := range partitions {
		partitions[i] = cluster.TopicPartition{Topic: txn.Topic, Partition: int32(i)}
		leaders[i], _ = o.LeaderOf(partitions[i])
		if err := q.askForClaims(ctx, leaders[i]); err != nil {
			return nil, fmt.Errorf("broker %d, the leader of %s: %w", leaders[i], partitions[i], err)
		}
		if !slices.ContainsFunc(q.claims, func(c txn.Claim) bool { return !c.Claimed }) {
			return nil, nil
		}
	}
	if err := q.confirm(ctx, partitions, leaders); err != nil { // searches are expensive
		return nil, err
	}
	for i, tp := range partitions {
		if err := q.search(ctx, leaders[i], tp.Partition); err != nil {
			return nil, fmt.Errorf("search of %s at broker %d: %w", tp, leaders[i], err)
		}
	}
	if err := q.confirm(ctx, partitions, leaders); err != nil {
		return nil, err
	}
	return q.claims, nil
}

func (q *inquiry) askForClaims(ctx context.Context, coordinator cluster.BrokerID) error {
	if _, asked := q.epochs[coordinator]; asked {
		return nil
	}
	answer, err := q.ask(ctx, coordinator, txn.Question{Open: q.open})
	q.epochs[coordinator] = answer.Epochs
	for i, claim := range answer.Claims {
		q.claims[i] = txn.Claim{Claimed: q.claims[i].Claimed || claim.Claimed, Home: cmp.Or(q.claims[i].Home, claim.Home)}
	}
	return err
}

// search has a partition's log searched for the disclaimed transactions that it may have records of.
func (q *inquiry) search(ctx context.Context, coordinator cluster.BrokerID, partition int32) error {
	question := txn.Question{Search: &partition}
	var asked []*txn.Claim
	for i, claim := range q.claims {
		if !claim.Claimed && (claim.Home == nil || *claim.Home == partition) {
			question.Open, asked = append(question.Open, q.open[i]), append(asked, &q.claims[i])
		}
	}
	if len(asked) == 0 {
		return nil
	}
	answer, err := q.ask(ctx, coordinator, question)
	for i, claim := range answer.Claims {
		asked[i].Outcome = max(asked[i].Outcome, claim.Outcome)
	}
	return err
}

// confirm asks the ensemble whether the brokers that have answered are still the coordinators.
func (q *inquiry) confirm(ctx context.Context, partitions []cluster.TopicPartition, leaders []cluster.BrokerID) error {
	ctx, cancel := q.Runner.WithTimeout(ctx, q.RequestTimeout)
	defer cancel()
	states, err := q.States(ctx, partitions)
	if err != nil {
		return err
	}
	unanswered := func(state journal.State) bool {
		epoch, loaded := q.epochs[state.Leader][state.Partition.Partition]
		return !loaded || epoch != state.LeaderEpoch || state.Leader != leaders[state.Partition.Partition]
	}
	if len(states) == 0 || len(states) < len(partitions) || slices.ContainsFunc(states, unanswered) {
		return errors.New("a coordinator is missing, is loading, or has been replaced")
	}
	return nil
}

// ask returns an empty answer with an error.
func (q *inquiry) ask(ctx context.Context, coordinator cluster.BrokerID, question txn.Question) (txn.Answer, error) {
	if coordinator == q.ID {
		return q.Transactions.Answer(q.Runner.Now(), question)
	}
	encoded, err := json.Marshal(question)
	if err != nil {
		return txn.Answer{}, err
	}
	request := kmsg.NewPtrListTransactionsRequest()
	request.ProducerIDFilters = []int64{lifecycle.NoProducer} // for brokers that ignore the tag
	request.UnknownTags.Set(txn.ClaimsTag, encoded)
	send := q.Network.Ask
	if question.Search != nil {
		send = q.askAlone
	}
	ctx, cancel := q.Runner.WithTimeout(ctx, q.RequestTimeout)
	defer cancel()
	response, err := send(ctx, coordinator, request)
	if err != nil {
		return txn.Answer{}, err
	}
	var answer txn.Answer
	encoded, _ = cluster.Tagged(&response.(*kmsg.ListTransactionsResponse).UnknownTags, txn.ClaimsTag)
	if json.Unmarshal(encoded, &answer) != nil || len(answer.Claims) != len(question.Open) {
		return txn.Answer{}, errors.New("it does not tell: it is Apache's or older, denies the right ClusterAction, or cannot read its log")
	}
	return answer, nil
}

// askAlone uses a connection of its own, so that a slow answer delays no markers.
func (b *Broker) askAlone(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	endpoint, err := b.Network.Endpoint(id)
	if err != nil {
		return nil, err
	}
	connection, err := b.Network.Dial(ctx, endpoint, wire.ClientOptions{Broker: new(int32(id))})
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	return connection.Do(ctx, request)
}
