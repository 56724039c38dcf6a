package tools

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// internalSegment writes a segment that has a transaction with these keys and values, and returns its path.
func internalSegment(t *testing.T, pairs [][2][]byte) string {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.Transactional = 1, 0, true
	builder := record.NewBuilder(options)
	for _, pair := range pairs {
		builder.Append(5, pair[0], pair[1])
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	end := record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, 0, 5)
	end.SetBaseOffset(cluster.Offset(len(pairs)))
	path := filepath.Join(t.TempDir(), "00000000000000000000.log")
	must.NoError(t, os.WriteFile(path, slices.Concat(batch, end), 0o600))
	return path
}

func offsetsRecords() (pairs [][2][]byte) {
	offset, group := records.EncodeOffsetKey("<g\"ü>", cluster.TopicPartition{Topic: "a", Partition: 2}), records.EncodeGroupKey("g")
	for version := range int16(5) {
		value := kmsg.OffsetCommitValue{Version: version, Offset: 7, LeaderEpoch: 3, Metadata: "\\\n\t\b\x1b\x7f\u2028😀\xff", CommitTimestamp: 8, ExpireTimestamp: 9}
		pairs = append(pairs, [2][]byte{offset, value.AppendTo(nil)})
	}
	member := func(version int16, user []byte, rack *string) kmsg.GroupMetadataValueMember {
		subscription := kmsg.ConsumerMemberMetadata{
			Version: version, Topics: []string{"b", "a"}, UserData: user, Generation: 4, Rack: rack,
			OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "b", Partitions: []int32{1, 0}}},
		}
		assignment := kmsg.ConsumerMemberAssignment{
			Version: version, UserData: user, Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "b", Partitions: []int32{1}}, {Topic: "a"}},
		}
		return kmsg.GroupMetadataValueMember{
			MemberID: "m", InstanceID: rack, ClientID: "c", ClientHost: "/h", RebalanceTimeoutMillis: 10, SessionTimeoutMillis: 11,
			Subscription: subscription.AppendTo(nil), Assignment: assignment.AppendTo(nil),
		}
	}
	add := func(version int16, kind string, members ...kmsg.GroupMetadataValueMember) {
		value := kmsg.GroupMetadataValue{Version: version, ProtocolType: kind, Generation: 4, CurrentStateTimestamp: 12, Members: members}
		if len(members) > 0 {
			value.Protocol, value.Leader = new("range"), new("m")
		}
		pairs = append(pairs, [2][]byte{group, value.AppendTo(nil)})
	}
	for version := range int16(5) {
		add(version, "consumer", member(version, []byte("user"), new("r")))
	}
	add(3, "consumer")
	add(3, "consumer", member(3, nil, nil), member(0, []byte{}, nil))
	add(3, "consumer", kmsg.GroupMetadataValueMember{Subscription: []byte{0, 0, 1}})
	add(3, "connect", member(0, nil, nil))
	topics := []records.TopicPartitions{{Topic: cluster.TopicID{0xfb, 0xff}, Partitions: []int32{1, 0}}}
	for _, one := range []struct {
		kind  records.KeyKind
		value records.Message
	}{
		{records.ConsumerGroupKey, &records.ConsumerGroup{Epoch: 2}},
		{records.ConsumerGroupKey, &records.ConsumerGroup{Epoch: 2, MetadataHash: 5}},
		{records.ConsumerMemberKey, &records.ConsumerMember{ClientID: "c", ClientHost: "/h", RebalanceTimeoutMs: 10}},
		{records.ConsumerMemberKey, &records.ConsumerMember{
			InstanceID: new("i"), RackID: new("r"), Topics: []string{"a"}, Regex: new("b.*"), Assignor: new("range"),
			Classic: &records.ClassicMember{SessionTimeoutMs: 11, Protocols: []records.ClassicProtocol{{Name: "p", Metadata: []byte{1}}, {}}},
		}},
		{records.TargetEpochKey, &records.TargetEpoch{Epoch: 2}},
		{records.TargetMemberKey, &records.TargetMember{Partitions: topics}},
		{records.CurrentMemberKey, &records.CurrentMember{Epoch: 2, PreviousEpoch: 1, State: 1, Assigned: topics}},
		{records.RegexKey, &records.Regex{}},
	} {
		pairs = append(pairs, [2][]byte{records.EncodeConsumerKey(one.kind, "g", "m"), records.Encode(one.value)})
	}
	return append(pairs, [][2][]byte{
		{offset, nil}, {group, nil}, {append([]byte{0, 0}, offset[2:]...), nil},
		{records.EncodeConsumerKey(records.PartitionMetadataKey, "g", ""), nil}, {{0, 99}, {1}},
	}...)
}

func transactionRecords() (pairs [][2][]byte) {
	key := (&kmsg.TxnMetadataKey{TransactionalID: "t-ü"}).AppendTo(nil)
	for state := range int16(6) {
		value := kmsg.TxnMetadataValue{
			Version: state % 2, ProducerID: 1000, ProducerEpoch: 2, TimeoutMillis: 60000, State: kmsg.TransactionState(state),
			LastUpdateTimestamp: 9, StartTimestamp: 8, PreviousProducerID: -1, NextProducerID: -1, NextProducerEpoch: -1,
		}
		for _, topic := range []string{"orders", "__consumer_offsets", "a", "b", "c"}[:state] {
			value.Topics = append(value.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: []int32{0, 1, 16, 17, 32, 49}[:state+1]})
		}
		pairs = append(pairs, [2][]byte{key, value.AppendTo(nil)})
	}
	return append(pairs, [][2][]byte{{key, nil}, {{0, 99}, {1}}}...)
}

var recordsByDecoder = map[string]func() [][2][]byte{"offsets-decoder": offsetsRecords, "transaction-log-decoder": transactionRecords}

// The files in testdata are what Apache Kafka 3.9.2's tool prints for the same segments, without its first line.
func TestDumpDecodesAsApache(t *testing.T) {
	for decoder, pairs := range recordsByDecoder {
		t.Run(decoder, func(t *testing.T) {
			var out, warnings strings.Builder
			status := dumpLogTool().Run(t.Context(), []string{"--" + decoder, "--files", internalSegment(t, pairs())}, Terminal{Out: &out, Err: &warnings})
			want, err := os.ReadFile(filepath.Join("testdata", decoder+".txt"))
			must.NoError(t, err)
			if _, got, _ := strings.Cut(out.String(), "\n"); got != string(want) || status != 0 || warnings.Len() > 0 {
				t.Errorf("status %d\n%s%s", status, got, &warnings)
			}
		})
	}
}

func TestDumpContinuesAfterBadRecords(t *testing.T) {
	for decoder, pairs := range recordsByDecoder {
		t.Run(decoder, func(t *testing.T) {
			key, value := pairs()[0][0], pairs()[0][1]
			path := internalSegment(t, [][2][]byte{{nil, value}, {key[:1], value}, {key[:5], value}, {key, value[:5]}, {key, {0, 99}}, {key, nil}})
			var out, warnings strings.Builder
			status := dumpLogTool().Run(t.Context(), []string{"--" + decoder, "--files", path}, Terminal{Out: &out, Err: &warnings})
			want := regexp.MustCompile(`\n(\| offset: \d .* payload: Error at offset \d, skipping\. .+\n){5}\| offset: 5 .* payload: <DELETE>\n`)
			if !want.MatchString(out.String()) || status != 0 {
				t.Errorf("status %d\n%s%s", status, &out, &warnings)
			}
		})
	}
}
