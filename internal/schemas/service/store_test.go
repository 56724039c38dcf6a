package service_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/schemas/service"
)

// network can hold back the next Produce request of an instance. To the brokers, the instance is then frozen at the worst
// moment: after its decision, and after its last look at the clock.
type network struct {
	mu   sync.Mutex
	trap chan heldRequest
}

// heldRequest sends the request, even if its instance has given it up or has ended, and waits for the broker's answer.
type heldRequest func()

func (n *network) option() kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, kind, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, kind, address)
		if err != nil {
			return nil, err
		}
		return &trappedConn{conn, n}, nil
	})
}

func (n *network) holdNext() <-chan heldRequest {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.trap = make(chan heldRequest, 1)
	return n.trap
}

type trappedConn struct {
	net.Conn
	*network
}

func (c *trappedConn) Write(frame []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.trap == nil || frame[4]|frame[5] != byte(kmsg.Produce) {
		return c.Conn.Write(frame)
	}
	frame = slices.Clone(frame)
	c.trap <- func() {
		defer c.Close()
		conn, err := net.Dial("tcp", c.RemoteAddr().String())
		if err != nil {
			return // the broker was killed
		}
		defer conn.Close()
		_, _ = conn.Write(frame)
		_, _ = conn.Read(make([]byte, 1))
	}
	c.trap = nil
	return len(frame), nil
}

func (s *stage) countRecords(text string) (count int) {
	for _, r := range s.records() {
		if strings.Contains(string(r.Key)+string(r.Value), text) {
			count++
		}
	}
	return count
}

func TestAStaleWriteNeverReachesTheTopic(t *testing.T) {
	t.Parallel()
	// The leader takes the batch for a retry while its sequence is among the last five, and refuses it later.
	for _, writes := range []int{1, 7} {
		s, n := newStage(t, understudy.Config{}), &network{}
		frozen, other := s.start(n.option()), s.start()
		frozen.register("s", "first", 1)
		held := n.holdNext()
		late := frozen.registerLater("s", "stale")
		send := <-held
		must.NoError(t, frozen.Close())
		<-late
		for i := range writes {
			other.register("s", fmt.Sprint("new", i), 2+i)
		}
		send()
		if count := s.countRecords("stale"); count > 0 {
			t.Errorf("after %d other writes, the topic has %d stale records", writes, count)
		}
	}
}

func TestAFrozenWriterDecidesAgain(t *testing.T) {
	t.Parallel()
	for _, earlier := range []int{0, 1} { // without an earlier write, both instances claim a producer id
		s, n := newStage(t, understudy.Config{}), &network{}
		frozen, other := s.start(n.option()), s.start()
		if earlier > 0 {
			frozen.register("t", "first", 1)
		}
		held := n.holdNext()
		late := frozen.registerLater("s", "frozen")
		send := <-held
		second := other.expect("POST", "/subjects/s/versions", bodyOf("other"), `"id"`)
		send()
		first := <-late
		if first.fields.ID+second.fields.ID != 2*earlier+3 || first.fields.Version+second.fields.Version != 3 || s.countRecords("SCHEMA") != earlier+2 {
			t.Errorf("%s\n%s", first.body, second.body)
		}
	}
}

func TestALateWriteAfterTheProducerHasExpiredIsUndone(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{Properties: map[string]string{"producer.id.expiration.ms": "1", "producer.id.expiration.check.interval.ms": "10"}})
	n := &network{}
	frozen, other := s.start(n.option()), s.start()
	frozen.register("s", "first", 1)
	held := n.holdNext()
	late := frozen.registerLater("s", "stale")
	send := <-held
	must.NoError(t, frozen.Close())
	<-late
	other.register("s", "acknowledged", 2)
	harness.Until(t, "the producer expires", func() error {
		described, err := s.admin.DescribeProducers(t.Context(), kadm.TopicsSet{service.DefaultTopic: {0: {}}})
		if err != nil || len(described.SortedProducers()) > 0 {
			return errors.Join(err, errors.New("the leader knows it"))
		}
		return nil
	})
	send()
	if s.countRecords("stale") != 1 {
		t.Fatal("the leader has refused the batch, so this test shows nothing")
	}
	s.start().expect("GET", "/subjects/s/versions/2", "", "acknowledged")
	other.register("t", "next", 3)
	records := s.records()
	if repair := string(records[len(records)-2].Value); !strings.Contains(repair, "acknowledged") {
		t.Errorf("compaction would keep the stale record; the one after it is %s", repair)
	}
}

func TestALostAnswerChangesNothing(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	i := s.start()
	for id, kind := range []understudy.FaultKind{understudy.DropResponse, understudy.Drop} {
		lose := func() {
			_, err := s.Provoke(t.Context(), understudy.Fault{Kind: kind, Request: "Produce", Topic: service.DefaultTopic, Count: 2})
			must.NoError(t, err)
		}
		lose()
		i.register("s", "a", id+1)
		lose()
		i.expect("DELETE", "/subjects/s", "", "[1]")
		lose()
		i.expect("DELETE", "/subjects/s?permanent=true", "", "[1]")
		must.NoError(t, s.Heal(t.Context()))
	}
}

// eager are the settings of a topic whose tombstones last only a moment.
var eager = map[string]string{"cleanup.policy": "compact", "segment.bytes": "1000", "delete.retention.ms": "1", "min.cleanable.dirty.ratio": "0"}

func TestAnIdleInstanceMissesNoTombstone(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{Properties: map[string]string{"log.cleaner.backoff.ms": "5"}})
	s.createTopic(1, eager)
	idle, busy := s.start(), s.start()
	idle.register("kept", "a", 1)
	idle.register("gone", "b", 2)
	busy.erase("gone")
	harness.Until(t, "compaction", func() error {
		busy.expect("PUT", "/config", `{"compatibility":"FULL"}`, "FULL")
		if count := s.countRecords(`"SCHEMA","subject":"gone"`); count > 0 {
			return fmt.Errorf("%d records remain", count)
		}
		return nil
	})
	s.start().register("new", "c", 3) // it has never seen id 2
	idle.register("gone", "b", 4)
}

func TestANewTopicIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	i := s.start()
	i.register("old", "a", 1)
	deleted, err := s.admin.DeleteTopic(t.Context(), service.DefaultTopic)
	must.NoError(t, errors.Join(err, deleted.Err))
	harness.Until(t, "the deletion", func() error {
		if a := i.call("GET", "/subjects", ""); a.body != "[]" {
			return errors.New(a.body)
		}
		return nil
	})
	i.register("new", "b", 2)
}

func TestLostRecordsAreNoticed(t *testing.T) {
	longtest.Slow(t) // the controller waits for the better replica first
	t.Parallel()
	s := newStage(t, understudy.Config{Brokers: 3})
	ctx := harness.Limited(t)
	// Broker 1 has no replica, and stays for the election.
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: service.DefaultTopic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 3}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "cleanup.policy", Value: new("compact")}, {Name: "unclean.leader.election.enable", Value: new("true")}, {Name: "min.insync.replicas", Value: new("1")},
		},
	}}
	_, err := request.RequestWith(ctx, s.client)
	must.NoError(t, err)
	s.client.Close()
	idle := s.start()
	idle.register("kept", "a", 1)
	must.NoError(t, s.KillBroker(3))
	idle.register("lost", "b", 2)
	must.NoError(t, s.KillBroker(2))
	must.NoError(t, s.StartBroker(ctx, 3))
	other := s.start()
	other.register("new1", "c", 2)
	other.register("new2", "d", 3) // the topic is longer than before
	idle.register("new1", "c", 2)
	idle.expect("GET", "/subjects", "", `["kept","new1","new2"]`)
}

func TestReadsContinueWithoutBrokers(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	reader, writer := s.start(), s.start()
	reader.register("s", "a", 1)
	writer.register("s", "b", 2)
	must.NoError(t, s.KillBroker(1))
	unknown, started := make(chan answer), s.start()
	go func() { unknown <- reader.call("GET", "/schemas/ids/2", "") }()
	written := started.registerLater("s", "c")
	reader.expect("GET", "/schemas/ids/1", "", `"id":1`)
	reader.register("s", "a", 1)
	must.NoError(t, s.StartBroker(t.Context(), 1))
	if a, b := <-unknown, <-written; a.fields.ID != 2 || b.fields.ID != 3 {
		t.Errorf("%s\n%s", a.body, b.body)
	}
}

func TestOnlyAWriteCreatesATopic(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{Brokers: 2})
	topics := func() string {
		response, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), s.client)
		must.NoError(t, err)
		var names []string
		for _, topic := range response.Topics {
			names = append(names, *topic.Topic)
		}
		return strings.Join(names, " ")
	}
	i := s.start()
	i.expect("GET", "/subjects", "", "[]")
	if names := topics(); names != "" {
		t.Errorf("after a read: %s", names)
	}
	i.register("s", "a", 1)
	harness.Until(t, "only _schemas exists", func() error {
		if names := topics(); names != service.DefaultTopic {
			return errors.New(names)
		}
		return nil
	})
}

func TestWrongTopicsAreRefused(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	s.createTopic(1, map[string]string{"cleanup.policy": "compact,delete"})
	i := s.start()
	i.expect("POST", "/subjects/s/versions", bodyOf("a"), "set its cleanup.policy to compact")
	harness.ConfigureTopics(t, s.admin, compacted, service.DefaultTopic)
	harness.Until(t, "the new setting", func() error {
		if a := <-i.registerLater("s", "a"); a.fields.ID != 1 {
			return errors.New(a.body)
		}
		return nil
	})

	must.NoError(t, s.CreateTopic(t.Context(), understudy.Topic{Name: "two", Partitions: 2}))
	config := s.config()
	config.Topic = "two"
	start(t, config).expect("GET", "/subjects", "", "it has 2 partitions")
}

func TestAStartWarnsOfDeletedRecords(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	s.createTopic(1, nil)
	s.produce(`{"keytype":"NOOP","magic":0}`, "")
	warns := func() bool {
		var log strings.Builder
		config := s.config()
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		must.NoError(t, start(t, config).Ready(t.Context()))
		return strings.Contains(log.String(), "were deleted")
	}
	before := warns()
	deleted, err := s.admin.DeleteRecords(t.Context(), kadm.Offsets{service.DefaultTopic: {0: {At: 1}}})
	must.NoError(t, errors.Join(err, deleted.Error()))
	if after := warns(); before || !after {
		t.Errorf("a warning before the deletion: %v; after it: %v", before, after)
	}
}

var quickGroups = map[string]string{"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}

// otherRegistry joins a group as Confluent's server does.
func (s *stage) otherRegistry(group string) (stop func()) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = group, "sr", 300_000, 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "v0", Metadata: []byte(`{"host":"other","port":8081}`)}}
	harness.Until(s.t, "the other registry joins", func() error {
		joined, err := join.RequestWith(s.t.Context(), s.client)
		if err != nil || joined.ErrorCode == 0 {
			return err
		}
		join.MemberID = joined.MemberID
		return fmt.Errorf("error %d", joined.ErrorCode)
	})
	return func() {
		leave := kmsg.NewPtrLeaveGroupRequest()
		leave.Group, leave.Members = group, []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID}}
		_, err := leave.RequestWith(s.t.Context(), s.client)
		must.NoError(s.t, err)
	}
}

func TestARegistryInAnUnknownGroup(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{Brokers: 2, Properties: quickGroups})
	elected := func() { s.produce(`{"keytype":"NOOP","magic":0}`, "") }
	stop, i := s.otherRegistry("unknown"), s.start()
	i.register("s", "a", 1) // so far, it uses another topic
	elected()
	for _, refusing := range []*instance{i, s.start()} {
		refusing.expect("POST", "/subjects/s/versions", bodyOf("b"), "runs at 127.0.0.1, as a member of the group unknown.")
	}
	stop()
	i.register("s", "b", 2)

	s.otherRegistry("elsewhere")
	s.start().register("s", "c", 3)
	elected()
	i.expect("POST", "/subjects/s/versions", bodyOf("d"), "--group")
	config := s.config()
	config.Group = "unknown"
	start(t, config).register("s", "d", 4)

	s.otherRegistry(service.DefaultGroup)
	i.expect("POST", "/subjects/s/versions", bodyOf("e"), "the group schema-registry.")
	config = s.config()
	config.Topic = "own"
	start(t, config).register("s", "a", 1)
}

func TestTakingOverFromAnotherRegistry(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{Properties: quickGroups})
	s.createTopic(1, compacted)
	stop := s.otherRegistry(service.DefaultGroup)
	i := s.start()
	i.expect("GET", "/subjects", "", "[]")
	s.produce(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`, fmt.Sprintf(`{"subject":"s","version":1,"id":41,"schema":%q}`, schemaOf("a")))
	s.produce(`{"keytype":"ASSOC"}`, `{}`)
	// A copy of a topic has the claim of another cluster.
	s.produce(`{"keytype":"NOOP","magic":0,"producerId":7}`, `{}`)
	i.register("s", "a", 41)
	i.expect("POST", "/subjects/s/versions", bodyOf("b"), `"error_code":50001,"message":"Another registry runs`)
	i.expect("DELETE", "/subjects/s", "", `"error_code":50001,`)

	stop()
	i.register("s", "b", 42)
	if claims := s.countRecords("producerId"); claims != 2 {
		t.Errorf("%d claims", claims)
	}
}

func TestAStartReadsManyResponses(t *testing.T) {
	t.Parallel()
	s := newStage(t, understudy.Config{})
	s.createTopic(1, compacted)
	var records []*kgo.Record
	for id := 1; id <= 600; id++ {
		records = append(records, &kgo.Record{
			Topic: service.DefaultTopic, Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s%d","version":1,"magic":1}`, id),
			Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, schemaOf(strings.Repeat("x", 5000)+fmt.Sprint(id))),
		})
	}
	harness.Produce(t, s.client, records[:100]...) // compressed
	harness.Produce(t, harness.Client(t, s.Endpoints()[0].FranzGo(kgo.ProducerBatchCompression(kgo.NoCompression()))...), records[100:]...)
	i := s.start()
	if subjects := i.call("GET", "/subjects", "").body; strings.Count(subjects, "s") != len(records) {
		t.Errorf("%.200s", subjects)
	}
	i.register("s", "a", len(records)+1)
}
