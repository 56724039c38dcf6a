package cli

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/cli/tools"
)

func TestProducerKnowsTheLimits(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.expect("topic create a --set max.message.bytes=1000", "ok$")
	s.await("config show topic/a", "1000")
	produce := produceCommand()
	produce.SetArgs([]string{"a"})
	produce.SetIn(strings.NewReader(strings.Repeat("x\n", 2000)))
	produce.SetErr(io.Discard)
	s.must(produce.ExecuteContext(t.Context()))

	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "Produce", Error: "NOT_ENOUGH_REPLICAS", Count: 3})
	var stderr strings.Builder
	status := tools.Find("kafka-console-producer").Run(t.Context(),
		[]string{"--bootstrap-server", s.Kafka()[0], "--topic", "a", "--message-send-max-retries", "1"},
		tools.Terminal{In: strings.NewReader("x\n"), Out: io.Discard, Err: &stderr})
	if status != 1 || !strings.Contains(stderr.String(), "NOT_ENOUGH_REPLICAS") {
		t.Errorf("status %d: %s", status, &stderr)
	}
}

// pipe runs produce with an input, and returns what it prints and its error.
func pipe(t *testing.T, input, line string) string {
	var out strings.Builder
	produce := StrictFlags(produceCommand())[0]
	produce.SilenceUsage = true
	produce.SetArgs(strings.Fields(line))
	produce.SetIn(strings.NewReader(input))
	produce.SetOut(&out)
	produce.SetErr(&out)
	_ = produce.ExecuteContext(t.Context()) // it prints the error
	return out.String()
}

func TestProduceTakesKeyHeadersAndPartition(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 0, []int32{1}, []int32{1})
	for _, c := range [][3]string{
		{`{"id":42}`, "a --record-key 42 -H x=1,2 -H y==  -p 1", `^$`},
		{"\ufeff\n" + `{"value":"v","partition":0}` + "\n \r\n", "a --json -o json -p 1", `"records": 1,`},
		{"\n\n{", "a --json", "line 3.*jq -c \\. "},
		{`[{"value":"v"}]`, "a --json", `JSON array.*jq -c '\.\[\]'`},
		{"[\n  {", "a --json", "line 1.*JSON array"},
		{"left42right", "a --key 42 -p 1", "WARN.*--record-key"},
		{"\ufeffk:v\r\n", "a --key : -p 1", `^$`},
		{"\xff\xfek\x00:\x00v\x00\r\x00\n\x00", "a --key : -p 1", "UTF-16"},
		{"v", "a -p 2", "no partition 2"},
		{`{"value":"v","partition":2}`, "a --json", "error: topic a has no partition 2: it has 2, which count from 0\n"},
		{`{"value":"w","partition":1,"timestamp":5}` + "\n" + `{"Value":"x","partition":1,"timestamp":6}`, "a --json", `^WARN: line 1: the field "timestamp" is ignored.*\n$`},
		{"v", "a -p -1", "count from 0"},
		{"v", "a -H x:1", "not NAME=VALUE"},
	} {
		if got := pipe(t, c[0], c[1]); !regexp.MustCompile(c[2]).MatchString(got) {
			t.Errorf("produce %s: got %q, want %s", c[1], got, c[2])
		}
	}
	s.expect("consume a --to-end -f %p|%k|%v|%h{%k:%v;}", "^"+regexp.QuoteMeta(`1|42|{"id":42}|x:1,2;y:=; 1||v| 1|left|right| 1|k|v| 1||w| 1||x| ok`))
}

func TestCopyLeavesOutAbortedRecords(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 1, map[string]string{"transaction.state.log.num.partitions": "1"})
	s.topic("a", 0, []int32{1})
	writer := s.connect(kgo.TransactionalID("t"), kgo.TransactionTimeout(10*time.Minute)).Requests
	for _, value := range []string{"aborted", "committed", "aborted", "open"} {
		s.must(writer.BeginTransaction())
		s.must(writer.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte(value)}).FirstErr())
		if value != "open" {
			s.must(writer.EndTransaction(t.Context(), value == "committed"))
		}
	}
	profile := s.file("bootstrap.servers=" + s.Kafka()[0] + "\nisolation.level=read_committed")
	const held = "^committed WARN: partition a-0: an open transaction holds back the offsets 6 to 6 ok$"
	for line, want := range map[string]string{
		"--to-end":                                 "^aborted committed aborted open ok$",
		"--to-end -o json":                         "WARN.*add --committed. ok$",
		"--to-end --committed":                     held,
		"--last 1 --committed":                     held,
		"--to-end -c " + profile:                   held,
		"--to-end --committed=false -c " + profile: "^aborted committed aborted open ok$",
		"--number 1 --committed":                   "^committed ok$",
		"--number 1 --group g -c " + profile:       "^committed ok$",
	} {
		s.expect("consume a "+line, want)
	}
	s.await("consume a --committed --wait 300ms", "^committed ok$")
}
