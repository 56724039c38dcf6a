package broker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

// TestOldClients reads a transaction, a record with headers and one from an old client in each old
// version of Fetch.
func TestOldClients(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"transaction.state.log.replication.factor": "1", "transaction.state.log.num.partitions": "1"})
	c.createTopic("old", 1, 1, nil)
	producer := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("old"))
	reader := c.client(kgo.ConsumeTopics("old"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	transact := func() { // returns after the marker is written
		t.Helper()
		err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord("in a transaction")).FirstErr(),
			producer.EndTransaction(t.Context(), kgo.TryCommit))
		for seen := ""; err == nil && seen != "in a transaction"; {
			fetched := reader.PollRecords(t.Context(), 1)
			err = fetched.Err()
			fetched.EachRecord(func(r *kgo.Record) { seen = string(r.Value) })
		}
		must.NoError(t, err)
	}
	transact() // offset 0, and a marker at 1
	client := c.client()
	ask := func(request kmsg.Request, version int16) kmsg.Response {
		t.Helper()
		request.SetVersion(version)
		response, err := client.Broker(1).Request(t.Context(), pinned{request})
		must.NoError(t, err)
		return response
	}
	message := kmsg.MessageV0{Value: []byte("from an old client")}
	set := message.AppendTo(nil)
	binary.BigEndian.PutUint32(set[8:], uint32(len(set)-record.LengthOverhead))
	binary.BigEndian.PutUint32(set[12:], crc32.ChecksumIEEE(set[16:]))
	for version := int16(0); version <= 2; version++ { // offsets 2 to 4
		produce := kmsg.NewPtrProduceRequest()
		produce.Acks, produce.TimeoutMillis = -1, 1000
		produce.Topics = []kmsg.ProduceRequestTopic{{Topic: "old", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: bytes.Clone(set)}}}}
		if got := ask(produce, version).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.BaseOffset != 2+int64(version) {
			t.Errorf("Produce %d: %+v", version, got)
		}
	}
	transact() // offset 5, and a marker at 6
	fetch := func(topic string, version int16, offset int64) (string, error) {
		t.Helper()
		request := kmsg.NewPtrFetchRequest()
		request.MaxBytes = 1 << 20
		request.Topics = []kmsg.FetchRequestTopic{
			{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}},
		}
		got := ask(request, version).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		return oldMessages(got.RecordBatches), kerr.ErrorForCode(got.ErrorCode)
	}
	for version := int16(0); version <= 3; version++ {
		for offset, want := range map[int64]string{0: "0 2 3 4 5 part", 1: "2 3 4 5 part", 4: "4 5 part", 6: "part", 7: ""} {
			if got, err := fetch("old", version, offset); got != want || err != nil {
				t.Errorf("Fetch %d from offset %d: %s, %v, want %s", version, offset, got, err, want)
			}
		}
	}
	c.createTopic("closed", 1, 1, map[string]*string{"message.downconversion.enable": kmsg.StringPtr("false")})
	c.createTopic("modern", 1, 1, map[string]*string{"compression.type": kmsg.StringPtr("zstd")})
	for _, test := range []struct {
		topic   string
		version int16
		want    error
	}{
		{"closed", 3, kerr.UnsupportedVersion}, {"closed", 4, nil},
		{"modern", 9, kerr.UnsupportedCompressionType}, {"modern", 10, nil},
	} {
		if _, err := fetch(test.topic, test.version, 0); !errors.Is(err, test.want) {
			t.Errorf("Fetch %d of topic %s: %v, want %v", test.version, test.topic, err, test.want)
		}
	}
}

// Until Fetch 2 the room is a hard limit, so a batch beyond it causes no error.
func TestOldFetchOfZstdBatch(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("zstd", 1, 1, nil)
	client := c.client(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "zstd", Value: make([]byte, 1000)}).FirstErr())
	for _, test := range []struct {
		version int16
		room    int32
		want    error
	}{
		{0, 0, nil}, {2, 10, nil}, {2, 1000, kerr.UnsupportedCompressionType}, {3, 10, kerr.UnsupportedCompressionType},
	} {
		request := kmsg.NewPtrFetchRequest()
		request.Version = test.version
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "zstd", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: test.room}}}}
		response, err := client.Broker(1).Request(t.Context(), pinned{request})
		must.NoError(t, err)
		got := response.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(got.ErrorCode); !errors.Is(err, test.want) || len(got.RecordBatches) > 0 {
			t.Errorf("Fetch %d with room for %d bytes: %d bytes and %v, want %v", test.version, test.room, len(got.RecordBatches), err, test.want)
		}
	}
}

// oldMessages lists the offsets in a message set, and "part" if it ends with a part of a message.
func oldMessages(set []byte) string {
	var found []string
	for len(set) > 0 {
		if len(set) < record.LengthOverhead || uint64(len(set)-record.LengthOverhead) < uint64(binary.BigEndian.Uint32(set[8:])) {
			found = append(found, "part")
			break
		}
		found = append(found, fmt.Sprint(binary.BigEndian.Uint64(set)))
		set = set[record.LengthOverhead+int(binary.BigEndian.Uint32(set[8:])):]
	}
	return strings.Join(found, " ")
}
