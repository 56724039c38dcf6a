package lifecycle

import (
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
)

func TestClaim(t *testing.T) {
	added, other := cluster.TopicPartition{Topic: "added"}, cluster.TopicPartition{Topic: "other"}
	const timeout = time.Minute
	for _, test := range []struct {
		name   string
		status Status
		loaded time.Duration // ago
		epoch  int16         // of the open transaction; the coordinator has 5
		tp     cluster.TopicPartition
		want   bool
	}{
		{"open", Ongoing, timeout, 5, added, true},
		{"its marker is on the way", PrepareCommit, timeout, 4, added, true},
		{"fenced, and its marker is on the way", PrepareAbort, timeout, 4, added, true},
		{"the partition is forgotten, and the producer may continue", Ongoing, timeout - 1, 5, other, true},
		{"the transaction is forgotten, and the producer may continue", Empty, timeout - 1, 5, other, true},
		{"its time is over", Empty, timeout, 5, other, false},
		{"a later transaction without the partition", Ongoing, timeout, 5, other, false},
		{"a fenced producer", Empty, 0, 4, added, false},
		{"a forgotten epoch", CompleteCommit, 0, 6, added, false},
	} {
		metadata := unused(Producer{ID: 7, Epoch: 5}, timeout)
		metadata.Status = test.status
		if !test.status.ended() {
			metadata.Partitions = []cluster.TopicPartition{added}
		}
		tx := Restore("tx", &Settings{}, metadata, begin)
		if got := tx.Claims(begin.Add(test.loaded), Producer{ID: 7, Epoch: test.epoch}, test.tp); got != test.want {
			t.Errorf("%s: claimed %v, want %v", test.name, got, test.want)
		}
	}
}
