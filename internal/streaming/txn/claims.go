package txn

import (
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn/lifecycle"
)

// ClaimsTag is a tagged field of ListTransactions, in JSON: a Question in the request, and an Answer in the response.
// The list of ids would prove nothing. It omits those that the user may not describe, and names no partitions of Topic.
const ClaimsTag = 10023

// Question is a leader's question about transactions that are open in its partitions.
type Question struct {
	Open []lifecycle.Open `json:"open"`
	// Search is a partition of Topic whose whole log the coordinator reads, or nil.
	Search *int32 `json:"search,omitempty"`
}

// Answer is a coordinator's answer.
type Answer struct {
	// Epochs has the leader epochs of the partitions of Topic that the answer is for.
	Epochs map[int32]cluster.LeaderEpoch `json:"epochs"`
	Claims []Claim                       `json:"claims"` // in the order of the question
}

// Claim is what a coordinator knows of an open transaction.
type Claim struct {
	Claimed bool              `json:"claimed"`        // see lifecycle.Transaction.Claims
	Home    *int32            `json:"home,omitempty"` // the partition of Topic in which an id has the producer id
	Outcome lifecycle.Outcome `json:"outcome"`        // in the log of Question.Search
}

// Answer answers for the partitions that are loaded. A search takes as long as loading one.
func (c *Coordinator) Answer(now time.Time, q Question) (Answer, error) {
	byProducer := map[int64][]int{}
	for i := range q.Open {
		byProducer[q.Open[i].ProducerID] = append(byProducer[q.Open[i].ProducerID], i)
	}
	claims := make([]Claim, len(q.Open))
	epochs := c.ViewLoaded(func(t *lifecycle.Transaction) {
		for _, i := range byProducer[t.ProducerID] {
			claims[i].Claimed = claims[i].Claimed || t.Claims(now, q.Open[i].Producer(), q.Open[i].TopicPartition())
			claims[i].Home = new(c.PartitionOf(t.ID()))
		}
	})
	if q.Search == nil {
		return Answer{epochs, claims}, nil
	}
	past := newHistory(q.Open, byProducer)
	if err := c.Reread(*q.Search, past); err != nil {
		return Answer{}, err
	}
	for i, search := range past.searches {
		claims[i].Outcome = search.Outcome(claims[i].Home != nil)
	}
	return Answer{epochs, claims}, nil
}
