package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/wire"
)

// These tests keep details of answers that Apache Kafka's own tests check (interop/apachetests).

func answerTo[R kmsg.Response](t *testing.T, client *wire.Client, request kmsg.Request) R {
	t.Helper()
	response, err := client.Do(t.Context(), request)
	must.NoError(t, err)
	return response.(R)
}

type configEdit = kmsg.IncrementalAlterConfigsRequestResourceConfig

func editsOf(kind kmsg.ConfigResourceType, name string, edits ...configEdit) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: edits},
	}}
}

func TestRefusedRecordsAreNamed(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, map[string]*string{
		"cleanup.policy":                  new("compact"),
		"message.timestamp.before.max.ms": new("3600000"),
		"message.timestamp.after.max.ms":  new("3600000"),
	})
	client, now, key := c.connect(c.seeds()[0], ""), time.Now().UnixMilli(), []byte("key")
	type input struct {
		timestamp int64
		key       []byte
		reason    string // "": it is not named
	}
	for want, inputs := range map[*kerr.Error][]input{
		kerr.InvalidRecord:    {{now, key, ""}, {now, nil, "key"}, {record.NoTimestamp, key, ""}, {1, nil, "key"}},
		kerr.InvalidTimestamp: {{1, key, "before.max"}, {now, key, ""}, {2 * now, key, "after.max"}, {now, nil, "key"}},
	} {
		for _, codec := range []record.Codec{record.None, record.Zstd} {
			options := record.DefaultOptions()
			options.Codec = codec
			builder := record.NewBuilder(options)
			for _, in := range inputs {
				builder.Append(in.timestamp, in.key, nil)
			}
			batch, err := builder.Build()
			must.NoError(t, err)
			answer := <-startProduce(t, client, batch)
			reasons := make([]string, len(inputs))
			for _, named := range answer.ErrorRecords {
				reasons[named.RelativeOffset] = *named.ErrorMessage
			}
			for i, in := range inputs {
				if answer.ErrorCode != want.Code || !strings.Contains(reasons[i], in.reason) || in.reason == "" && reasons[i] != "" {
					t.Errorf("%s, %v, record %d: error %d, %q", want.Message, codec, i, answer.ErrorCode, reasons[i])
				}
			}
		}
	}
}

// The order decides which partitions get records when a response is full.
func TestFetchKeepsTheOrderOfPartitions(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("a", 2, 1, nil)
	c.createTopic("b", 1, 1, nil)
	entry := func(topic string, partition int32) kmsg.FetchRequestTopic {
		return kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: partition}}}
	}
	for _, version := range []int16{3, 7} { // without and with a session
		request := &kmsg.FetchRequest{Version: version, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
			entry("a", 1), entry("b", 0), entry("a", 0), entry("b", 0),
		}}
		var order []string
		for _, topic := range answerTo[*kmsg.FetchResponse](t, c.connect(c.seeds()[0], ""), request).Topics {
			for _, partition := range topic.Partitions {
				order = append(order, fmt.Sprint(topic.Topic, partition.Partition))
			}
		}
		if fmt.Sprint(order) != "[a1 b0 a0]" {
			t.Errorf("version %d: %v", version, order)
		}
	}
}

func TestRefusedEditNamesItsOperation(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	for word, op := range map[string]kmsg.IncrementalAlterConfigOp{
		"append": kmsg.IncrementalAlterConfigOpAppend, "subtract": kmsg.IncrementalAlterConfigOpSubtract,
	} {
		request := editsOf(kmsg.ConfigResourceTypeBroker, "1", configEdit{Name: "compression.type", Op: op, Value: new("gzip")})
		answer := answerTo[*kmsg.IncrementalAlterConfigsResponse](t, c.connect(c.seeds()[0], ""), request).Resources[0]
		if answer.ErrorCode != kerr.InvalidConfig.Code || !strings.Contains(*answer.ErrorMessage, word) {
			t.Errorf("%s: %+v", word, answer)
		}
	}
}

func TestRefusedStopReplicaNamesItsPartitions(t *testing.T) {
	t.Parallel()
	c, permissions := newTestCluster(t, 0, nil), &nobody{}
	c.authorizer = permissions
	c.start(1)
	defer permissions.begin(false)
	for round := range int16(10) { // without the permission, and from a controller that there never was
		version, denied, want := round/2, round%2 == 0, kerr.StaleControllerEpoch
		if permissions.begin(denied); denied {
			want = kerr.ClusterAuthorizationFailed
		}
		request := &kmsg.StopReplicaRequest{Version: version, ControllerEpoch: 99, Topics: []kmsg.StopReplicaRequestTopic{{
			Topic: "t", Partition: 7, Partitions: []int32{7},
			PartitionStates: []kmsg.StopReplicaRequestTopicPartitionState{{Partition: 7}},
		}}}
		named := answerTo[*kmsg.StopReplicaResponse](t, c.connect(c.seeds()[0], ""), request).Partitions
		if len(named) != 1 || named[0].Partition != 7 || named[0].ErrorCode != want.Code {
			t.Errorf("version %d: %+v", version, named)
		}
	}
}

func TestApiVersionsIsRefusedDuringALogin(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule
			required username="u" password="p" user_u="p";`,
	})
	client := c.connect(c.seeds()[0], "")
	expect := func(when string, want int16) {
		if got := answerTo[*kmsg.ApiVersionsResponse](t, client, &kmsg.ApiVersionsRequest{}).ErrorCode; got != want {
			t.Errorf("%s a login: error %d", when, got)
		}
	}
	expect("before", 0)
	answerTo[kmsg.Response](t, client, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	expect("during", kerr.IllegalSaslState.Code)
	answerTo[kmsg.Response](t, client, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00u\x00p")})
	expect("after", 0)
}
