package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func TestOnlyAConfirmedDrainIsRecorded(t *testing.T) {
	for name, test := range map[string]struct {
		code     int16
		took     time.Duration
		from, to cluster.BrokerID
		want     bool
	}{
		"confirmed":             {from: 1, to: 2, want: true},
		"a follower lags":       {from: 1, to: 2, code: kerr.OffsetNotAvailable.Code},
		"the leader refuses":    {from: 1, to: 2, code: kerr.ClusterAuthorizationFailed.Code},
		"the lease is over":     {from: 1, to: 2, took: cluster.DrainLease},
		"another broker leads":  {from: 2, to: 1},
		"the next one is stale": {from: 1, to: 3},
	} {
		p := &partition{tp: cluster.TopicPartition{Topic: "t"}, state: cluster.PartitionState{Leader: test.from, ISR: []cluster.BrokerID{1, 2}}}
		answer := &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{
			{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: test.code}}},
		}}
		sent := time.Unix(1, 0)
		confirmed := confirmationOf(answer, sent)
		records := electionRecords{drained: []*drainedLeader{{broker: cluster.Broker{ID: 1}, confirmed: confirmed}}}
		if got := records.handsOver(p, &cluster.PartitionState{Leader: test.to}, sent.Add(test.took)); got != test.want {
			t.Errorf("%s: drained is %v", name, got)
		}
	}
}
