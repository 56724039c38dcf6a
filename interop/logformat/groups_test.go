package logformat

import (
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// TestGroupRecords has Kafka 4 read the records of groups of the consumer protocol.
func TestGroupRecords(t *testing.T) {
	name, owned := "x", []records.TopicPartitions{{Topic: cluster.TopicID{15: 1}, Partitions: []int32{2, 3}}}
	messages := []struct {
		kind  records.KeyKind
		value records.Message
		want  string
	}{
		{records.ConsumerGroupKey, &records.ConsumerGroup{Epoch: 5, MetadataHash: 6}, `"epoch":5,"metadataHash":6`},
		{records.ConsumerMemberKey, &records.ConsumerMember{InstanceID: &name, ClientID: "c", ClientHost: "/h", Topics: []string{"t"}, Regex: &name, RebalanceTimeoutMs: 7, Assignor: &name}, `"instanceId":"x","rackId":null,"clientId":"c","clientHost":"/h","subscribedTopicNames":["t"],"subscribedTopicRegex":"x","rebalanceTimeoutMs":7,"serverAssignor":"x","classicMemberMetadata":null`},
		{records.ConsumerMemberKey, &records.ConsumerMember{Topics: []string{"t"}, Classic: &records.ClassicMember{SessionTimeoutMs: 8, Protocols: []records.ClassicProtocol{{Name: "range", Metadata: []byte{1}}}}}, `"classicMemberMetadata":{"sessionTimeoutMs":8,"supportedProtocols":[{"name":"range","metadata":"AQ=="}]}`},
		{records.TargetEpochKey, &records.TargetEpoch{Epoch: 9}, `"assignmentEpoch":9`},
		{records.TargetMemberKey, &records.TargetMember{Partitions: owned}, `"data":{"topicPartitions":[{"topicId":"AAAAAAAAAAAAAAAAAAAAAQ","partitions":[2,3]}]}`},
		{records.CurrentMemberKey, &records.CurrentMember{Epoch: 10, PreviousEpoch: 9, State: 1, Assigned: owned, Revoking: owned}, `"memberEpoch":10,"previousMemberEpoch":9,"state":1,"assignedPartitions":[{"topicId":"AAAAAAAAAAAAAAAAAAAAAQ","partitions":[2,3]}],"partitionsPendingRevocation":[{`},
		{records.RegexKey, &records.Regex{Topics: []string{"t"}, Version: 11, TimestampMs: 12}, `"regularExpression":"m"}} payload: {"version":"0","data":{"topics":["t"],"version":11,"timestamp":12}`},
	}
	log, finish := createLog(t, cluster.TopicPartition{Topic: "__consumer_offsets"})
	builder := record.NewBuilder(record.DefaultOptions())
	for i := range messages {
		builder.Append(1, records.EncodeConsumerKey(messages[i].kind, "g", "m"), records.Encode(messages[i].value))
	}
	batch, err := builder.Build()
	if err == nil {
		_, err = log.AppendLeader(batch, commitlog.AppendOptions{Origin: commitlog.Coordinator})
	}
	if err != nil {
		t.Fatal(err)
	}
	output := dumpFiles(t, foreign.Kafka4, finish(), "*.log", "--offsets-decoder")
	for _, m := range messages {
		if !strings.Contains(output, m.want) {
			t.Errorf("missing %s in\n%s", m.want, output)
		}
	}
}
