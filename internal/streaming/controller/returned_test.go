package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// No broker has room for the partition's folder. Then the last one in sync creates it.
func TestAnOfflineReplicaThatReturnsIsElected(t *testing.T) {
	w, topic := threeBrokers(t)
	answer := func(id cluster.BrokerID, code int16) {
		w.step(leaderAndISRAnswered{id: id, epoch: w.epochOf(id), response: &kmsg.LeaderAndISRResponse{Topics: []kmsg.LeaderAndISRResponseTopic{
			{TopicID: topic, Partitions: []kmsg.LeaderAndISRResponseTopicPartition{{ErrorCode: code}}},
		}}})
	}
	for _, id := range []cluster.BrokerID{3, 2, 1} {
		answer(id, kerr.KafkaStorageError.Code)
	}
	if state := w.state("t", 0); state.Leader >= 0 {
		t.Fatalf("without replicas: %+v", state)
	}
	if answer(1, 0); w.state("t", 0).Leader != 1 {
		t.Errorf("after the return: %+v", w.state("t", 0))
	}
}
