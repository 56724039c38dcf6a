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
		name    string
		status  Status
		renewed bool
		loaded  time.Duration // ago
		epoch   int16         // of the open transaction; the coordinator has 5
		tp      cluster.TopicPartition
		want    Claim
	}{
		{"open", Ongoing, false, timeout, 5, added, Claimed},
		{"its marker is on the way", PrepareCommit, true, timeout, 4, added, Claimed},
		{"fenced, and its marker is on the way", PrepareAbort, false, timeout, 4, added, Claimed},
		{"the partition is forgotten, and the producer may continue", Ongoing, false, timeout - 1, 5, other, Claimed},
		{"the transaction is forgotten, and the producer may continue", Empty, false, timeout - 1, 5, other, Claimed},
		{"its time is over", Empty, false, timeout, 5, other, Disclaimed},
		{"a later transaction without the partition", Ongoing, false, timeout, 5, other, Disclaimed},
		{"a fenced producer", Empty, false, 0, 4, added, Disclaimed},
		{"a forgotten epoch", CompleteCommit, true, 0, 6, added, Disclaimed},
		{"a lost commit", CompleteCommit, true, 0, 4, added, Committed},
		{"a commit without the partition", CompleteCommit, true, 0, 4, other, Disclaimed},
		{"a lost abort", CompleteAbort, true, 0, 4, added, Disclaimed},
		{"a lost commit, or a forgotten transaction after it", CompleteCommit, false, timeout, 5, added, Disclaimed},
	} {
		metadata := unused(Producer{ID: 7, Epoch: 5}, timeout)
		if metadata.Status, metadata.Renewed = test.status, test.renewed; !test.status.ended() {
			metadata.Partitions = []cluster.TopicPartition{added}
		}
		tx := Restore("tx", &Settings{}, metadata, begin)
		tx.EndedIn([]cluster.TopicPartition{added})
		if got := tx.Claim(begin.Add(test.loaded), Producer{ID: 7, Epoch: test.epoch}, test.tp); got != test.want {
			t.Errorf("%s: claim %d, want %d", test.name, got, test.want)
		}
	}
}
