package foreign

import (
	"bufio"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/harness"
)

//go:embed RunTools.java
var runTools string

// Tools is one JVM that runs the command-line tools of Kafka 3.9, one call after the other.
type Tools struct {
	process *os.Process
	calls   io.Writer
	results *bufio.Reader
}

// ToolCall is a command line of one of Kafka's tools.
type ToolCall struct {
	Tool  string
	Args  []string
	Input string
	Until string // the call is repeated until its output has this text
}

// StartTools starts the JVM, which ends with the test. It sets CLASSPATH.
func StartTools(t *testing.T) *Tools {
	t.Helper()
	source := harness.WriteFile(t, t.TempDir(), "RunTools.java", runTools)
	t.Setenv("CLASSPATH", CompileJava(t, Kafka39, source))
	command := Java(t.Context(), t, Kafka39, "RunTools")
	calls, err1 := command.StdinPipe()
	results, err2 := command.StdoutPipe()
	if err := errors.Join(err1, err2, command.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // the end of the test's context kills it
	return &Tools{command.Process, calls, bufio.NewReader(results)}
}

// Run returns when the tool has ended.
func (j *Tools) Run(t *testing.T, call ToolCall) (status int, stdout, stderr string) {
	t.Helper()
	fields := append([]string{ToolClass(t, Kafka39, call.Tool), call.Until, call.Input}, call.Args...)
	for i, field := range fields {
		fields[i] = base64.StdEncoding.EncodeToString([]byte(field))
	}
	hanging := time.AfterFunc(3*time.Minute, func() { _ = j.process.Kill() }) // the read then fails
	defer hanging.Stop()
	_, err1 := fmt.Fprintln(j.calls, strings.Join(fields, " "))
	line, err2 := j.results.ReadString('\n')
	if fields = strings.Split(strings.TrimSuffix(line, "\n"), " "); len(fields) != 3 {
		t.Fatalf("Apache's %s %q has not ended: %v", call.Tool, call.Args, errors.Join(err1, err2))
	}
	status, err1 = strconv.Atoi(fields[0])
	out, err2 := base64.StdEncoding.DecodeString(fields[1])
	errs, err3 := base64.StdEncoding.DecodeString(fields[2])
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	return status, string(out), string(errs)
}
