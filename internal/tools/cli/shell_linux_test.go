package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/checks/terminal"
)

func TestACommandEndsWithItsChildren(t *testing.T) {
	longtest.Slow(t) // it needs sh
	const child = `sh -c 'echo $$; exec sleep 600'`
	type runner func(ctx context.Context, output *os.File, command string) error
	ofSwitch := func(rest leftovers) runner {
		return func(ctx context.Context, output *os.File, command string) error {
			return runInShell(ctx, output, command, rest)
		}
	}
	ofRoll := func(ctx context.Context, output *os.File, command string) error {
		return runAtTerminal(ctx, output, command)
	}
	for name, test := range map[string]struct {
		command string
		run     runner
	}{
		"a step":                         {child + "; true", ofSwitch(leaveRunning)},
		"a step with its group":          {"timeout 600 " + child + "; true", ofSwitch(leaveRunning)},
		"a step in the background":       {child + " &", ofSwitch(awaitOrEnd)},
		"a step without SIGTERM":         {"trap '' TERM; " + child + "; true", ofSwitch(leaveRunning)},
		"a roll's step":                  {child + "; true", ofRoll},
		"a roll's step with its group":   {"timeout 600 " + child + "; true", ofRoll},
		"a roll's step without a parent": {"(" + child + " &); sleep 600", ofRoll},
		"a roll's step without SIGTERM":  {"trap '' TERM; " + child + "; true", ofRoll},
	} {
		said, output, err := os.Pipe()
		must.NoError(t, err)
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- test.run(ctx, output, test.command) }()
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

// asOperator is the variable with which TestCommandsThatAsk runs itself at a terminal.
const asOperator = "UNDERSTUDY_TEST_OPERATOR"

func TestCommandsThatAsk(t *testing.T) {
	// It asks as ssh does. It does not fork: a child that begins between Ctrl-Z and fg can stay stopped.
	const ask = `echo Password:$$: >/dev/tty; read -r answer </dev/tty; [ "$answer" = secret ]`
	switch os.Getenv(asOperator) {
	case "takeover":
		all := takeover{pace: pace{limit: time.Hour}, members: []string{"a:1", "b:1", "c:1"}, inTurns: hasTerminal()}
		all.undo = `mkdir asking && ` + ask + ` && rmdir asking` // it fails if another one asks
		t.Chdir(t.TempDir())
		fmt.Printf("result: %v.\n", all.undoAll(t.Context(), errors.New("a test")))
		return
	case "switch":
		fmt.Printf("result: %v.\n", runInShell(t.Context(), os.Stderr, ask, awaitOrEnd))
		return
	}
	longtest.Slow(t) // it needs sh
	program, err := os.Executable()
	must.NoError(t, err)
	for command, test := range map[string]struct {
		questions int
		result    string
	}{"takeover": {3, "--undo succeeded"}, "switch": {1, "<nil>"}} {
		term := terminal.Open(t, "", append(os.Environ(), asOperator+"="+command, "PROGRAM="+program))
		term.Type(`"$PROGRAM" -test.run=^TestCommandsThatAsk$` + "\n")
		term.Await("Password:")
		asker := term.Await(":")
		term.Type(terminal.CtrlZ)
		term.Await("Stopped")
		term.Await("\n")
		for state := []byte{}; !bytes.Contains(state, []byte(") T ")); time.Sleep(time.Millisecond) { // or it would read the next line
			state, err = os.ReadFile("/proc/" + asker + "/stat")
			must.NoError(t, err)
		}
		term.Type("fg\n")
		term.Await("TestCommandsThatAsk")
		term.Type("secret\n")
		for range test.questions - 1 {
			term.Await("Password:")
			term.Type("secret\n")
		}
		term.Await("result: ")
		if result := term.Await("."); !strings.Contains(result, test.result) {
			t.Errorf("%s: %s", command, result)
		}
	}
}
