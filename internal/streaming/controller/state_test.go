package controller

import (
	"reflect"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// Tiered storage recognises a restored topic by its first epoch, also after a move.
func TestATopicIsWrittenAsItWasRead(t *testing.T) {
	read := registry.TopicAssignment{
		ID: cluster.TopicID{1}, FirstEpoch: cluster.EpochReserve, Partitions: map[int32]registry.Assignment{0: {Replicas: ids(1, 2)}},
	}
	if written := newModel().addTopic("t", read).assignmentDocument(); !reflect.DeepEqual(written, read) {
		t.Errorf("%+v has become %+v", read, written)
	}
}
