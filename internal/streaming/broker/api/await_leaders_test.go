package api

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// A client that asks for metadata right after a leader has died learns the next leader.
func TestMetadataWaitsForTheNextLeader(t *testing.T) {
	alive := porttest.Listen(t)
	server := wire.NewServer(wire.ServerOptions{})
	server.Handle(18, 0, 3, func(request *wire.Request) { request.Reply(request.Body.ResponseKind()) })
	server.Serve(alive, "PLAINTEXT")
	server.Enable()
	defer func() { _ = server.Close(t.Context()) }()
	dead, err := net.Listen("tcp", porttest.Address(t))
	must.NoError(t, err)
	go func() { // a process that is being killed: the port closes last
		if conn, err := dead.Accept(); err == nil {
			_ = conn.Close()
		}
		_ = dead.Close()
	}()

	const topic = "t"
	n := bare(t).node
	check := newLeaderCheck(n, peers.New(peers.Config{Self: 1, Listener: "PLAINTEXT", Metadata: n.metadata}).Answers)
	lead := func(leader, epoch int32) {
		update := kmsg.NewPtrUpdateMetadataRequest()
		update.Version = 8
		for i, listener := range []net.Listener{alive, dead} {
			update.LiveBrokers = append(update.LiveBrokers,
				kmsg.UpdateMetadataRequestLiveBroker{ID: int32(2 + i), Endpoints: []kmsg.UpdateMetadataRequestLiveBrokerEndpoint{
					{Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port), ListenerName: "PLAINTEXT"},
				}})
		}
		update.TopicStates = []kmsg.UpdateMetadataRequestTopicState{
			{Topic: topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: leader, LeaderEpoch: epoch}}},
		}
		check.metadata.ApplyUpdateMetadata(update)
	}
	told := make(chan cluster.BrokerID, 1)
	ask := func() {
		request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(topic)}}}
		check.await(request, func() {
			state, _ := check.metadata.Image().Partition(cluster.TopicPartition{Topic: topic})
			told <- state.Leader
		})
	}

	check.maxWait = time.Minute
	lead(3, 0)
	ask()
	lead(2, 1)
	if leader := <-told; leader != 2 {
		t.Errorf("told of leader %d, which is dead", leader)
	}
	ask()
	if leader := <-told; leader != 2 {
		t.Errorf("told of leader %d", leader)
	}
	lead(3, 2)
	check.waiters = leaderWaitersMax
	ask() // too many requests wait already
	if leader := <-told; leader != 3 {
		t.Errorf("told of leader %d", leader)
	}
	check.waiters = 0
	check.maxWait = time.Millisecond
	ask() // no broker replaces the dead leader
	if leader := <-told; leader != 3 {
		t.Errorf("told of leader %d", leader)
	}
}
