package controller

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/registry"
)

func TestReassignmentKeepsPartitionsThatWereJustAdded(t *testing.T) {
	w, _ := threeBrokers(t)
	stored := func() registry.TopicAssignment {
		document, err := registry.DecodeTopic("t", w.nodes[registry.TopicPath("t")].data)
		must.NoError(t, err)
		return document
	}
	grown := stored()
	added := int32(len(grown.Partitions))
	grown.Partitions[added] = registry.Assignment{Replicas: ids(1)}
	w.set(registry.TopicPath("t"), registry.EncodeTopic(&grown), registry.AnyVersion)
	w.move(2, 3)
	w.step(topicModified{"t"})
	if now := stored(); len(now.Partitions) != len(grown.Partitions) || len(now.Partitions[0].Replicas) != 2 || w.state("t", added).Leader != 1 {
		t.Errorf("the assignment is %+v", now)
	}
}
