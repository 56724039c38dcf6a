package source

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// split is a source whose broker 1 does not know that broker 2 has replaced it.
type split struct {
	peers.Connection
	asked int32
}

func (split) Seeds() ([]string, error) { return []string{"1:9092"}, nil }
func (split) Err() error               { return nil }

func (split) Dial(_ context.Context, address string, _ wire.ClientOptions) (peers.Connection, error) {
	return split{asked: int32(address[0] - '0')}, nil
}

func (s split) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	response := &kmsg.MetadataResponse{ClusterID: new("id"), Topics: []kmsg.MetadataResponseTopic{
		{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: s.asked, LeaderEpoch: s.asked}}},
	}}
	for id := s.asked; id <= 2; id++ {
		response.Brokers = append(response.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: strconv.Itoa(int(id)), Port: 9092})
	}
	return response, nil
}

func TestABrokerThatWasReplacedIsFoundOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refresh := func(c *Cluster, want cluster.BrokerID) *View {
			t.Helper()
			view, err := c.Refresh(t.Context())
			must.NoError(t, err)
			if leader, _ := view.Leader(cluster.TopicPartition{Topic: "t"}); leader.ID != want {
				t.Fatalf("the leader is %d, want %d", leader.ID, want)
			}
			return view
		}
		runner := background.New()
		defer runner.Stop()
		switching, following := New(split{}, "id", runner), New(split{}, "id", runner)
		if switching.Confirm(t.Context(), refresh(switching, 1)) == nil {
			t.Error("the view of the replaced broker is confirmed")
		}
		must.NoError(t, switching.Confirm(t.Context(), refresh(switching, 2)))

		refresh(following, 1)
		time.Sleep(stayMax + time.Second)
		refresh(following, 2)
	})
}

func TestEpochsThatAreNotShownCountAsHigh(t *testing.T) {
	for shown, want := range map[int32]cluster.LeaderEpoch{7: 7, -1: hiddenEpoch} {
		view := &View{Topics: map[string]*Topic{}}
		view.add(&kmsg.MetadataResponseTopic{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, LeaderEpoch: shown}}})
		if view.Highest != want {
			t.Errorf("epoch %d counts as %d", shown, view.Highest)
		}
	}
}
