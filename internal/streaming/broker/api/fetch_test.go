package api

import (
	"bytes"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// memorySlice takes the place of a slice of a segment.
type memorySlice struct {
	data   []byte
	err    error
	closed int
}

func (s *memorySlice) Size() int { return len(s.data) }
func (s *memorySlice) AppendTo(dst []byte) ([]byte, error) {
	return append(dst, s.data...), s.err
}
func (s *memorySlice) SendTo(conn net.Conn) (int64, error) {
	n, err := conn.Write(s.data)
	return int64(n), err
}
func (s *memorySlice) Close() error { s.closed++; return nil }

// send writes a body to a connection and returns what arrives.
func send(t *testing.T, body *fetchBody, prefix string) []byte {
	t.Helper()
	us, them := net.Pipe()
	size := body.Size()
	go func() {
		sent, err := body.WriteTo(us, []byte(prefix))
		if err != nil || sent != int64(len(prefix)+size) {
			t.Errorf("sent %d of %d: %v", sent, len(prefix)+size, err)
		}
		body.Release()
		_ = us.Close()
	}()
	var got bytes.Buffer
	_, _ = got.ReadFrom(them)
	if !bytes.HasPrefix(got.Bytes(), []byte(prefix)) {
		t.Fatalf("prefix missing in % x", got.Bytes())
	}
	return got.Bytes()[len(prefix):]
}

// fetchBody encodes every version in the way that kmsg decodes it.
func TestFetchEncodingAgainstKmsg(t *testing.T) {
	id := cluster.TopicID{1, 2, 3}
	for version := int16(0); version <= 17; version++ {
		b := bare(t)
		b.metadata.ApplyUpdateMetadata(oneBroker(5))
		small, large := bytes.Repeat([]byte{7}, 100), bytes.Repeat([]byte{9}, copiedSliceBytes+1)
		f := &fetch{
			h: &partitionHandlers{node: b.node}, version: version, image: b.metadata.Image(),
			request: &wire.Request{Version: version, Origin: &access.Origin{Listener: "PLAINTEXT"}},
		}
		partition := func(topic string, number int32) *replication.SessionPart {
			p := &replication.SessionPart{}
			p.Part.TP = cluster.TopicPartition{Topic: topic, Partition: number}
			if version >= 13 {
				p.Part.TopicID = id
				p.Part.TopicID[15] = topic[0]
			}
			return p
		}
		body := newFetchBody()
		f.encode(body, 0, []fetched{
			{
				partition: partition("a", 0), result: replication.FetchResult{
					HighWatermark: 10, LastStableOffset: 9, LogStartOffset: 1,
				}, records: &memorySlice{data: small},
			},
			{partition: partition("a", 1), result: replication.FetchResult{HighWatermark: 20}, records: &memorySlice{data: large}},
			{
				partition: partition("b", 2), result: replication.FetchResult{
					Err: kerr.NotLeaderForPartition, HighWatermark: -1, LastStableOffset: -1,
					LogStartOffset: -1, Leader: replication.LeaderHint{Leader: 5, Epoch: 3},
				},
			},
			{partition: partition("b", 3), result: replication.FetchResult{Diverging: &replication.DivergingEpoch{Epoch: 4, EndOffset: 44}}},
			{partition: partition("b", 4), records: &memorySlice{data: small, err: errors.New("on purpose")}},
		})
		raw := send(t, body, "prefix")
		if version > 0 {
			raw = append(make([]byte, 4), raw...) // package wire adds the throttle time
		}
		response := &kmsg.FetchResponse{Version: version}
		if err := response.ReadFrom(raw); err != nil {
			t.Fatalf("version %d: %v", version, err)
		}
		if again := response.AppendTo(nil); !bytes.Equal(again, raw) {
			t.Errorf("version %d: kmsg encodes what it read in another way\n% x\n% x", version, again[:50], raw[:50])
		}
		if len(response.Topics) != 2 || len(response.Topics[0].Partitions) != 2 || len(response.Topics[1].Partitions) != 3 {
			t.Fatalf("version %d: %+v", version, response.Topics)
		}
		first, second := response.Topics[0].Partitions, response.Topics[1].Partitions
		if !bytes.Equal(first[0].RecordBatches, small) || !bytes.Equal(first[1].RecordBatches, large) || first[0].HighWatermark != 10 {
			t.Errorf("version %d: records or offsets are wrong", version)
		}
		failed := kerr.KafkaStorageError
		if version <= 5 {
			failed = kerr.NotLeaderForPartition
		}
		if second[0].ErrorCode != kerr.NotLeaderForPartition.Code || second[2].ErrorCode != failed.Code {
			t.Errorf("version %d: errors %d, %d", version, second[0].ErrorCode, second[2].ErrorCode)
		}
		if version >= 12 && second[1].DivergingEpoch.EndOffset != 44 {
			t.Errorf("version %d: diverging epoch %+v", version, second[1].DivergingEpoch)
		}
		if hinted := version >= 16; hinted != (len(response.Brokers) == 1) || hinted != (second[0].CurrentLeader.LeaderID == 5) {
			t.Errorf("version %d: leader %+v, brokers %v", version, second[0].CurrentLeader, response.Brokers)
		}
	}
}

func oneBroker(id int32) *kmsg.UpdateMetadataRequest {
	request := kmsg.NewPtrUpdateMetadataRequest()
	request.SetVersion(8)
	broker := kmsg.UpdateMetadataRequestLiveBroker{ID: id}
	endpoint := kmsg.UpdateMetadataRequestLiveBrokerEndpoint{Host: "host", Port: 9092, ListenerName: "PLAINTEXT"}
	broker.Endpoints = append(broker.Endpoints, endpoint)
	request.LiveBrokers = append(request.LiveBrokers, broker)
	return request
}
