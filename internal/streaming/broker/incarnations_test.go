package broker

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// stranger returns a function that sends requests as any client can, and returns the error codes of
// the response.
func (c *testCluster) stranger(id int) func(version int16, request kmsg.Request) []int64 {
	c.t.Helper()
	client := c.connect(c.brokers[id].Endpoints()[0].Address(), "")
	return func(version int16, request kmsg.Request) []int64 {
		c.t.Helper()
		request.SetVersion(version)
		response, err := client.Do(c.t.Context(), request)
		must.NoError(c.t, err)
		return errorCodesOf(response)
	}
}

// Without access control lists, every client can send the controller's requests. A broker refuses
// those that the controller cannot have sent, whatever their epochs are, and still obeys its
// controller.
func TestStrangersAreNoControllers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("kept", 1, 1, nil)
	controller := int32(c.brokers[1].metadata.Image().ControllerEpoch())
	send := c.stranger(1)
	for _, epochs := range []struct {
		controller int32
		broker     int64
	}{
		{math.MaxInt32, -1}, {controller, -1}, {controller + 1, int64(c.brokers[1].Epoch())},
		{controller, math.MaxInt64}, {controller, int64(c.brokers[1].Epoch()) + 1},
	} {
		for version := range int16(9) {
			if version <= 7 {
				request := &kmsg.LeaderAndISRRequest{ControllerEpoch: epochs.controller, BrokerEpoch: epochs.broker}
				if codes := send(version, request); len(codes) == 0 {
					t.Errorf("LeaderAndIsr %d with epochs %+v was accepted", version, epochs)
				}
			}
			if version <= 4 {
				request := &kmsg.StopReplicaRequest{ControllerEpoch: epochs.controller, BrokerEpoch: epochs.broker, DeletePartitions: true}
				request.Topics = []kmsg.StopReplicaRequestTopic{
					{Topic: "kept", Partitions: []int32{0}, PartitionStates: []kmsg.StopReplicaRequestTopicPartitionState{{LeaderEpoch: -1, Delete: true}}},
				}
				if codes := send(version, request); len(codes) == 0 {
					t.Errorf("StopReplica %d with epochs %+v was accepted", version, epochs)
				}
			}
			request := &kmsg.UpdateMetadataRequest{ControllerID: 7, ControllerEpoch: epochs.controller, BrokerEpoch: epochs.broker}
			if codes := send(version, request); len(codes) == 0 {
				t.Errorf("UpdateMetadata %d with epochs %+v was accepted", version, epochs)
			}
		}
	}
	if err := c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "kept", Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
	c.createTopic("new", 1, 1, nil)
}

// Responses to clients do not contain the epoch with which the controller proves itself.
func TestClientsDoNotLearnBrokerEpochs(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, nil)
	client := c.connect(c.seeds()[0], "")
	epoch := binary.BigEndian.AppendUint64(nil, uint64(c.brokers[1].Epoch()))
	for _, request := range []kmsg.Request{
		&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "a", ClientSoftwareVersion: "1"},
		&kmsg.MetadataRequest{Version: 12, IncludeClusterAuthorizedOperations: true},
		&kmsg.DescribeClusterRequest{Version: 1, EndpointType: 1, IncludeClusterAuthorizedOperations: true},
	} {
		response, err := client.Do(t.Context(), request)
		must.NoError(t, err)
		if bytes.Contains(response.AppendTo(nil), epoch) {
			t.Errorf("the response to %s contains the broker's epoch", kmsg.NameForKey(request.Key()))
		}
	}
}

// A controlled shutdown that a stranger asks for would leave the broker without leaders.
func TestStrangersShutNobodyDown(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.createTopic("t", 4, 2, nil)
	send := c.stranger(int(c.brokers[1].metadata.Image().ControllerID()))
	for version := range int16(4) {
		request := &kmsg.ControlledShutdownRequest{BrokerID: 2, BrokerEpoch: -1}
		if codes := send(version, request); len(codes) != 1 || codes[0] != int64(kerr.StaleBrokerEpoch.Code) {
			t.Errorf("version %d: error codes %v", version, codes)
		}
	}
}

// A fetch in a follower's name acknowledges nothing, and does not keep the follower out.
func TestStrangersAreNoFollowers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{"min.insync.replicas": "2"})
	c.createTopic("t", 1, 2, nil)
	leader := c.leader("t", 0)
	follower := int32(3 - leader)
	topic := c.brokers[leader].metadata.Image().Topic("t")
	send := c.stranger(leader)
	for _, epoch := range []int64{-1, 0, math.MaxInt64} {
		for _, version := range []int16{4, 11, 12, 13, 15, 17} {
			request := kmsg.NewPtrFetchRequest()
			request.ReplicaID, request.MaxWaitMillis, request.MaxBytes = follower, 0, 1<<20
			request.ReplicaState.ID, request.ReplicaState.Epoch = follower, epoch
			part := kmsg.NewFetchRequestTopicPartition()
			part.PartitionMaxBytes, part.CurrentLeaderEpoch = 1<<20, -1
			request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
			if codes := send(version, request); len(codes) != 1 || codes[0] != int64(kerr.StaleBrokerEpoch.Code) {
				t.Errorf("version %d with epoch %d: error codes %v", version, epoch, codes)
			}
		}
	}
	client := c.client(kgo.RecordDeliveryTimeout(20 * time.Second))
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
	c.await("both replicas in sync", func(image *metadata.Image) bool {
		state, _ := image.Partition(cluster.TopicPartition{Topic: "t"})
		return len(state.ISR) == 2
	})
}

// A marker with an invented coordinator epoch would fence the producer's coordinator, and the next
// transaction would never end.
func TestStrangersAreNoCoordinators(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	client := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"))
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	request := kmsg.NewPtrWriteTxnMarkersRequest()
	request.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: id, ProducerEpoch: epoch, CoordinatorEpoch: math.MaxInt32,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
	}}
	if codes := c.stranger(1)(1, request); len(codes) != 1 || codes[0] != int64(kerr.NotLeaderForPartition.Code) {
		t.Errorf("error codes %v", codes)
	}
	for range 2 {
		must.NoError(t, client.BeginTransaction())
		must.NoError(t, client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
		endTransaction(t, client, kgo.TryCommit)
	}
	if read := consume(t, c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 2); len(read) != 2 {
		t.Errorf("%d committed records", len(read))
	}
}

// Only a follower answers that it is not the leader. For a broker without a replica, the partition is unknown.
func TestMarkerAtEachBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	c.createTopic("t", 1, 2, nil)
	request := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: 7, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}
	var got []int16
	for _, b := range c.brokers {
		response, err := c.connect(b.Endpoints()[0].Address(), "").Do(t.Context(), request)
		must.NoError(t, err)
		got = append(got, response.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode)
	}
	if slices.Sort(got); !slices.Equal(got, []int16{0, kerr.UnknownTopicOrPartition.Code, kerr.NotLeaderForPartition.Code}) {
		t.Errorf("error codes %v", got)
	}
}

// Apache's coordinator reads only one entry for each producer.
func TestMarkersOfOneProducerHaveOneAnswer(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 2, 1, nil)
	request := &kmsg.WriteTxnMarkersRequest{Version: 1}
	for partition, producer := range []int64{7, 8, 7} {
		request.Markers = append(request.Markers, kmsg.WriteTxnMarkersRequestMarker{
			ProducerID: producer, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{int32(partition)}}},
		})
	}
	response, err := c.connect(c.brokers[1].Endpoints()[0].Address(), "").Do(t.Context(), request)
	must.NoError(t, err)
	got := map[int64][]int16{}
	for _, entry := range response.(*kmsg.WriteTxnMarkersResponse).Markers {
		got[entry.ProducerID] = nil
		for _, topic := range entry.Topics {
			got[entry.ProducerID] = append(got[entry.ProducerID], topic.Partitions[0].ErrorCode)
		}
	}
	if !slices.Equal(got[7], []int16{0, kerr.UnknownTopicOrPartition.Code}) || !slices.Equal(got[8], []int16{0}) {
		t.Errorf("error codes by producer: %v", got)
	}
}
