package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"

	"github.com/spf13/cobra"

	"understudy"
	"understudy/internal/platform/processor"
	"understudy/internal/tools/cli/tools"
)

// fixtureCommand runs a cluster for the packages in the folder fixtures, whose README has the protocol. It is hidden and may
// change, because each package brings its own program.
//
// It uses pipes, because a test may mock or forbid HTTP, and because a pipe also closes after kill -9.
func fixtureCommand() *cobra.Command {
	var removeProgram bool
	cmd := &cobra.Command{
		Use: "fixture", Short: "Run a temporary cluster for the program at stdin and stdout", Hidden: true, Args: cobra.NoArgs,
		PreRunE: prepareServers,
		RunE: func(cmd *cobra.Command, _ []string) error {
			leaveProcessGroup() // a kill of the test runner's group would leave the folder behind
			processor.RelaxTimers()
			ctx, cancel := signal.NotifyContext(cmd.Context(), tools.StopSignals()...)
			defer cancel()
			err := runFixture(ctx, cmd.InOrStdin(), cmd.OutOrStdout())
			if removeProgram {
				err = errors.Join(err, removeOwnFile())
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&removeProgram, "remove-program", false, "at the end, delete this program's file, which a JVM has taken out of its jar")
	return cmd
}

func removeOwnFile() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return os.Remove(program)
}

// fixtureLineMax bounds a request.
const fixtureLineMax = 4 << 20

// runFixture answers each line of in with one of out. At the end of in, it stops the cluster and removes its folder.
func runFixture(ctx context.Context, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lines := make(chan []byte, 64) // with room, so that the end is noticed while a request waits
	go func() {
		scanner := bufio.NewScanner(in)
		scanner.Buffer(nil, fixtureLineMax)
		for scanner.Scan() {
			lines <- bytes.Clone(scanner.Bytes())
		}
		cancel(scanner.Err())
	}()
	var running fixture
	for {
		select {
		case line := <-lines:
			result, err := running.handle(ctx, line)
			var answer any = map[string]any{"result": result}
			if err != nil {
				answer = failure(errors.New(oneLine(err)))
			}
			_ = json.NewEncoder(out).Encode(answer) // if the reader has gone, in ends, too
		case <-running.done():
			return errors.Join(running.cluster.Err(), running.remove())
		case <-ctx.Done():
			if cause := context.Cause(ctx); errors.Is(cause, bufio.ErrTooLong) {
				return errors.Join(fmt.Errorf("a request has more than %d bytes", fixtureLineMax), running.remove())
			}
			return running.remove()
		}
	}
}

// fixture is a cluster in a temporary folder. Before the start, it has neither.
type fixture struct {
	cluster *understudy.Cluster
	folder  string
}

func (f *fixture) done() <-chan struct{} {
	if f.cluster == nil {
		return nil
	}
	return f.cluster.Done()
}

func (f *fixture) handle(ctx context.Context, line []byte) (result any, err error) {
	verb, argument, _ := bytes.Cut(line, []byte(" "))
	switch {
	case (string(verb) == "start") != (f.cluster == nil):
		return nil, errors.New("start is the first request, and only the first")
	case string(verb) == "start":
		return f.start(ctx, argument)
	case string(verb) == "provoke":
		fault, err := readFault(bytes.NewReader(argument), true)
		if err != nil {
			return nil, err
		}
		provoked, err := f.cluster.Provoke(ctx, fault)
		return inJSON(provoked), err
	case string(verb) == "faults":
		return listed(f.cluster.Faults()), nil
	case string(verb) == "heal":
		ctx, cancel := context.WithTimeout(ctx, faultTimeout)
		defer cancel()
		return nil, f.cluster.Heal(ctx)
	}
	return nil, fmt.Errorf("there is no request %.40q", verb)
}

// start returns the addresses of a new cluster that has the topics.
func (f *fixture) start(ctx context.Context, options []byte) (*fixtureStarted, error) {
	config, topics, err := readFixtureOptions(options)
	if err != nil {
		return nil, err
	}
	if config.Logger, err = (&logging{format: "text", level: "info"}).logger(); err != nil {
		return nil, err
	}
	if f.folder, err = os.MkdirTemp("", "understudy-"); err != nil {
		return nil, fmt.Errorf("cannot create a temporary folder: %w", err)
	}
	config.Data = f.folder
	f.cluster, err = understudy.Start(ctx, config)
	for i := 0; err == nil && i < len(topics); i++ {
		err = f.cluster.CreateTopic(ctx, topics[i])
	}
	if err != nil {
		return nil, errors.Join(err, f.remove())
	}
	addThreads()
	return startedOf(f.cluster), nil
}

// remove ends the servers, and deletes their data. It kills the brokers, because no broker is left to take their leaders.
func (f *fixture) remove() error {
	cluster, folder := f.cluster, f.folder
	*f = fixture{}
	if cluster != nil {
		for _, id := range slices.Backward(cluster.BrokerIDs()) { // the controller last
			_ = cluster.KillBroker(id) // a fault may have killed it
		}
		ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
		defer cancel()
		// An error of Stop concerns data that is deleted next. After a timeout, a server may still write, so that files can remain.
		_ = cluster.Stop(ctx)
	}
	return os.RemoveAll(folder)
}
