package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/longtest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestIncompleteReadingFails reads from a broker that stalls, and is interrupted.
func TestIncompleteReadingFails(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 10, []int32{1})
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "Fetch", Error: "NOT_LEADER_OR_FOLLOWER", Count: 2})
	s.expect("consume a --to-end --format %k", "^0 1 2 3 4 5 6 7 8 9 ok$")
	s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "Fetch", Delay: time.Hour, Count: 100})
	s.expect("consume a --to-end --wait 200ms", "^error: partition a-0: the offsets 0 to 9 were not read: ")
	s.expect("consume a --last 3 --wait 200ms", "^error: partition a-0: the offsets 7 to 9 were not read: ")
	fetches := s.Faults()[1].Done
	result, interrupt := s.background("consume a --to-end")
	for s.Faults()[1].Done == fetches {
		s.must(untilNextPoll(t.Context()))
	}
	interrupt()
	if got := <-result; got != "error: interrupted before the end" {
		t.Error(got)
	}
}

// The last offsets of a log have no records after a transaction.
func TestReadingEndsAfterMarker(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1})
	writer := s.connect(kgo.TransactionalID("t")).Requests
	s.must(writer.BeginTransaction())
	s.must(writer.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Key: []byte("last")}).FirstErr())
	s.must(writer.EndTransaction(t.Context(), kgo.TryCommit))
	s.await("topic show a", " 0 3 ok$")
	s.expect("consume a --to-end --format %k", "^0 last ok$")
	s.expect("consume a --last 1 --format %k", "^last ok$")
}

// The markers make half of the offsets, and one partition has all of the newest records.
func TestLastRecordsOfSeveralPartitions(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 1, map[string]string{"transaction.state.log.num.partitions": "1"})
	s.topic("a", 0, []int32{1}, []int32{1})
	writer := s.connect(kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner())).Requests
	for i, partition := range []int32{1, 1, 0, 0, 0, 0} {
		s.must(writer.BeginTransaction())
		record := &kgo.Record{Topic: "a", Partition: partition, Value: fmt.Append(nil, i), Timestamp: time.Now().Add(time.Duration(i) * time.Second)}
		s.must(writer.ProduceSync(t.Context(), record).FirstErr())
		s.must(writer.EndTransaction(t.Context(), kgo.TryCommit))
	}
	s.await("topic show a", " 0 8 .* 0 4 ok$")
	s.expect("consume a --last 4", "^2 3 4 5 ok$")
	s.expect("consume a --last 9", "^0 1 2 3 4 5 ok$")
	s.expect("consume a --last 0 -p 1 --wait 1s", "^0 1 WARN: --last 0 sets no limit.* ok$")
	s.expect("consume a --from 1798806018033 --to-end", "^WARN: partitions that end before offset 1798806018033: 2, such as a-0 at 8.* ok$")
	s.expect("consume a --from 8 -p 0 --to-end", "^ok$")
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space") }

func TestUnwrittenOutputFails(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 3, []int32{1})
	s.await("group reset g --topic a --to 0", "ok$")
	for _, line := range []string{
		"consume a -g g -n 2", "kafka-console-consumer --topic a --group g --max-messages 2", "consume a --to-end", "consume a --last 1",
		"topic list", "znode ls /", "kafka-topics --list", "kafka-consumer-groups --reset-offsets --group g --all-topics --to-current --export",
	} {
		if _, err := s.execute(t.Context(), line, fullDisk{}); err == nil {
			t.Errorf("%s reports success", line)
		}
	}
	s.expect("group show g", "READER a 0 0 3 3 - ok$")
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "OffsetCommit", Error: "GROUP_AUTHORIZATION_FAILED", Count: 100})
	s.expect("consume a -g g -n 1 --format %k", "^0 error: the offsets were not committed")
}

// librdkafka, kafka-python and sarama have range, and not cooperative-sticky.
func TestConsumersJoinOthers(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1}, []int32{1})
	s.background("kafka-console-consumer --topic a --group g")
	s.background("consume a -g g")
	s.connect(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.Balancers(kgo.RangeBalancer()))
	s.await("group show g", "stable, members: 3")
}

func TestPartitionWithoutLeader(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", 2, []int32{1}, []int32{3})
	s.await("group reset g --topic a --to 1", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.await("topic show a", "END 0 1 1 1 0 2 1 - 3 3 - - WARN: partition a-1 has no leader ok$")
	s.await("group show g", "to read: at least 1 .* a 0 1 2 1 - a 1 1 - - - WARN: partition a-1 has no leader ok$")
	s.expect("kafka-consumer-groups --describe --group g", "g a 0 1 2 1 ")
	s.expect("consume a -p 0 --last 1 --format %k", "^2 ok$")
	s.expect("consume a --to-end --format %k", "^0 2 error: partition a-1 has no leader$")
	s.expect("group reset g --topic a:0 --to earliest", "ok$")
	s.expect("group reset g --to earliest", "error: partition a-1 has no leader$")
	s.expect("partition move a --to 1,2 --dry-run", "error: partitions without a leader cannot move: a-1")
}

// A partition whose brokers have not run since its creation is not in the metadata.
func TestPartitionThatBrokersDoNotDescribe(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.expect(`znode create /brokers/topics/a {"version":1,"partitions":{"0":[9],"1":[1]}}`, "ok$")
	s.await("topic list", " a 2 1 1 without leader ")
	s.await("topic show a", "END 0 - - - 1 1 1 1 0 0 WARN: partition a-0 has no leader")
	s.expect("doctor "+s.Kafka()[0], "CRITICAL Partitions that have never had a leader.*: a-0. ")
	s.expect("kafka-topics --describe --topic a", "PartitionCount: 1 ReplicationFactor: 1 Configs: Topic: a Partition: 1 ")
	s.expect("partition move a --to 1 --dry-run", "Partitions to move: 0")
	s.expect(`znode create /brokers/topics/b {"version":1,"partitions":{"0":[1],"1":[9],"2":[9]}}`, "ok$")
	s.await("topic list", " b 3 1 2 without leader ")
	s.await("topic show b", "END 0 1 1 1 0 0 1 - - - 2 - - - WARN: partition b-1 has no leader yet")
	s.expect("znode get /brokers/topics/b", `"2":\[9\]}`)
}

func TestDeletionNamesReaders(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1})
	s.topic("b", 1, []int32{1})
	s.await("group reset first --topic a --to 0", "ok$")
	s.expect("group reset other --topic b --to 0", "ok$")
	s.connect(kgo.ConsumerGroup("second"), kgo.ConsumeTopics("a"), kgo.DisableAutoCommit())
	s.await("topic delete a --dry-run", "up to 1; groups that read it: first, second ok$")
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "ListGroups", Error: "COORDINATOR_LOAD_IN_PROGRESS", Count: 100})
	s.expect("topic delete a --dry-run", "WARN: not all groups have answered")
}

func TestGroupBehindTheLog(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 10, []int32{1})
	s.await("group reset g --topic a --to 1", "ok$")
	s.expect("group reset g --to +5", "error: --to .5: an offset has no sign")
	s.expect("kafka-delete-records --offset-json-file "+s.file(`{"partitions":[{"topic":"a","partition":0,"offset":8}]}`), "low_watermark: 8")
	s.expect("group show g", "records to read: 2 .* the offsets 1 to 7 were deleted before the group read them")
	s.expect("consume a -g g --from latest -n 1 --format %o", "^8 WARN: partition a-0: the offsets 1 to 7 were deleted before they were read ok$")
	s.expect("kafka-consumer-groups --reset-offsets --group g --execute --from-file "+s.file("a,0,999999"), " g a 0 10 WARN")
	s.expect("group show g", "READER a 0 10 10 0 - ok$")
}

func TestJSON(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 0, []int32{1})
	s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{
		Topic: "a", Key: []byte{}, Value: []byte{0, 0xc8, 1}, Timestamp: time.UnixMilli(1000),
		Headers: []kgo.RecordHeader{{Key: "hop", Value: []byte("1")}, {Key: "hop", Value: []byte("2")}, {Key: "id", Value: []byte{0xff}}, {Key: "no"}},
	}).FirstErr())
	s.expect("consume a --to-end -o json", "^"+regexp.QuoteMeta(`{"topic":"a","partition":0,"offset":0,"time":"1970-01-01T00:00:01Z",`+
		`"key":"","value":"AMgB","valueEncoding":"base64","headers":{"hop":"2","no":""},"headerList":[{"key":"hop","value":"1"},`+
		`{"key":"hop","value":"2"},{"key":"id","value":"/w==","valueEncoding":"base64"},{"key":"no","value":null}]} ok`))
	s.await("group reset g --topic a --to 0", "ok$")
	for _, line := range []string{
		"topic create b", "topic grow a 2", "topic list", "topic show a", "produce a", "config set topic/a retention.ms=-1",
		"config unset topic/a retention.ms", "config show topic/a", "group list", "group show g", "group reset g --to latest", "group delete g",
		"partition elect", "partition move a --to 1", "partition wait", "partition cancel", "cluster", "cluster balance", "broker list",
		"znode create /n x", "znode ls /brokers", "znode ls -s /n", "znode ls -R /n", "znode get /n", "znode stat /n", "znode getAcl /n",
		"znode deleteall /n", "topic delete a --dry-run", "topic delete a",
	} {
		var out bytes.Buffer
		command, rest, _ := strings.Cut(line, " ")
		if command == "broker" {
			command, rest = line, ""
		}
		if _, err := s.execute(t.Context(), command+" -o json "+rest, &out); err != nil || !json.Valid(out.Bytes()) {
			t.Errorf("%s: %q and %v", line, &out, err)
		}
	}
}

func TestSchemaRegistry(t *testing.T) {
	longtest.Slow(t)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/42" {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`)
	}))
	defer registry.Close()
	s := newStage(t, 1)
	s.topic("a", 0, []int32{1})
	for _, value := range []string{"\x00\x00\x00\x00\x2a\xc8\x01", "text", "\x00\x00\x00\x00\x2b\x00"} {
		s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Key: []byte("\x00\x00\x00\x00\x01\xff"), Value: []byte(value)}).FirstErr())
	}
	consume := "consume a --schema-registry " + registry.URL
	s.expect(consume+" -n 1 -o json", `"key":"AAAAAAH/","keyEncoding":"base64","value":{"id":100},"valueEncoding":"avro"} ok$`)
	s.expect("produce a", "ok")
	const all = `^{"id":100} text \x00+\+\x00 line WARN: partition a-0, offset 2: .* error: .* without being decoded: 1$`
	s.expect(consume+" --to-end", all)
	s.expect(consume+" -g g -n 4", all)
	s.expect("group show g", "READER a 0 4 4 0 ")
	s.expect("consume a -n 1 -o json", `"valueEncoding":"base64"} ok$`)

	reporting := newStageWith(t, 1, map[string]string{"understudy.schema.registry.url": registry.URL})
	reporting.topic("a", 0, []int32{1})
	reporting.must(reporting.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte("\x00\x00\x00\x00\x2a\xc8\x01")}).FirstErr())
	reporting.expect("consume a -n 1", `^{"id":100} ok$`)
	reporting.expect("consume a -n 1 -o json --schema-registry none", `"valueEncoding":"base64"} ok$`)
	t.Setenv(clusterVariable, s.Kafka()[0])

	registry.Close()
	s.expect(consume+" -g later", "^error: partition a-0, offset 0: .* does not answer")
}

func TestReadingDoesNotContinueInANewTopic(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 3, []int32{1})
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "Fetch", Error: "NOT_LEADER_OR_FOLLOWER", Count: 100_000})
	result, _ := s.background("consume a --to-end --wait 1m")
	for s.Faults()[0].Done == 0 {
		s.must(untilNextPoll(t.Context()))
	}
	s.expect("topic delete a", "ok$")
	s.await("topic create a", "ok$")
	if got := <-result; !strings.Contains(got, "error: partition a-0: the offsets 0 to 2 were not read: the topic was deleted and created") {
		t.Error(got)
	}
}

// recreating deletes and creates a topic when the first record of it is printed.
type recreating struct {
	s     *stage
	topic string
}

func (r recreating) Write(text []byte) (int, error) {
	r.s.expect("topic delete "+r.topic, "ok$")
	r.s.await("topic create "+r.topic, "ok$")
	return len(text), nil
}

func TestAGroupCommitsNothingIntoANewTopic(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1})
	if _, err := s.execute(t.Context(), "consume a -g g --from earliest -n 1", recreating{s, "a"}); err == nil || !strings.Contains(err.Error(), "created again") {
		t.Errorf("the command: %v", err)
	}
	offsets, err := s.client.FetchOffsets(t.Context(), "g")
	if s.must(err); len(offsets) > 0 {
		t.Errorf("the group has %v", offsets)
	}
}

func TestGroupCommitsItsStart(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 2, []int32{1}, []int32{1})
	for group, line := range map[string]string{"g": "consume a --from latest -g g", "h": "kafka-console-consumer --topic a --group h"} {
		result, interrupt := s.background(line)
		s.await("group show "+group, " a 0 2 2 0 .* a 1 2 2 0 ")
		interrupt()
		<-result
	}
}

func TestRebalanceRepeatsNoRecord(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	for name, line := range map[string]string{
		"a": "consume a -g a -n 1", "b": "kafka-console-consumer --topic b --group b --from-beginning --max-messages 1",
	} {
		s.topic(name, 1, []int32{1})
		var second *kgo.Client
		_, err := s.execute(t.Context(), line, &meanwhile{func() {
			// The partition goes to the member with the lowest id.
			second = s.connect(kgo.ClientID("a"), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.Balancers(kgo.RangeBalancer())).Requests
			s.await("group show "+name, "members: 2")
			// The first member learns of the rebalance by a heartbeat. By the next one, it would be over.
			s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "Heartbeat", Delay: time.Millisecond, Count: 2})
			for slices.ContainsFunc(s.Faults(), func(fault understudy.ProvokedFault) bool { return fault.Done < 2 }) {
				s.must(untilNextPoll(t.Context()))
			}
		}})
		s.must(err)
		s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: name}).FirstErr())
		if got := second.PollRecords(t.Context(), 1).Records(); len(got) != 1 || got[0].Offset != 1 {
			t.Errorf("%s: the second member does not begin at offset 1", line)
		}
		second.Close()
	}
}

func TestWaitBeginsAfterJoining(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 3, []int32{1})
	s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "JoinGroup", Delay: 300 * time.Millisecond, Count: 2})
	s.expect("consume a -g g --from latest --wait 0s", "^ok$")
	s.expect("group show g", "READER a 0 3 3 0 - ok$")
	s.expect("group reset g --to 1", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "Fetch", Delay: time.Second, Count: 2})
	s.expect("consume a -g g --wait 0s --format %k", "^error: records were not read in time, such as offset 1 ")
}

// closedPipe takes some bytes, which its reader drops.
type closedPipe struct{ room int }

func (p *closedPipe) Write(text []byte) (int, error) {
	if p.room -= len(text); p.room < 0 {
		return 0, syscall.EPIPE
	}
	return len(text), nil
}

func TestClosedPipeCommitsNothingMore(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 700, []int32{1})
	if _, err := s.execute(t.Context(), "consume a -g g --format x", &closedPipe{room: 1200}); !errors.Is(err, syscall.EPIPE) {
		t.Error(err)
	}
	s.expect("group show g", "empty, .* READER a 0 0 700 700 - ok$")
}

// meanwhile calls a function when the first record is printed.
type meanwhile struct{ do func() }

func (m *meanwhile) Write(text []byte) (int, error) {
	if do := m.do; do != nil {
		m.do = nil
		do()
	}
	return len(text), nil
}

func TestChangesWhileReadingAreReported(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	write := func(topic string, partition int32) {
		s.must(s.connect(kgo.RecordPartitioner(kgo.ManualPartitioner())).Requests.ProduceSync(t.Context(),
			&kgo.Record{Topic: topic, Partition: partition}).FirstErr())
	}
	s.topic("a", 1, []int32{1})
	s.topic("b", 1, []int32{1})
	stderr, err := s.execute(t.Context(), "consume a -n 2", &meanwhile{func() {
		s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "Fetch", Error: "NOT_LEADER_OR_FOLLOWER", Count: 100_000})
		for s.Faults()[0].Done == 0 {
			s.must(untilNextPoll(t.Context()))
		}
		write("a", 0)
		write("a", 0)
		s.expect("kafka-delete-records --offset-json-file "+s.file(`{"partitions":[{"topic":"a","partition":0,"offset":2}]}`), "low_watermark: 2")
		s.must(s.Heal(t.Context()))
	}})
	if err == nil || !strings.Contains(stderr, "a-0: the offsets 1 to 1 were deleted") {
		t.Errorf("deleted records: %q and %v", stderr, err)
	}
	s.expect("consume a --from 1 --to-end --format %o", "^2 WARN: partition a-0 begins at offset 2")
	_, err = s.execute(t.Context(), "consume b --wait 1s", &meanwhile{func() {
		s.expect("topic grow b 2", "ok$")
		s.await("topic show b", " 1 1 1 1 0 0 ok$")
		write("b", 1)
	}})
	if err == nil {
		t.Error("the record of a new partition is unread, without an error")
	}
	if _, err = s.execute(t.Context(), "consume b -p 0 --wait 1s", recreating{s, "b"}); err == nil {
		t.Error("the topic is a new one, without an error")
	}
}

// A member that drops out of its group before it has committed continues after what it has printed.
func TestMemberJoinsAgain(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	for name, line := range map[string]string{
		"a": "consume a -g a -n 3 --format %o",
		"b": "kafka-console-consumer --topic b --group b --from-beginning --max-messages 3 --property print.offset=true --property print.value=false",
	} {
		s.topic(name, 2, []int32{1})
		printed, result := make(chan struct{}), make(chan string)
		go func() {
			var out bytes.Buffer
			stderr, err := s.execute(t.Context(), line, io.MultiWriter(&out, &meanwhile{func() { close(printed) }}))
			result <- fmt.Sprint(strings.Fields(strings.ReplaceAll(out.String(), "Offset:", "")), err, strings.Contains(stderr, "joining again"))
		}()
		<-printed
		s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "Heartbeat", Group: name, Error: "UNKNOWN_MEMBER_ID"})
		s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "JoinGroup", Group: name, Delay: time.Millisecond})
		for slices.ContainsFunc(s.Faults(), func(fault understudy.ProvokedFault) bool { return fault.Done == 0 }) {
			select {
			case got := <-result:
				t.Fatalf("%s: %s", line, got)
			default:
				s.must(untilNextPoll(t.Context()))
			}
		}
		s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: name}).FirstErr())
		if got := <-result; got != "[0 1 2] <nil> true" {
			t.Errorf("%s: %s", line, got)
		}
		s.expect("group show "+name, " 0 3 3 0 - ok$")
	}
}

func TestGroupContinuesAfterLostRecords(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1, 2})
	s.expect("config set topic/a unclean.leader.election.enable=true", "ok$")
	write := func(key string) {
		s.must(s.connect().Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Key: []byte(key)}).FirstErr())
	}
	s.expect("consume a -g g -n 1 --format %k", "^0 ok$")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	write("lost")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 1})
	s.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 2})
	s.await("topic show a -c "+s.Kafka()[1], "END 0 2 ")
	s.must(s.Heal(t.Context()))
	write("new")
	var read kadm.Offsets
	read.Add(kadm.Offset{Topic: "a", At: 2, LeaderEpoch: 0}) // after the lost record
	s.must(s.connect().CommitAllOffsets(t.Context(), "g", read))
	s.expect("consume a -g g -n 1 --format %k", "^new WARN: partition a-0 has lost records: the group was at offset 2, and continues at 1 ok$")
	s.expect("consume a -g g --wait 100ms", "^ok$")
}

func TestConsumerThatMustNotCommit(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 1, []int32{1})
	s.await("group reset g --topic a --to 0", "ok$")
	const line = "kafka-console-consumer --topic a --group g --max-messages 1 --consumer-property enable.auto.commit="
	s.expect(line+"False", "total of 1 messages ok$")
	s.expect(line+"no", "use true or false")
	s.expect(line, "use true or false")
	file := s.file("enable.auto.commit=FALSE \nallow.auto.create.topics=False")
	s.expect("kafka-consumer-perf-test --topic a --group g --messages 1 --consumer.config "+file, `\d ok$`) // no warning
	s.expect("group show g", "READER a 0 0 1 1 - ok$")
	s.run(t.Context(), "kafka-console-consumer --topic b --timeout-ms 300 --consumer.config "+file)
	s.expect("topic show b", "there is no topic b")
}
