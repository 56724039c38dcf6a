package broker

import (
	"bufio"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/must"
)

// A line about another broker must not have the key "broker" twice: JSON parsers would return one
// of the two values.
func TestLogLinesDoNotRepeatKeys(t *testing.T) {
	t.Parallel()
	var out logtest.Buffer
	c := newTestCluster(t, 0, nil)
	c.logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c.start(1)
	c.start(2)
	c.awaitAlive(2)
	c.createTopic("lines", 4, 2, nil)
	c.shutdown(2)
	c.shutdown(1)
	lines := bufio.NewScanner(strings.NewReader(out.String()))
	aboutAnother := false
	for lines.Scan() {
		line := lines.Text()
		for _, key := range []string{" node=", " broker=", " topic=", " error="} {
			if strings.Count(line, key) > 1 {
				t.Errorf("%q stands twice in %s", key, line)
			}
		}
		aboutAnother = aboutAnother || strings.Contains(line, `msg="broker lost" node=1 broker=2 `)
	}
	if !aboutAnother {
		t.Error("broker 1 did not tell of the loss of broker 2")
	}
}

// loggingBroker starts a cluster of one broker that logs at the level INFO.
func loggingBroker(t *testing.T, extra map[string]string) (*testCluster, *logtest.Buffer) {
	c, out := newTestCluster(t, 0, extra), &logtest.Buffer{}
	c.logger = slog.New(slog.NewTextHandler(out, nil))
	c.start(1)
	c.awaitAlive(1)
	return c, out
}

func (c *testCluster) awaitLine(out *logtest.Buffer, pattern string) {
	c.t.Helper()
	line := regexp.MustCompile(pattern)
	c.until("the log has "+pattern, func() bool { return line.MatchString(out.String()) })
}

func TestTimeoutOfATransactionIsLogged(t *testing.T) {
	t.Parallel()
	c, out := loggingBroker(t, map[string]string{
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"transaction.state.log.num.partitions": "1",
	})
	c.createTopic("t", 1, 1, nil)
	producer := c.client(kgo.TransactionalID("slow"), kgo.TransactionTimeout(100*time.Millisecond))
	must.NoError(t, producer.BeginTransaction())
	producer.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
	c.awaitLine(out, `transaction timed out.* transactionalId=slow .*timeout=100ms`)
}

func TestCausesOfRebalancesAreLogged(t *testing.T) {
	t.Parallel()
	c, out := loggingBroker(t, map[string]string{"group.min.session.timeout.ms": "1"})
	client := c.client()
	join := func(group string, sessionMs int32) {
		_, err := client.Request(t.Context(), &kmsg.JoinGroupRequest{
			Group: group, InstanceID: new("one"), SessionTimeoutMillis: sessionMs, RebalanceTimeoutMillis: 600_000,
			ProtocolType: "any", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any"}}, Reason: new(strings.Repeat("x", 999)),
		})
		must.NoError(t, err)
	}
	join("silent", 50)
	c.awaitLine(out, `group rebalances.* group=silent member=one-.* reason="new member: x{1,255}…"`)
	c.awaitLine(out, `member removed.* group=silent member=one-.* reason="session timeout"`)

	join("polite", 600_000)
	leaving := []kmsg.LeaveGroupRequestMember{{InstanceID: new("one"), Reason: new("poll timeout")}}
	_, err := client.Request(t.Context(), &kmsg.LeaveGroupRequest{Group: "polite", Members: leaving})
	must.NoError(t, err)
	c.awaitLine(out, `member removed.* group=polite .* reason="left: poll timeout"`)
}

func TestLevelsOfARunningBroker(t *testing.T) {
	t.Parallel()
	c, out := loggingBroker(t, nil)
	client := c.connect(c.seeds()[0], "")
	const loggers = kmsg.ConfigResourceTypeBrokerLogger
	set := func(logger, level string) configEdit { return configEdit{Name: logger, Value: &level} }
	change := func(request *kmsg.IncrementalAlterConfigsRequest, want int16, rootAfter string) {
		t.Helper()
		got := answerTo[*kmsg.IncrementalAlterConfigsResponse](t, client, request).Resources[0].ErrorCode
		root := answerTo[*kmsg.DescribeConfigsResponse](t, client, &kmsg.DescribeConfigsRequest{
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: loggers, ResourceName: "1", ConfigNames: []string{"root"}}},
		}).Resources[0].Configs[0].Value
		if got != want || *root != rootAfter {
			t.Errorf("error %d, and root has %s; want %d and %s", got, *root, want, rootAfter)
		}
	}
	quiet := set("root", "FATAL")
	change(editsOf(loggers, "2", quiet), kerr.InvalidRequest.Code, "INFO")
	change(editsOf(loggers, "1", quiet, set("no.such", "INFO")), kerr.InvalidConfig.Code, "INFO")
	change(editsOf(loggers, "1", quiet, set("kafka", "LOUD")), kerr.InvalidConfig.Code, "INFO")
	for _, op := range []kmsg.IncrementalAlterConfigOp{kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend} {
		change(editsOf(loggers, "1", configEdit{Name: "root", Op: op, Value: new("WARN")}), kerr.InvalidRequest.Code, "INFO")
	}
	trial := editsOf(loggers, "1", quiet)
	trial.ValidateOnly = true
	change(trial, 0, "INFO")

	change(editsOf(loggers, "1", quiet, set("state.change.logger", "DEBUG")), 0, "FATAL")
	c.awaitLine(out, `msg=audit.* action="change log levels".*root=FATAL`)
	c.createTopic("watched", 1, 1, nil)
	c.awaitLine(out, `level=DEBUG.* topic=watched`)
	c.shutdown(1)
	if strings.Contains(out.String(), "broker stopped") {
		t.Error("another logger still has the level INFO")
	}
}
