package replication

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

func TestChangeOfADeletedTopicKeepsItsID(t *testing.T) {
	ids := []cluster.TopicID{{2}, {1}, {2}} // by partition
	var changes []*isrChange
	for number, id := range ids {
		host := &hosted{tp: cluster.TopicPartition{Topic: "t", Partition: int32(number)}}
		changes = append(changes, &isrChange{host: host, topicID: id, Change: &partition.Change{}})
	}
	var sent [3]cluster.TopicID
	for _, topic := range newTestCluster(t, 1, nil).brokers[1].manager.isrChanges.build(changes).Topics {
		for _, part := range topic.Partitions {
			sent[part.Partition] = topic.TopicID
		}
	}
	if sent != [3]cluster.TopicID(ids) {
		t.Errorf("the changes are sent for the topics %v, want %v", sent, ids)
	}
}
