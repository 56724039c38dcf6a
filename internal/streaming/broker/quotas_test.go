package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/wire"
)

// quotaTest is a broker whose clients have quotas. Each request has its own connection, because a
// throttled one is not read.
type quotaTest struct {
	*testing.T
	c *testCluster
}

func (q *quotaTest) ask(clientID string, version int16, request kmsg.Request) kmsg.Response {
	q.Helper()
	client, err := wire.Dial(q.Context(), q.c.seeds()[0], wire.ClientOptions{ClientID: clientID})
	must.NoError(q, err)
	defer client.Close()
	request.SetVersion(version)
	response, err := client.Do(q.Context(), request)
	must.NoError(q, err)
	return response
}

// alter sets a quota, or removes it if value is negative. It returns the error of the only entry.
func (q *quotaTest) alter(key string, value float64, entity ...string) (code int16) {
	q.Helper()
	request := kmsg.NewPtrAlterClientQuotasRequest()
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for i := 0; i < len(entity); i += 2 {
		part := kmsg.AlterClientQuotasRequestEntryEntity{Type: entity[i], Name: &entity[i+1]}
		if entity[i+1] == "<default>" {
			part.Name = nil
		}
		entry.Entity = append(entry.Entity, part)
	}
	entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value, Remove: value < 0}}
	request.Entries = append(request.Entries, entry)
	response := q.ask("admin", 1, request).(*kmsg.AlterClientQuotasResponse)
	if len(response.Entries) != 1 {
		q.Fatalf("%+v", response)
	}
	return response.Entries[0].ErrorCode
}

// limit sets a quota of a client id, and waits until the broker applies it.
func (q *quotaTest) limit(key string, value float64, clientID string) {
	q.Helper()
	if code := q.alter(key, value, "client-id", clientID); code != 0 {
		q.Fatal(kerr.ErrorForCode(code))
	}
	quotas := q.c.brokers[1].quotas
	q.c.until(key+" of "+clientID+" applies", func() bool {
		_, produced := quotas.Produced.Meter("", clientID, time.Now())
		_, fetched := quotas.Fetched.Meter("", clientID, time.Now())
		_, handled := quotas.Handled.Meter("", clientID, time.Now())
		_, mutations := quotas.Mutations.Meter("", clientID, time.Now())
		return produced || fetched || handled || mutations
	})
}

// between checks a throttle time. It falls as time passes.
func (q *quotaTest) between(what string, millis, least, most int32) {
	q.Helper()
	if millis < least || millis > most {
		q.Errorf("%s: the throttle time is %d ms, want %d to %d", what, millis, least, most)
	}
}

func TestClientsAreThrottled(t *testing.T) {
	t.Parallel()
	q := quotaTest{t, newTestCluster(t, 1, nil)}
	q.c.createTopic("t", 1, 1, nil)
	if err := q.c.client(kgo.ProducerBatchCompression(kgo.NoCompression())).ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Value: make([]byte, 3000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	produce := func(clientID string) int32 {
		request := kmsg.NewPtrProduceRequest()
		request.Acks = 1
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 3000)}}}}
		return q.ask(clientID, 9, request).(*kmsg.ProduceResponse).ThrottleMillis // its records are refused, and count
	}
	fetch := func(clientID string) int32 {
		request := kmsg.NewPtrFetchRequest()
		request.MaxBytes, request.SessionEpoch = 1<<20, -1
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1 << 20
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		return q.ask(clientID, 12, request).(*kmsg.FetchResponse).ThrottleMillis
	}
	q.limit(quota.ProducerByteRate, 100, "producer")
	q.limit(quota.ConsumerByteRate, 100, "consumer")
	q.limit(quota.RequestTime, 0, "both")
	q.between("produce", produce("producer"), 20_000, 22_000)
	q.between("fetch", fetch("consumer"), 20_000, 22_000)
	q.between("any request", q.ask("both", 12, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).ThrottleMillis, 1000, 1000)
	q.between("produce of a consumer", produce("consumer"), 0, 0)
	q.between("fetch of a producer", fetch("producer"), 0, 0)
}

func TestTopicChangesAreThrottled(t *testing.T) {
	t.Parallel()
	q := quotaTest{t, newTestCluster(t, 1, nil)}
	const strict, permissive = 6, 5
	create := func(clientID string, version int16, topic string) *kmsg.CreateTopicsResponse {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.TimeoutMillis = 20_000
		request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 2, ReplicationFactor: 1}}
		return q.ask(clientID, version, request).(*kmsg.CreateTopicsResponse)
	}
	q.limit(quota.MutationRate, 0.1, "strict") // 1.1 partitions are saved, so two leave a debt of 9 s
	q.limit(quota.MutationRate, 0.1, "permissive")
	for _, test := range []struct {
		clientID    string
		version     int16
		topic       string
		err         *kerr.Error
		least, most int32
	}{
		{"strict", strict, "a", nil, 0, 0},
		{"strict", strict, "b", kerr.ThrottlingQuotaExceeded, 1, 9000},
		{"permissive", permissive, "c", nil, 1, 9000},
		{"permissive", permissive, "d", nil, 9000, 29_000},
	} {
		response := create(test.clientID, test.version, test.topic)
		if got := kerr.TypedErrorForCode(response.Topics[0].ErrorCode); got != test.err {
			t.Errorf("%s: %v, want %v", test.topic, got, test.err)
		}
		q.between(test.topic, response.ThrottleMillis, test.least, test.most)
	}
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 20_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: 3}}}
	if code := q.ask("strict", 3, grow).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode; code != kerr.ThrottlingQuotaExceeded.Code {
		t.Errorf("CreatePartitions: %v", kerr.ErrorForCode(code))
	}
	remove := &kmsg.DeleteTopicsRequest{TimeoutMillis: 20_000, TopicNames: []string{"a"}}
	if code := q.ask("strict", 5, remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode; code != kerr.ThrottlingQuotaExceeded.Code {
		t.Errorf("DeleteTopics: %v", kerr.ErrorForCode(code))
	}
	if state, found := q.c.brokers[1].metadata.Image().Partition(cluster.TopicPartition{Topic: "a", Partition: 1}); !found {
		t.Errorf("a refused change happened: %+v", state)
	}
}

// TestQuotasOfEntities sets quotas and finds them by filters. Values that Kafka does not accept are
// refused.
func TestQuotasOfEntities(t *testing.T) {
	t.Parallel()
	q := quotaTest{t, newTestCluster(t, 1, nil)}
	for _, test := range []struct {
		key    string
		value  float64
		entity []string
		err    *kerr.Error
	}{
		{quota.ProducerByteRate, 1e6, []string{"user", "ü/1"}, nil},
		{quota.RequestTime, 12.5, []string{"user", "ü/1", "client-id", "<default>"}, nil},
		{quota.MutationRate, 0.5, []string{"user", "<default>"}, nil},
		{quota.ConsumerByteRate, 2e6, []string{"client-id", "c"}, nil},
		{quota.ConnectionRate, 1000, []string{"ip", "127.0.0.1"}, nil},
		{quota.ConsumerByteRate, 1.5, []string{"client-id", "x"}, kerr.InvalidRequest},
		{"no.such.key", 1, []string{"client-id", "x"}, kerr.InvalidRequest},
		{quota.ConnectionRate, 1, []string{"client-id", "x"}, kerr.InvalidRequest},
		{quota.ConnectionRate, 1e10, []string{"ip", "127.0.0.1"}, kerr.InvalidRequest},
		{quota.ConnectionRate, 1, []string{"ip", "127.0.0.1", "user", "x"}, kerr.InvalidRequest},
		{quota.ConnectionRate, 1, []string{"ip", "not an address"}, kerr.InvalidRequest},
		{quota.ProducerByteRate, 1, []string{"host", "x"}, kerr.InvalidRequest},
		{quota.ProducerByteRate, 1, []string{"user", ""}, kerr.InvalidRequest},
		{quota.ProducerByteRate, 1, nil, kerr.InvalidRequest},
	} {
		if got := kerr.TypedErrorForCode(q.alter(test.key, test.value, test.entity...)); got != test.err {
			t.Errorf("%s=%v of %q: %v, want %v", test.key, test.value, test.entity, got, test.err)
		}
	}
	const exact, byDefault, anyName = kmsg.QuotasMatchTypeExact, kmsg.QuotasMatchTypeDefault, kmsg.QuotasMatchTypeAny
	component := func(kind string, match kmsg.QuotasMatchType, name string) kmsg.DescribeClientQuotasRequestComponent {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: match}
		if match == exact {
			component.Match = &name
		}
		return component
	}
	const ofUser, ofBoth, ofUsers, ofClient, ofAddress = "producer_byte_rate=1e+06", "request_percentage=12.5", "controller_mutation_rate=0.5",
		"consumer_byte_rate=2e+06", "connection_creation_rate=1000"
	for _, test := range []struct {
		strict     bool
		components []kmsg.DescribeClientQuotasRequestComponent
		want       []string
	}{
		{false, nil, []string{ofUser, ofBoth, ofUsers, ofClient, ofAddress}},
		{true, nil, nil},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("user", exact, "ü/1")}, []string{ofUser}},
		{false, []kmsg.DescribeClientQuotasRequestComponent{component("user", exact, "ü/1")}, []string{ofUser, ofBoth}},
		{false, []kmsg.DescribeClientQuotasRequestComponent{component("user", byDefault, "")}, []string{ofUsers}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("user", anyName, "")}, []string{ofUser, ofUsers}},
		{false, []kmsg.DescribeClientQuotasRequestComponent{component("client-id", anyName, "")}, []string{ofBoth, ofClient}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("user", anyName, ""), component("client-id", byDefault, "")}, []string{ofBoth}},
		{true, []kmsg.DescribeClientQuotasRequestComponent{component("ip", exact, "127.0.0.1")}, []string{ofAddress}},
	} {
		request := &kmsg.DescribeClientQuotasRequest{Strict: test.strict, Components: test.components}
		response := q.ask("admin", 1, request).(*kmsg.DescribeClientQuotasResponse)
		var got []string
		for _, entry := range response.Entries {
			for _, value := range entry.Values {
				got = append(got, fmt.Sprintf("%s=%v", value.Key, value.Value))
			}
		}
		slices.Sort(got)
		slices.Sort(test.want)
		if response.ErrorCode != 0 || !slices.Equal(got, test.want) {
			t.Errorf("strict %v, %+v: %s, want %s (error %d)",
				test.strict, test.components, strings.Join(got, " "), strings.Join(test.want, " "), response.ErrorCode)
		}
	}
}
