// Package tools imitates Apache's command-line tools (kafka-topics, zkCli …) with their options, output and
// exit statuses, one in each file. They ask the cluster with the functions of package admin.
//
// A tool refuses an option that it does not support, and says what to use instead.
package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Terminal is what a tool reads and writes.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Version  string // of understudy
}

// Tool is one of Apache's command-line tools.
type Tool struct {
	Name    string
	About   string
	options []option
	// takesCommand: words that belong to no option follow the options.
	takesCommand bool
	// lastCounts: the last value of a repeated option counts, as in all tools that take a command. The others refuse it.
	lastCounts bool
	run        func(ctx context.Context, terminal Terminal, args *arguments) error
	// failed prints an error as Apache's tool does, and returns the exit status. nil: the text goes
	// to stderr, and the status is 1.
	failed func(terminal Terminal, args []string, err error) int
}

// apacheVersion is the version of Apache Kafka whose tools these are, for --version.
const apacheVersion = "3.9.2"

// All returns all tools.
func All() []*Tool {
	return []*Tool{
		topicsTool(), producerTool(), consumerTool(), groupsTool(), configsTool(), aclsTool(), tokensTool(), electionTool(), reassignTool(),
		offsetsTool(), apiVersionsTool(), deleteRecordsTool(), logDirsTool(), clusterTool(), transactionsTool(),
		producerPerformanceTool(), consumerPerformanceTool(), dumpLogTool(),
		zkCliTool(), zookeeperShellTool(), securityMigrationTool(),
	}
}

// usageError is a mistake on the command line.
type usageError string

func (e usageError) Error() string { return string(e) }

// ExitStatus is an error that ends the program with a status, without a message.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// interrupted is the exit status of a program that the user has stopped, in a shell.
const interrupted = 130

// Find returns the tool that a program is called as, or nil: the program may be a link with the
// name of a tool.
func Find(program string) *Tool {
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(program), ".exe"), ".sh")
	all := All()
	if i := slices.IndexFunc(all, func(t *Tool) bool { return t.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// Run runs the tool and returns its exit status.
func (t *Tool) Run(ctx context.Context, args []string, terminal Terminal) int {
	ctx, stop := UntilStopped(ctx)
	defer stop()
	out := &Output{To: terminal.Out}
	terminal.Out = out
	status := t.status(ctx, args, terminal)
	if status == 0 && out.Err() != nil {
		fmt.Fprintln(terminal.Err, out.Err())
		return 1
	}
	return status
}

func (t *Tool) status(ctx context.Context, args []string, terminal Terminal) int {
	parsed, err := parse(t.options, t.takesCommand, args)
	if err == nil {
		err = parsed.check(t.options, t.takesCommand || t.lastCounts)
	}
	if err == nil {
		switch {
		case len(args) == 0 && !t.takesCommand, parsed.has("help"):
			fmt.Fprint(terminal.Err, t.About, "\n", usage(t.options))
			return 1
		case parsed.has("version"):
			fmt.Fprintf(terminal.Out, "%s (understudy %s)\n", apacheVersion, terminal.Version)
			return 0
		}
		err = t.run(ctx, terminal, parsed)
		if code, ok := err.(*kerr.Error); ok { //nolint:errorlint // one that is wrapped has a text around it
			err = admin.Refused(code, "")
		}
	}
	var status ExitStatus
	var mistake usageError
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil:
		return interrupted
	case errors.As(err, &status):
		return int(status)
	case errors.As(err, &mistake):
		fmt.Fprintf(terminal.Err, "%s\n%s --help lists the options.\n", mistake, t.Name)
		return 1
	case t.failed != nil:
		return t.failed(terminal, args, err)
	}
	fmt.Fprintln(terminal.Err, err)
	return 1
}
