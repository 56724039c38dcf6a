package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/must"
)

// TestOffsetsInZooKeeper commits and reads offsets as consumers from before Kafka 0.8.2 do.
func TestOffsetsInZooKeeper(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 2, 1, nil)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 0)
	versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 0)
	old := c.client(kgo.MaxVersions(versions))
	for _, offset := range []int64{5, 7} {
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group = "g"
		commit.Topics = []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: offset}, {Partition: 2}}},
		}
		committed, err := commit.RequestWith(t.Context(), old)
		must.NoError(t, err)
		if got := committed.Topics[0].Partitions; got[0].ErrorCode != 0 || got[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("%+v", got)
		}
	}
	fetch := func(client *kgo.Client) []kmsg.OffsetFetchResponseTopicPartition {
		request := &kmsg.OffsetFetchRequest{Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}}
		fetched, err := request.RequestWith(t.Context(), client)
		must.NoError(t, err)
		return fetched.Topics[0].Partitions
	}
	if got := fetch(old); got[0].Offset != 7 || got[0].ErrorCode != 0 || got[1].Offset != -1 || got[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("%+v", got)
	}
	versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 7)
	if got := fetch(c.client(kgo.MaxVersions(versions))); got[0].Offset != -1 || got[0].ErrorCode != 0 {
		t.Errorf("the group coordinator knows the offset, too: %+v", got)
	}
}
