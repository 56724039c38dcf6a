package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// announce tells a broker of the first partitions of a topic; last: there are no other topics.
func announce(cache *metadata.Cache, topic string, id byte, partitions int32, last bool) {
	request := kmsg.NewPtrUpdateMetadataRequest()
	request.SetVersion(8)
	state := kmsg.UpdateMetadataRequestTopicState{Topic: topic, TopicID: [16]byte{id}}
	for number := range partitions {
		state.PartitionStates = append(state.PartitionStates, kmsg.UpdateMetadataRequestTopicPartition{Partition: number, Leader: 1})
	}
	request.TopicStates = append(request.TopicStates, state)
	if last {
		metadata.MarkEverything(request, nil)
	}
	cache.ApplyUpdateMetadata(request)
}

// A transaction must not end without its marker in a partition of which the broker has not heard yet.
func TestMarkersAreOwedToUnknownPartitions(t *testing.T) {
	leaders := &txnLeaders{node: New(Config{Broker: &config.Broker{}}).node}
	for _, last := range []bool{false, true} {
		announce(leaders.metadata, "other", 1, 1, last)
		if leader, exists := leaders.LeaderOf(cluster.TopicPartition{Topic: "t"}); exists == last || leader != cluster.NoBroker {
			t.Errorf("all topics announced: %v, leader %d, exists %v", last, leader, exists)
		}
	}
}

// Groups are divided by the number of partitions in the topic's znode, however many the broker knows.
func TestInternalTopicSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stored registry.TopicAssignment
		failures := 0
		read := func(_ context.Context, topics []string, _ bool) (map[string]registry.TopicAssignment, error) {
			if failures > 0 {
				failures--
				return nil, errors.New("no connection")
			}
			return map[string]registry.TopicAssignment{topics[0]: stored}, nil
		}
		store := func(id byte, partitions int32) {
			stored = registry.TopicAssignment{ID: cluster.TopicID{id}, Partitions: map[int32]registry.Assignment{}}
			for number := range partitions {
				stored.Partitions[number] = registry.Assignment{}
			}
		}
		size := newTopicSize(New(Config{Broker: &config.Broker{}}).node, "internal", read)
		expect := func(what string, now, soon int32) {
			t.Helper()
			if got := size.partitions(); got != now {
				t.Errorf("%s: %d partitions at first, want %d", what, got, now)
			}
			size.await(t.Context())
			if got := size.partitions(); got != soon {
				t.Errorf("%s: %d partitions, want %d", what, got, soon)
			}
		}
		expect("no announcement", -1, -1)
		announce(size.metadata, "other", 9, 1, true)
		expect("no topic", 0, 0)
		store(1, 50)
		failures = 3
		announce(size.metadata, "internal", 1, 30, false)
		expect("the first partitions", -1, 50)
		announce(size.metadata, "internal", 1, 50, false)
		expect("all partitions", 50, 50)
		store(1, 60)
		announce(size.metadata, "internal", 1, 51, false)
		expect("more partitions", 50, 50)
		store(2, 4)
		announce(size.metadata, "internal", 2, 1, false)
		expect("another topic of that name", -1, 4)
	})
}

// A broker that has just started lets its clients wait until it knows the topics, and serves brokers.
func TestClientsWaitForTheFirstAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, listener := wire.NewServer(wire.ServerOptions{}), make(pipes)
		b := New(Config{Broker: &config.Broker{}})
		b.server = server
		reply := func(r *wire.Request) { r.Reply(r.Body.ResponseKind()) }
		b.serve([]api{{key: 1, max: 12, handle: reply}, {key: 12, max: 4, handle: reply}, {key: 18, max: 3, handle: reply, open: true}})
		server.Serve(listener, "PLAINTEXT")
		server.Enable()
		var clients []*wire.Client
		defer func() {
			for _, client := range clients {
				client.Close()
			}
			close(listener)
			_ = server.Close(context.Background())
		}()
		ask := func(request kmsg.Request) (answered chan error) {
			here, there := net.Pipe()
			listener <- there
			client, err := wire.Dial(t.Context(), "server", wire.ClientOptions{DialContext: func(context.Context, string, string) (net.Conn, error) { return here, nil }})
			if err != nil {
				t.Fatal(err)
			}
			clients = append(clients, client)
			answered = make(chan error, 1)
			go func() {
				_, err := client.Do(t.Context(), request)
				answered <- err
			}()
			return answered
		}
		follower := kmsg.NewPtrFetchRequest()
		follower.ReplicaID = 2
		if err := <-ask(follower); err != nil {
			t.Errorf("a follower's request: %v", err)
		}
		if err := <-ask(kmsg.NewPtrHeartbeatRequest()); err == nil || b.metadata.Image().Complete() {
			t.Error("a client was answered before the broker knew the topics")
		}
		waiting := ask(kmsg.NewPtrHeartbeatRequest())
		time.Sleep(announcementPatience / 2)
		announce(b.metadata, "t", 1, 1, false)
		synctest.Wait()
		select {
		case err := <-waiting:
			t.Errorf("a client was answered before the broker knew all topics: %v", err)
		default:
		}
		announce(b.metadata, "t", 1, 1, true)
		if err := <-waiting; err != nil {
			t.Errorf("after the announcement: %v", err)
		}
	})
}

// A client may turn to any broker after it has created a topic.
func TestEveryBrokerKnowsACreatedTopic(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	admin := kadm.NewClient(c.client())
	for i := range 50 {
		name := fmt.Sprint("t", i)
		if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, name); err != nil {
			t.Fatal(err)
		}
		for id, b := range c.brokers {
			if b.metadata.Image().Topic(name) == nil {
				t.Errorf("broker %d does not know %s", id, name)
			}
		}
	}
}
