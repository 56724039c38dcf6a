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

func TestOnlyAnOrderlyStopPreservesTheISR(t *testing.T) {
	elected := logEnd{epoch: 2, offset: 105, cleanStop: true, tail: cluster.LogTail{Committed: 100, Epochs: []cluster.EpochStart{{Epoch: 2}}}}
	for name, test := range map[string]struct {
		member logEnd
		want   bool
	}{
		"in order":      {logEnd{epoch: 2, offset: 100, cleanStop: true}, true},
		"no answer":     {logEnd{}, false},
		"a crash":       {logEnd{epoch: 2, offset: 100}, false},
		"a lost tail":   {logEnd{epoch: 2, offset: 100, cleanStop: true, lost: true}, false},
		"an older copy": {logEnd{epoch: 2, offset: 90, cleanStop: true}, false},
		"other records": {logEnd{epoch: 1, offset: 103, cleanStop: true}, false},
	} {
		p := &partition{state: cluster.PartitionState{ISR: ids(1, 2)}, inquiry: &inquiry{ends: map[cluster.BrokerID]logEnd{1: elected, 2: test.member}}}
		records := electionRecords{model: &model{}}
		if got := records.preservesISR(p, 1); got != test.want {
			t.Errorf("%s: preserved is %v", name, got)
		}
	}
}
