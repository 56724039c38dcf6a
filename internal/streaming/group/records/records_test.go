package records

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// A field that the record's version lacks must not be read as 0. An offset with the expiry 0 would
// be deleted at the first check after a change of coordinators.
func TestOffsetsSurviveTheLog(t *testing.T) {
	for _, offset := range []Offset{
		{Offset: 5, LeaderEpoch: 3, Metadata: "m", CommitMs: 1_700_000_000_000, ExpireMs: NoTimestamp},
		{Offset: 5, LeaderEpoch: -1, Metadata: "m", CommitMs: 1_700_000_000_000, ExpireMs: 1_700_000_001_000}, // no leader epoch in that version
	} {
		got, err := DecodeOffset(EncodeOffset(&offset))
		if err != nil || got != offset {
			t.Errorf("%+v became %+v, %v", offset, got, err)
		}
	}
	for version := range int16(newestValueVersionRead + 1) {
		value := kmsg.OffsetCommitValue{Version: version, Offset: 9, LeaderEpoch: 4, CommitTimestamp: 7, ExpireTimestamp: 8}
		got, err := DecodeOffset(value.AppendTo(nil))
		must.NoError(t, err)
		expire, epoch := NoTimestamp, int32(-1)
		if version == offsetValueWithExpiry {
			expire = 8
		}
		if version >= offsetValueVersion {
			epoch = 4
		}
		if got.ExpireMs != expire || got.LeaderEpoch != epoch {
			t.Errorf("version %d: %+v", version, got)
		}
	}
}

func TestGroupsOfOldVersions(t *testing.T) {
	for version := range int16(newestValueVersionRead + 1) {
		value := kmsg.GroupMetadataValue{Version: version, ProtocolType: "consumer", Generation: 1, CurrentStateTimestamp: 77,
			Members: []kmsg.GroupMetadataValueMember{{MemberID: "a", RebalanceTimeoutMillis: 50, SessionTimeoutMillis: 60}}}
		got, err := DecodeGroup(value.AppendTo(nil))
		must.NoError(t, err)
		timestamp, timeout := int64(77), int32(50)
		if version < 2 {
			timestamp = -1
		}
		if version < 1 {
			timeout = -1
		}
		if got.CurrentStateTimestamp != timestamp || got.Members[0].RebalanceTimeoutMillis != timeout {
			t.Errorf("version %d: %+v", version, got)
		}
	}
}

// Bytes as the classes of Kafka 4.2 write them.
func TestConsumerRecordsAreKafkas(t *testing.T) {
	text := func(s string) *string { return &s }
	topic := []TopicPartitions{{cluster.TopicID{1, 15: 2}, []int32{0, 3}}}
	const coded = "0201000000000000000000000000000002" + "0300000000" + "00000003" + "00"
	for _, test := range []struct {
		m, into Message
		want    string
	}{
		{&ConsumerGroup{Epoch: 7}, &ConsumerGroup{}, "0000" + "00000007" + "00"},
		{&ConsumerGroup{Epoch: 7, MetadataHash: 9}, &ConsumerGroup{}, "0000" + "00000007" + "010008" + "0000000000000009"},
		{&TargetEpoch{7}, &TargetEpoch{}, "0000" + "00000007" + "00"},
		{&TargetMember{topic}, &TargetMember{}, "0000" + coded + "00"},
		{&CurrentMember{3, 2, 1, topic, nil}, &CurrentMember{}, "0000" + "00000003" + "00000002" + "01" + coded + "01" + "00"},
		{
			&ConsumerMember{InstanceID: text("i"), ClientID: "c", ClientHost: "/h", Topics: []string{"t"}, RebalanceTimeoutMs: 5}, &ConsumerMember{},
			"0000" + "0269" + "00" + "0263" + "032f68" + "020274" + "00" + "00000005" + "00" + "01000100",
		},
		{
			&ConsumerMember{Topics: []string{"t"}, Regex: text("r"), Classic: &ClassicMember{6, []ClassicProtocol{{"p", []byte{1}}}}}, &ConsumerMember{},
			"0000" + "00" + "00" + "01" + "01" + "020274" + "0272" + "00000000" + "00" + "01000c01" + "00000006" + "02" + "0270" + "0201" + "00" + "00",
		},
		{&Regex{[]string{"t"}, 4, 5}, &Regex{}, "0000" + "020274" + "0000000000000004" + "0000000000000005" + "00"},
	} {
		data := Encode(test.m)
		if got := hex.EncodeToString(data); got != test.want {
			t.Errorf("%+v is\n%s, want\n%s", test.m, got, test.want)
		}
		if err := Decode(data, test.into); err != nil || !reflect.DeepEqual(test.into, test.m) {
			t.Errorf("%+v became %+v, %v", test.m, test.into, err)
		}
	}
	if got := hex.EncodeToString(EncodeConsumerKey(CurrentMemberKey, "g", "m")); got != "0008"+"000167"+"00016d" {
		t.Errorf("key %s", got)
	}
}

// FuzzConsumerRecords checks that no content of the log makes a broker fail or allocate more than the
// record has, and that what was read is written again as it was.
func FuzzConsumerRecords(f *testing.F) {
	kinds := []func() Message{
		func() Message { return &ConsumerGroup{} }, func() Message { return &ConsumerMember{} }, func() Message { return &TargetEpoch{} },
		func() Message { return &TargetMember{} }, func() Message { return &CurrentMember{} }, func() Message { return &Regex{} },
	}
	f.Add(0, Encode(&ConsumerGroup{Epoch: 1, MetadataHash: 2}))
	f.Add(1, Encode(&ConsumerMember{Topics: []string{"t"}, Classic: &ClassicMember{}}))
	f.Add(4, Encode(&CurrentMember{Assigned: []TopicPartitions{{Partitions: []int32{1}}}}))
	f.Fuzz(func(t *testing.T, kind int, data []byte) {
		_, _ = DecodeKey(data)
		create := kinds[uint(kind)%uint(len(kinds))]
		first, second := create(), create()
		if Decode(data, first) != nil {
			return
		}
		if err := Decode(Encode(first), second); err != nil || !bytes.Equal(Encode(first), Encode(second)) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}
