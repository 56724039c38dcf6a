package broker

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/metadata"
)

// nobody is an Authorizer that records the permissions that it is asked for. After begin(true) it
// refuses them. Before that, the brokers can set up the cluster.
type nobody struct {
	access.Everybody
	sync.Mutex
	closed bool
	asked  []string
}

var (
	operationNames = map[access.Operation]string{
		access.Read: "read", access.Write: "write", access.Create: "create", access.Delete: "delete", access.Alter: "alter",
		access.Describe: "describe", access.ClusterAction: "cluster-action", access.DescribeConfigs: "describe-configs",
		access.AlterConfigs: "alter-configs", access.IdempotentWrite: "idempotent-write",
	}
	kindNames = map[access.Kind]string{access.TopicKind: "topic", access.GroupKind: "group", access.ClusterKind: "cluster", access.TransactionalIDKind: "id"}
)

func (n *nobody) Allows(_ *access.Origin, operation access.Operation, resource access.Resource) bool {
	n.Lock()
	defer n.Unlock()
	if question := operationNames[operation] + " " + kindNames[resource.Kind]; !slices.Contains(n.asked, question) {
		n.asked = append(n.asked, question)
	}
	return !n.closed
}

func (n *nobody) AllowsAny(_ *access.Origin, operation access.Operation, kind access.Kind) bool {
	return n.Allows(nil, operation, access.Resource{Kind: kind})
}

func (n *nobody) begin(closed bool) {
	n.Lock()
	defer n.Unlock()
	n.closed, n.asked = closed, nil
}

func (n *nobody) questions() string {
	n.Lock()
	defer n.Unlock()
	return strings.Join(n.asked, ", ")
}

// errorCodesOf returns the error codes in a response, without repetitions and zeros.
func errorCodesOf(response kmsg.Response) []int64 {
	return errorCodes(reflect.ValueOf(response), nil)
}

func errorCodes(value reflect.Value, codes []int64) []int64 {
	switch value.Kind() {
	case reflect.Pointer:
		if !value.IsNil() {
			codes = errorCodes(value.Elem(), codes)
		}
	case reflect.Slice:
		for i := range value.Len() {
			codes = errorCodes(value.Index(i), codes)
		}
	case reflect.Struct:
		for i := range value.NumField() {
			if field := value.Field(i); value.Type().Field(i).Name != "ErrorCode" {
				codes = errorCodes(field, codes)
			} else if field.Int() != 0 && !slices.Contains(codes, field.Int()) {
				codes = append(codes, field.Int())
			}
		}
	}
	return codes
}

type permissionTest struct {
	version int16
	request kmsg.Request
	asked   string
	code    int64
}

// permissionTests returns a request of each kind, if possible about a topic.
func permissionTests(name string) []permissionTest {
	const topic, group, cluster, id = 29, 30, 31, 53
	numbers := []int32{0}
	topicConfigs, brokerConfigs := kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	return []permissionTest{
		{
			9, &kmsg.ProduceRequest{
				Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}},
			}, "write topic", topic,
		},
		{
			9, &kmsg.ProduceRequest{
				Acks: 1, TransactionID: &name, Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}},
			}, "write id", id,
		},
		{
			12, &kmsg.FetchRequest{
				ReplicaID: -1, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}},
			}, "read topic", topic,
		},
		{
			12, &kmsg.FetchRequest{
				ReplicaID: 7, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}},
			}, "cluster-action cluster", topic,
		},
		{
			7, &kmsg.ListOffsetsRequest{
				ReplicaID: -1,
				Topics:    []kmsg.ListOffsetsRequestTopic{{Topic: name, Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}},
			}, "describe topic", topic,
		},
		{12, &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}, "describe topic", topic},
		{12, &kmsg.MetadataRequest{}, "describe topic", 0},
		{7, &kmsg.LeaderAndISRRequest{}, "cluster-action cluster", cluster},
		{4, &kmsg.StopReplicaRequest{}, "cluster-action cluster", cluster},
		{8, &kmsg.UpdateMetadataRequest{}, "cluster-action cluster", cluster},
		{3, &kmsg.ControlledShutdownRequest{}, "cluster-action cluster", cluster},
		{
			8, &kmsg.OffsetCommitRequest{
				Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{Topic: name, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}},
			}, "read group, read topic", group,
		},
		{7, &kmsg.OffsetFetchRequest{Group: "g"}, "describe group", group},
		{8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}, "describe group", group},
		{4, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, "describe group", group},
		{4, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"x"}}, "describe id", id},
		{7, &kmsg.JoinGroupRequest{Group: "g"}, "read group", group},
		{4, &kmsg.HeartbeatRequest{Group: "g"}, "read group", group},
		{4, &kmsg.LeaveGroupRequest{Group: "g"}, "read group", group},
		{5, &kmsg.SyncGroupRequest{Group: "g"}, "read group", group},
		{5, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, "describe group", group},
		{5, &kmsg.ListGroupsRequest{}, "describe cluster", 0},
		{1, &kmsg.SASLHandshakeRequest{}, "", 34},
		{3, &kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}, "", 0},
		{
			7, &kmsg.CreateTopicsRequest{
				Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1}},
			}, "create cluster, create topic", topic,
		},
		{6, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}, "delete topic", topic},
		{
			2, &kmsg.DeleteRecordsRequest{
				Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: name, Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)}},
			}, "delete topic", topic,
		},
		{4, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, "idempotent-write cluster, write topic", cluster},
		{4, &kmsg.InitProducerIDRequest{TransactionalID: &name, ProducerID: -1, ProducerEpoch: -1}, "write id", id},
		{
			4, &kmsg.OffsetForLeaderEpochRequest{
				Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: name, Partitions: make([]kmsg.OffsetForLeaderEpochRequestTopicPartition, 1)}},
			}, "cluster-action cluster, describe topic", topic,
		},
		{
			3, &kmsg.AddPartitionsToTxnRequest{
				TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: name, Partitions: numbers}},
			}, "write id, write topic", id,
		},
		{4, &kmsg.AddPartitionsToTxnRequest{}, "cluster-action cluster", cluster},
		{3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", Group: "g"}, "write id, read group", id},
		{3, &kmsg.EndTxnRequest{TransactionalID: "x"}, "write id", id},
		{
			1, &kmsg.WriteTxnMarkersRequest{
				Markers: []kmsg.WriteTxnMarkersRequestMarker{{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: name, Partitions: numbers}}}},
			}, "alter cluster, cluster-action cluster", cluster,
		},
		{
			3, &kmsg.TxnOffsetCommitRequest{
				Group: "g", Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: name, Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}},
			}, "write id, read group, read topic", id,
		},
		{3, &kmsg.DescribeACLsRequest{}, "describe cluster", cluster},
		{3, &kmsg.CreateACLsRequest{Creations: make([]kmsg.CreateACLsRequestCreation, 1)}, "alter cluster", cluster},
		{3, &kmsg.DeleteACLsRequest{Filters: make([]kmsg.DeleteACLsRequestFilter, 1)}, "alter cluster", cluster},
		{
			4, &kmsg.DescribeConfigsRequest{
				Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: topicConfigs, ResourceName: name}},
			}, "describe-configs topic", topic,
		},
		{
			4, &kmsg.DescribeConfigsRequest{
				Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: brokerConfigs, ResourceName: "1"}},
			}, "describe-configs cluster", cluster,
		},
		{
			2, &kmsg.AlterConfigsRequest{
				Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: topicConfigs, ResourceName: name}},
			}, "alter-configs topic", topic,
		},
		{2, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{
			{Topic: name, Partitions: []int32{0}},
		}}}}, "alter cluster", cluster},
		{1, &kmsg.UpdateFeaturesRequest{}, "alter cluster", cluster},
		{4, &kmsg.DescribeLogDirsRequest{}, "describe cluster", cluster},
		{2, &kmsg.SASLAuthenticateRequest{}, "", 34},
		{3, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}}, "alter topic", topic},
		{2, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, "delete group", group},
		{2, &kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{{Topic: name, Partitions: numbers}}}, "alter cluster", cluster},
		{
			1, &kmsg.IncrementalAlterConfigsRequest{
				Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: brokerConfigs}},
			}, "alter-configs cluster", cluster,
		},
		{0, &kmsg.AlterPartitionAssignmentsRequest{}, "alter cluster", cluster},
		{0, &kmsg.ListPartitionReassignmentsRequest{}, "describe cluster", cluster},
		{0, &kmsg.OffsetDeleteRequest{Group: "g"}, "delete group", group},
		{1, &kmsg.DescribeClientQuotasRequest{}, "describe-configs cluster", cluster},
		{1, &kmsg.AlterClientQuotasRequest{Entries: make([]kmsg.AlterClientQuotasRequestEntry, 1)}, "alter-configs cluster", cluster},
		{3, &kmsg.AlterPartitionRequest{}, "cluster-action cluster", cluster},
		{1, &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true}, "describe cluster", 0},
		{0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: name, Partitions: numbers}}}, "read topic", topic},
		{0, &kmsg.DescribeUserSCRAMCredentialsRequest{}, "describe cluster", cluster},
		{0, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: make([]kmsg.AlterUserSCRAMCredentialsRequestDeletion, 1)}, "alter cluster", cluster},
		{0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}, "describe id", id},
		{0, &kmsg.AllocateProducerIDsRequest{}, "cluster-action cluster", cluster},
		{1, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", SubscribedTopicNames: []string{name}}, "read group", group},
		{1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}, "describe group", group},
	}
}

// TestPermissions sends each request without any permission. The permissions that are asked for and
// the error codes are those of KafkaApis in Apache Kafka 3.9. They are the same for a topic that does
// not exist, so that the client does not learn which ones do.
func TestPermissions(t *testing.T) {
	t.Parallel()
	authorizer := &nobody{}
	c := newTestCluster(t, 0, nil)
	c.authorizer = authorizer
	c.start(1)
	c.createTopic("t", 1, 1, nil)
	c.await("the topic", func(image *metadata.Image) bool { return image.Topic("t") != nil })
	client := c.connect(c.seeds()[0], "")
	authorizer.begin(true)
	defer authorizer.begin(false)
	tested := map[int16]bool{
		38: true, 39: true, 40: true, 41: true, // refused without SASL: see TestDelegationTokensOfOthers
		58: true, // closes the connection
		66: true, // names only transactional ids that exist
	}
	for i, test := range append(permissionTests("t"), permissionTests("missing")...) {
		tested[test.request.Key()] = true
		t.Run(fmt.Sprintf("%d %s v%d", i, kmsg.NameForKey(test.request.Key()), test.version), func(t *testing.T) {
			authorizer.begin(true)
			test.request.SetVersion(test.version)
			response, err := client.Do(t.Context(), test.request)
			must.NoError(t, err)
			if asked := authorizer.questions(); asked != test.asked {
				t.Errorf("asked for permission to %q, want %q", asked, test.asked)
			}
			want := []int64{test.code}
			if test.code == 0 {
				want = nil
			}
			if codes := errorCodesOf(response); !slices.Equal(codes, want) {
				t.Errorf("error codes %v, want %v", codes, want)
			}
		})
	}
	for _, api := range c.brokers[1].server.APIs() {
		if !tested[api.Key] {
			t.Errorf("%s: add a row that says which permission it needs", kmsg.NameForKey(api.Key))
		}
	}
}

// hiding is an Authorizer that, once it is closed, denies the cluster and everything whose name
// begins with "hidden".
type hiding struct {
	access.Everybody
	closed atomic.Bool
}

func (h *hiding) Allows(_ *access.Origin, _ access.Operation, resource access.Resource) bool {
	return !h.closed.Load() || resource.Kind != access.ClusterKind && !strings.HasPrefix(resource.Name, "hidden")
}

// A response names nothing that the client may not describe, even if the client may ask the question.
func TestResponsesHideWhatIsForbidden(t *testing.T) {
	t.Parallel()
	authorizer := &hiding{}
	c := newTestCluster(t, 0, transactions(1))
	c.authorizer = authorizer
	c.start(1)
	c.awaitAlive(1)
	for _, topic := range []string{"open", "hidden-topic"} {
		c.createTopic(topic, 1, 1, nil)
	}
	for _, id := range []string{"tx", "hidden-tx"} {
		client := c.client(kgo.TransactionalID(id))
		must.NoError(t, client.BeginTransaction())
		for _, topic := range []string{"open", "hidden-topic"} {
			must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		}
	}
	committed := kadm.Offsets{}
	committed.AddOffset("open", 0, 0, -1)
	committed.AddOffset("hidden-topic", 0, 0, -1)
	for _, group := range []string{"g", "hidden-group"} {
		must.NoError(t, kadm.NewClient(c.client()).CommitAllOffsets(t.Context(), group, committed))
	}
	client := c.connect(c.seeds()[0], "")
	for _, closed := range []bool{false, true} {
		authorizer.closed.Store(closed)
		for _, test := range []struct {
			version int16
			request kmsg.Request
		}{
			{12, &kmsg.MetadataRequest{}},
			{0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"tx"}}},
			{1, &kmsg.ListTransactionsRequest{DurationFilterMillis: -1}},
			{5, &kmsg.ListGroupsRequest{}},
			{7, &kmsg.OffsetFetchRequest{Group: "g"}},
			{8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}},
		} {
			test.request.SetVersion(test.version)
			response, err := client.Do(t.Context(), test.request)
			must.NoError(t, err)
			if named := bytes.Contains(response.AppendTo(nil), []byte("hidden")); named == closed {
				t.Errorf("%s %d, forbidden %v: the response names hidden resources: %v", kmsg.NameForKey(test.request.Key()), test.version, closed, named)
			}
		}
	}
	authorizer.closed.Store(false) // for the shutdown
}
