package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestACommandEndsWithItsChildren(t *testing.T) {
	longtest.Slow(t) // it needs sh
	const child = `sh -c 'echo $$; exec sleep 600'`
	for name, test := range map[string]struct {
		command string
		rest    leftovers
	}{
		"a step":                   {child + "; true", leaveRunning},
		"a step with its group":    {"timeout 600 " + child + "; true", leaveRunning},
		"a step in the background": {child + " &", awaitOrEnd},
		"a step without SIGTERM":   {"trap '' TERM; " + child + "; true", leaveRunning},
	} {
		said, output, err := os.Pipe()
		must.NoError(t, err)
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- runInShell(ctx, output, test.command, test.rest) }()
		var id int
		_, err = fmt.Fscan(said, &id)
		interrupt()
		failure := <-ended
		must.NoError(t, errors.Join(err, said.Close(), output.Close()))
		if state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", id)); failure == nil || (err == nil && !bytes.Contains(state, []byte(") Z "))) {
			t.Errorf("%s: the result is %v, and the child %s", name, failure, state)
		}
	}
}
