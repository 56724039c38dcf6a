package balancer

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// Four partitions move from broker 1 to one that works, one that is full, one whose disk has failed, and one that is down.
func TestMovesThatDoNotEnd(t *testing.T) {
	update := &kmsg.UpdateMetadataRequest{Version: 8, TopicStates: []kmsg.UpdateMetadataRequestTopicState{{Topic: "a"}}}
	moving := map[cluster.TopicPartition]balance.Move{}
	for i := range int32(4) {
		state := kmsg.UpdateMetadataRequestTopicPartition{Partition: i, Leader: 1, ISR: []int32{1}, Replicas: []int32{i + 2, 1}}
		if i >= 2 {
			state.OfflineReplicas = []int32{i + 2}
		}
		update.TopicStates[0].PartitionStates = append(update.TopicStates[0].PartitionStates, state)
		update.LiveBrokers = append(update.LiveBrokers, kmsg.UpdateMetadataRequestLiveBroker{ID: i + 1})
		moving[cluster.TopicPartition{Topic: "a", Partition: i}] = balance.Move{From: []int32{1}, To: []int32{i + 2}}
	}
	cache, first := metadata.New(), cluster.TopicPartition{Topic: "a"}
	cache.ApplyUpdateMetadata(update)
	disks := &storage{dirs: map[int32][]balance.Directory{3: {{Full: true}}}}
	look := func(size, copied int64) progress {
		disks.sizes, disks.replicas = map[cluster.TopicPartition]int64{first: size}, map[replica]stored{{first, 2, false}: {bytes: copied}}
		return disks.progressOf(cache.Image(), moving)
	}
	earlier := look(100, 10)
	if got := fmt.Sprint(earlier.blocked); got != "map[a-1:a disk of broker 3 is full a-2:the replica on broker 4 is offline a-3:broker 5 is down]" {
		t.Error(got)
	}
	if !look(200, 60).stallsSince(earlier.left) || look(200, 120).stallsSince(earlier.left) || earlier.stallsSince(nil) {
		t.Error("a move stalls if it copies no more than producers write")
	}
	for tp, p := range partitionsOf(cache.Image()) {
		if one := disks.describe(cache.Image(), tp, p, moving[tp].To); one.catchesUp != (tp == first) || len(one.Offline) > 0 != (tp.Partition == 2) {
			t.Errorf("%+v", one)
		}
	}
}
