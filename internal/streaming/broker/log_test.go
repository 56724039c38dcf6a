package broker

import (
	"bufio"
	"log/slog"
	"strings"
	"testing"

	"understudy/internal/checks/logtest"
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
