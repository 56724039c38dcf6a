package zookeeper

import (
	"bytes"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/cli/tools"
)

// TestOurZKCli compares understudy's zkCli with what Apache's printed for the same commands.
func TestOurZKCli(t *testing.T) {
	var output bytes.Buffer
	terminal := tools.Terminal{In: strings.NewReader(zkCommands), Out: &output, Err: &output}
	if status := tools.Find("zkCli.sh").Run(t.Context(), []string{"-server", server(t)}, terminal); status != 0 {
		t.Errorf("exit status %d", status)
	}
	recorded := harness.ReadFile(t, "testdata/zkcli.txt")
	if got := normalized(output.String()); got != recorded {
		t.Errorf("got:\n%s\nwant:\n%s", got, recorded)
	}
}
