package cli

import (
	"io"
	"strings"
	"testing"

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
