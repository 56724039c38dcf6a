package leftover

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

func TestLeftoversNeedProof(t *testing.T) {
	for name, c := range map[string]struct {
		committed, shared cluster.Offset // of a log from 10 to 20
		want              bool
	}{
		"the leader has all":                    {20, 25, true},
		"it lacks only what may be uncommitted": {15, 18, true},
		"it lacks committed records":            {15, 14, false},
		"it has none, and none is known":        {10, 10, false},
		"it does not know the epoch":            {10, cluster.NoOffset, false},
	} {
		if holdsAll(10, c.committed, 20, c.shared, false) != c.want {
			t.Error(name)
		}
		if holdsAll(10, c.committed, 20, c.shared, true) != (c.shared >= 20) {
			t.Error("after a gap:", name)
		}
	}
}

// copied returns a follower's log. Each character is the leader epoch of a record, or a dot for a compacted one.
func copied(t *testing.T, epochs string) *commitlog.Log {
	periods := commitlog.Periods{RetentionCheck: 1, Checkpoint: 1, HighWatermark: 1, ProducerExpiration: 1, ProducerExpirationCheck: 1}
	m, err := commitlog.Open(commitlog.Config{Dirs: []string{"/data"}, FS: vfs.NewMem(), Periods: periods, Stepped: true})
	must.NoError(t, err)
	l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t"}, cluster.TopicID{1}, commitlog.DefaultLogConfig(), true)
	must.NoError(t, err)
	for offset, epoch := range epochs {
		if epoch == '.' {
			continue
		}
		builder := record.NewBuilder(record.DefaultOptions())
		builder.Append(1, []byte("key"), []byte("value"))
		batch, err := builder.Build()
		must.NoError(t, err)
		batch.SetBaseOffset(cluster.Offset(offset))
		batch.SetLeaderEpoch(cluster.LeaderEpoch(epoch - '0'))
		_, err = l.AppendFollower(batch)
		must.NoError(t, err)
	}
	return l
}

// leader answers from a log.
type leader struct {
	peers.Network
	log *commitlog.Log
}

func (l leader) Ask(_ context.Context, _ cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	if asked, ok := request.(*kmsg.OffsetForLeaderEpochRequest); ok {
		epoch, end := l.log.EndOffsetInHistory(cluster.LeaderEpoch(asked.Topics[0].Partitions[0].LeaderEpoch))
		answers := []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: int32(epoch), EndOffset: int64(end)}}
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: answers}}}, nil
	}
	slice, err := l.log.Read(cluster.Offset(request.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset), 1, l.log.EndOffset(), true)
	if err != nil {
		return nil, err
	}
	defer slice.Close()
	data, err := slice.ReadAll()
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: data}}}}}, err
}

func TestCompactionIsNoLoss(t *testing.T) {
	for _, c := range []struct {
		leader string
		epoch  cluster.LeaderEpoch
		want   bool
	}{
		{"112233", 3, true}, {"1....3", 3, true}, {"112.33", 3, true}, {"....33", 3, true},
		{"113333", 3, false}, {"11.333", 3, false}, {"111..3", 3, false}, {"1....3", 3 + cluster.EpochReserve, false},
	} {
		var p metadata.Partition
		p.LeaderEpoch = c.epoch
		s := Sweeper{Peers: leader{log: copied(t, c.leader)}}
		if shared, err := s.shared(t.Context(), copied(t, "1122"), &p); err != nil || (shared >= 4) != c.want {
			t.Errorf("%+v: shared up to %d, %v", c, shared, err)
		}
	}
}
