package txn

import (
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn/lifecycle"
)

// ClaimsTag is a tagged field of ListTransactions, in JSON: a list of Open in the request, and Claims in the response.
// The list of ids would prove nothing. It omits those that the user may not describe, and names no partitions of Topic.
const ClaimsTag = 10019

// Open is a transaction that is open in a partition.
type Open struct {
	ProducerID    int64  `json:"producer_id"`
	ProducerEpoch int16  `json:"producer_epoch"`
	Topic         string `json:"topic"`
	Partition     int32  `json:"partition"`
}

// Claims is a coordinator's answer for a list of open transactions.
type Claims struct {
	// Epochs has the leader epochs of the partitions of Topic that the answer is for.
	Epochs map[int32]cluster.LeaderEpoch `json:"epochs"`
	Claims []lifecycle.Claim             `json:"claims"` // in the order of the list; in JSON, bytes in Base64
}

// Claims answers for the partitions that are loaded.
func (c *Coordinator) Claims(now time.Time, open []Open) Claims {
	byProducer := map[int64][]int{}
	for i := range open {
		byProducer[open[i].ProducerID] = append(byProducer[open[i].ProducerID], i)
	}
	claims := make([]lifecycle.Claim, len(open))
	epochs := c.ViewLoaded(func(t *lifecycle.Transaction) {
		for _, i := range byProducer[t.ProducerID] {
			producer := lifecycle.Producer{ID: open[i].ProducerID, Epoch: open[i].ProducerEpoch}
			claims[i] = max(claims[i], t.Claim(now, producer, cluster.TopicPartition{Topic: open[i].Topic, Partition: open[i].Partition}))
		}
	})
	return Claims{epochs, claims}
}
