package replication

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A partition that begins after a gap in the leader epochs has lost nothing.
func TestNewPartitionAfterAGap(t *testing.T) {
	for _, test := range []struct {
		name            string
		leader, version int32
		want            bool
	}{
		{"its first state", 1, 0, true},
		{"a later state", 1, 1, false},
		{"created over forgotten logs", -1, 0, false},
	} {
		state := kmsg.LeaderAndISRRequestTopicPartition{IsNew: true, LeaderEpoch: 5000, ISR: []int32{1}, Leader: test.leader, ZKVersion: test.version}
		if got := createdJustNow(1, &state); got != test.want {
			t.Errorf("%s: new: %v", test.name, got)
		}
	}
}
