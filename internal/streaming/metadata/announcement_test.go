package metadata

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// of returns a request of a controller's epoch.
func of(epoch int32, topics ...kmsg.UpdateMetadataRequestTopicState) *kmsg.UpdateMetadataRequest {
	request := update(1, []int32{1}, topics...)
	request.ControllerEpoch = epoch
	return request
}

func all(request *kmsg.UpdateMetadataRequest, unsettled ...string) *kmsg.UpdateMetadataRequest {
	MarkEverything(request, unsettled)
	decoded := kmsg.NewPtrUpdateMetadataRequest() // as a broker receives it
	decoded.SetVersion(request.Version)
	if err := decoded.ReadFrom(request.AppendTo(nil)); err != nil {
		panic(err)
	}
	return decoded
}

// TestWhatIsMissingIsNotDeleted follows the announcements of two controllers. Only after everything
// was announced by the present one does the image decide that a partition does not exist.
func TestWhatIsMissingIsNotDeleted(t *testing.T) {
	missing := cluster.TopicPartition{Topic: "missing"}
	cache := New()
	for _, step := range []struct {
		name                       string
		request                    *kmsg.UpdateMetadataRequest
		complete, current, deleted bool
	}{
		{name: "the brokers", request: of(1)},
		{name: "some topics", request: of(1, topicState("a", 1, partitionState(0, 1, 1)))},
		{name: "everything", request: all(of(1, topicState("a", 1, partitionState(0, 1, 1)))), complete: true, current: true, deleted: true},
		{name: "a new topic", request: of(1, topicState("b", 2, partitionState(0, 1, 1))), complete: true, current: true, deleted: true},
		{name: "another controller", request: of(2), complete: true},
		{name: "its first topics", request: of(2, topicState("a", 1, partitionState(0, 1, 2))), complete: true},
		{name: "a topic without a state", request: all(of(2), "missing", "a", "b"), complete: true, current: true},
		{
			name: "its deletion", request: of(2, topicState("missing", 3, partitionState(0, int32(cluster.LeaderDuringDelete), 0))),
			complete: true, current: true, deleted: true,
		},
	} {
		image := cache.ApplyUpdateMetadata(step.request).Image
		if image.Complete() != step.complete || image.Current() != step.current || image.Deleted(missing) != step.deleted {
			t.Errorf("%s: complete %v, current %v, deleted %v", step.name, image.Complete(), image.Current(), image.Deleted(missing))
		}
		if image.Deleted(cluster.TopicPartition{Topic: "a"}) {
			t.Errorf("%s: a topic that exists counts as deleted", step.name)
		}
	}
}

// The broker may have missed a deletion, or may have restarted since the topic was announced.
func TestDeletionsAreToldOfUnknownTopics(t *testing.T) {
	cache := New()
	cache.ApplyUpdateMetadata(of(1, topicState("kept", 1, partitionState(0, 1, 1)), topicState("gone", 2, partitionState(0, 1, 1), partitionState(1, 1, 1))))
	change := cache.ApplyUpdateMetadata(all(of(1, topicState("unknown", 3, partitionState(0, int32(cluster.LeaderDuringDelete), 0))), "kept"))
	want := []cluster.TopicPartition{{Topic: "gone"}, {Topic: "gone", Partition: 1}, {Topic: "unknown"}}
	if slices.SortFunc(change.Removed, cluster.TopicPartition.Compare); !slices.Equal(change.Removed, want) {
		t.Errorf("removed %v", change.Removed)
	}
	if change.Image.TopicCount() != 1 || change.Image.Topic("kept") == nil {
		t.Errorf("%d topics are left", change.Image.TopicCount())
	}
}

// TestCompleteWithoutTheController: the broker has read which topics exist.
func TestCompleteWithoutTheController(t *testing.T) {
	cache := New()
	cache.ApplyUpdateMetadata(of(1, topicState("a", 1, partitionState(0, 1, 1)), topicState("gone", 2, partitionState(0, 1, 1))))
	exist := map[string]int{"a": 1, "half": 2, "unreadable": -1}
	since := cache.Image()
	cache.ApplyUpdateMetadata(of(1, topicState("half", 3, partitionState(1, 1, 1))))
	if _, complete := cache.Complete(since, exist); complete || cache.Image().Complete() {
		t.Fatal("the topics have changed since they were read")
	}
	if change, complete := cache.Complete(cache.Image(), exist); !complete || !slices.Equal(change.Removed, []cluster.TopicPartition{{Topic: "gone"}}) {
		t.Fatalf("complete %v, removed %v", complete, change.Removed)
	}
	for topic, deleted := range map[string]bool{"a": true, "half": false, "unreadable": false, "gone": true} {
		if tp := (cluster.TopicPartition{Topic: topic, Partition: 7}); cache.Image().Deleted(tp) != deleted {
			t.Errorf("%v deleted: %v", tp, !deleted)
		}
	}
}
