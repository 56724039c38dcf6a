package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// limited is a broker with small limits, and a malicious client.
type limited struct {
	*testing.T
	c      *testCluster
	client *kgo.Client
	addr   string
}

func (l *limited) ask(version int16, request kmsg.Request) kmsg.Response {
	l.Helper()
	request.SetVersion(version)
	response, err := l.client.Broker(1).Request(l.Context(), pinned{request})
	must.NoError(l, err)
	return response
}

// closes reports whether the broker closes a connection after it has received these bytes.
func (l *limited) closes(conn net.Conn, bytes []byte) string {
	l.Helper()
	_, _ = conn.Write(bytes)
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Sprint("open: ", err)
	}
	return "closed"
}

func (l *limited) dial() net.Conn {
	l.Helper()
	conn, err := net.Dial("tcp", l.addr)
	must.NoError(l, err)
	l.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (l *limited) join(group string, sessionTimeout time.Duration, metadata int) string {
	l.Helper()
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.ProtocolType = group, "consumer"
	request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds()), 10_000
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, metadata)}}
	return name(l.ask(3, request).(*kmsg.JoinGroupResponse).ErrorCode)
}

// fetch asks for a fetch session with partitions from 0 on.
func (l *limited) fetch(partitions int32) *kmsg.FetchResponse {
	l.Helper()
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes = 50 << 20
	topic := kmsg.FetchRequestTopic{Topic: "bystander"}
	for number := range partitions {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = number, 50<<20
		topic.Partitions = append(topic.Partitions, partition)
	}
	request.Topics = []kmsg.FetchRequestTopic{topic}
	return l.ask(12, request).(*kmsg.FetchResponse)
}

func name(code int16) string {
	if err := kerr.TypedErrorForCode(code); err != nil {
		return err.Message
	}
	return "no error"
}

// heartbeat joins a group by the consumer protocol, and returns the name of the error.
func (l *limited) heartbeat(change func(*kmsg.ConsumerGroupHeartbeatRequest)) string {
	request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	request.Group, request.MemberID, request.RebalanceTimeoutMillis = "consumers", "member", 1000
	request.SubscribedTopicNames, request.Topics = []string{}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	change(request)
	return name(l.ask(1, request).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
}

// TestLimits exceeds the limits of docs/limits.md, and checks after each that another client is
// served. Package wire tests the memory of connections, and package record tests decompression.
func TestLimits(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"socket.request.max.bytes": "1000000", "max.connections.per.ip": "40", "message.max.bytes": "100000", "fetch.max.bytes": "2000",
		"max.incremental.fetch.session.cache.slots": "1", "group.max.size": "1", "offset.metadata.max.bytes": "10", "offsets.topic.num.partitions": "1",
	})
	c.brokers[1].fetches.PartitionsMax = 3
	c.createTopic("bystander", 1, 1, nil)
	plain := kgo.ProducerBatchCompression(kgo.NoCompression())
	bystander := c.client(kgo.DefaultProduceTopic("bystander"), kgo.ProducerLinger(0), plain)
	value := []byte(strings.Repeat("x", 1500))
	produce := func(t *testing.T) {
		t.Helper()
		if err := bystander.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Errorf("another client's record: %v", err)
		}
	}
	produce(t)
	if err := kadm.NewClient(bystander).CommitAllOffsets(t.Context(), "loaded", kadm.Offsets{"bystander": {0: {Topic: "bystander", At: 1}}}); err != nil {
		t.Fatal(err)
	}
	document, err := os.ReadFile("../../../docs/limits.md")
	must.NoError(t, err)
	for _, row := range []struct {
		limit, want string
		exceed      func(l *limited) string
	}{
		{"bytes of a request", "closed", func(l *limited) string {
			return l.closes(l.dial(), binary.BigEndian.AppendUint32(nil, 1_000_001))
		}},
		{"elements of an array", "closed", func(l *limited) string { // Metadata v1 with two billion topics
			return l.closes(l.dial(), []byte{0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff})
		}},
		{"connections from one address", "closed", func(l *limited) string {
			var last net.Conn
			for range 40 {
				last = l.dial()
			}
			return l.closes(last, nil)
		}},
		{"bytes of a batch", "MESSAGE_TOO_LARGE", func(l *limited) string {
			err := l.client.ProduceSync(l.Context(), &kgo.Record{Topic: "bystander", Value: make([]byte, 200_000)}).FirstErr()
			return strings.SplitN(fmt.Sprint(err), ":", 2)[0]
		}},
		{"bytes of a fetch answer", "1 batch", func(l *limited) string {
			produce(l.T)
			response := l.fetch(1)
			return fmt.Sprint(len(response.Topics[0].Partitions[0].RecordBatches)/len(value), " batch")
		}},
		{"partitions in fetch sessions", "no session", func(l *limited) string {
			l.ask(12, &kmsg.FetchRequest{SessionID: l.fetch(1).SessionID, SessionEpoch: -1})
			if l.fetch(4).SessionID != 0 {
				return "a session"
			}
			return "no session"
		}},
		{"fetch sessions", "no session", func(l *limited) string {
			l.fetch(1)
			if l.fetch(1).SessionID != 0 {
				return "a session"
			}
			return "no session"
		}},
		{"names of a member of the consumer protocol", "INVALID_REQUEST", func(l *limited) string {
			return l.heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = strings.Repeat("x", 1001) })
		}},
		{"partitions that such a member reports", "INVALID_REQUEST", func(l *limited) string {
			return l.heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) {
				r.MemberEpoch, r.Topics = 1, []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: make([]int32, 200_000)}}
			})
		}},
		{"size of a regular expression", "INVALID_REGULAR_EXPRESSION", func(l *limited) string {
			regex := "(topic){201}"
			return l.heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = &regex })
		}},
		{"members of a group", "GROUP_MAX_SIZE_REACHED", func(l *limited) string {
			if first := l.join("full", 10*time.Second, 0); first != "no error" {
				return "the first member: " + first
			}
			return l.join("full", 10*time.Second, 0)
		}},
		{"session timeout of a member", "INVALID_SESSION_TIMEOUT", func(l *limited) string { return l.join("patient", time.Hour, 0) }},
		{"bytes of a member's metadata", "UNKNOWN_SERVER_ERROR", func(l *limited) string { return l.join("wordy", 10*time.Second, 200_000) }},
		{"timeout of a transaction", "INVALID_TRANSACTION_TIMEOUT", func(l *limited) string {
			id := "endless"
			request := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 3_600_000, ProducerID: -1, ProducerEpoch: -1}
			return name(l.ask(4, request).(*kmsg.InitProducerIDResponse).ErrorCode)
		}},
		{"metadata of a committed offset", "OFFSET_METADATA_TOO_LARGE", func(l *limited) string {
			offsets := kadm.Offsets{}
			offsets.Add(kadm.Offset{Topic: "bystander", At: 1, Metadata: "more than ten"})
			committed, err := kadm.NewClient(l.client).CommitOffsets(l.Context(), "wordy", offsets)
			return strings.SplitN(fmt.Sprint(errors.Join(err, committed.Error())), ":", 2)[0]
		}},
		{"length of a topic's name", "INVALID_TOPIC_EXCEPTION", func(l *limited) string {
			_, err := kadm.NewClient(l.client).CreateTopic(l.Context(), 1, 1, nil, strings.Repeat("n", 250))
			return strings.SplitN(fmt.Sprint(err), ":", 2)[0]
		}},
		{"repeated entries of a request", "1 of 101", func(l *limited) string {
			groups := make([]string, 101)
			return fmt.Sprint(len(l.ask(5, &kmsg.DescribeGroupsRequest{Groups: groups}).(*kmsg.DescribeGroupsResponse).Groups), " of ", len(groups))
		}},
	} {
		t.Run(row.limit, func(t *testing.T) {
			if !strings.Contains(string(document), "| "+row.limit+" |") {
				t.Errorf("docs/limits.md has no row %q", row.limit)
			}
			l := &limited{T: t, c: c, client: c.client(plain), addr: c.brokers[1].Endpoints()[0].Address()}
			if got := row.exceed(l); got != row.want {
				t.Errorf("beyond the limit: %s, want %s", got, row.want)
			}
			produce(t)
		})
	}
}
