package catalog

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// encodedEvents returns an event of each kind, by its bytes.
func encodedEvents() map[string]Event {
	const partition, id = "0274 01000000000000000000000000000000 00000002 00", "03000000000000000000000000000000 00"
	p := Partition{"t", cluster.TopicID{1}, 2}
	events := map[string]Event{}
	for text, e := range map[string]Event{
		"010000" + partition + id + "0000000000000004 0000000000000005 00000008 0000000000000006 0000000000000007" +
			"02 0000000a 0000000000000004 00 00000009 00 00 00": {Added, Segment{p, SegmentID{3}, 4, 5, 6, 7, 8, 9, []Epoch{{10, 4}}, nil}, CopyStarted},
		"010100" + partition + id + "00000008 0000000000000007 02ff 01 00": {Updated, Segment{Partition: p, ID: SegmentID{3}, Time: 7, Broker: 8, Custom: []byte{255}}, CopyFinished},
		"010200" + partition + "00000008 0000000000000007 02 00":           {PartitionDeleted, Segment{Partition: p, Time: 7, Broker: 8}, 2},
	} {
		value, _ := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
		events[string(value)] = e
	}
	return events
}

func TestEventsHaveApachesEncoding(t *testing.T) {
	for value, e := range encodedEvents() {
		if got := e.Encode(); string(got) != value {
			t.Errorf("%+v is %x, want %x", e, got, value)
		}
		withTag := value[:len(value)-1] + "\x01\x00\x01\x01" // as Kafka 4 marks an empty transaction index
		for _, value := range []string{value, withTag} {
			if got, err := DecodeEvent([]byte(value)); err != nil || !reflect.DeepEqual(got, e) {
				t.Errorf("%x is %+v, %v; want %+v", value, got, err, e)
			}
		}
		for size := range len(value) {
			if _, err := DecodeEvent([]byte(value[:size])); err == nil {
				t.Errorf("%d bytes of %x are accepted", size, value)
			}
		}
	}
}

func TestMetadataPartitionIsApaches(t *testing.T) {
	id, err := cluster.ParseTopicID("8ZVsuCGzQdK7o5qkHxTMRQ")
	must.NoError(t, err)
	for index, want := range []int32{35, 41, 28, 26, 19, 7} { // from Kafka 3.9.2
		if got := (Partition{"t", id, int32(index)}).MetadataPartition(50); got != want {
			t.Errorf("partition %d goes to %d, want %d", index, got, want)
		}
	}
}

func FuzzDecodeEvent(f *testing.F) {
	for value := range encodedEvents() {
		f.Add([]byte(value))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if e, err := DecodeEvent(value); err == nil {
			if again, err := DecodeEvent(e.Encode()); err != nil || !reflect.DeepEqual(again, e) {
				t.Fatalf("%+v becomes %+v, %v", e, again, err)
			}
		}
	})
}
