package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/platform/processor"
	"understudy/internal/tools/cli/tools"
)

// shutdownBound limits how long a server may take to shut down.
const shutdownBound = 30 * time.Second

// serverLog is stderr, for the servers of this process.
var serverLog = logWriter{out: os.Stderr}

// logging holds the flags that every server has.
type logging struct {
	format string
	level  string
}

func (l *logging) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&l.format, "log-format", "text", "text or json")
	cmd.Flags().StringVar(&l.level, "log-level", "info", "debug, info, warn or error")
}

// logger writes to stderr, in UTC.
func (l *logging) logger() (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(l.level)); err != nil {
		return nil, fmt.Errorf("--log-level %s: give debug, info, warn or error", l.level)
	}
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: inUTC}
	var logger *slog.Logger
	switch l.format {
	case "text":
		logger = slog.New(slog.NewTextHandler(&serverLog, options))
	case "json":
		logger = slog.New(slog.NewJSONHandler(&serverLog, options))
	default:
		return nil, fmt.Errorf("--log-format %s: give text or json", l.format)
	}
	serverLog.dropped = func(lines int) { logger.Warn("lines of this log are missing, because it was blocked", "lines", lines) }
	return logger, nil
}

func inUTC(_ []string, attribute slog.Attr) slog.Attr {
	if attribute.Value.Kind() == slog.KindTime {
		return slog.String(attribute.Key, attribute.Value.Time().UTC().Format(time.RFC3339Nano))
	}
	return attribute
}

// service is a server that runs until a signal arrives.
type service interface {
	// Done is closed when the server has ended by itself. Err then returns the reason.
	Done() <-chan struct{}
	Err() error
	Stop(ctx context.Context) error
}

// prepareToServe returns a channel that receives the first signal to stop. A second one ends the
// program immediately. Call it before anything is started, so that no signal is missed.
func prepareToServe() <-chan os.Signal {
	processor.RelaxTimers() // now, because it waits for every thread
	raw := make(chan os.Signal, 2)
	signal.Notify(raw, tools.StopSignals()...)
	first := make(chan os.Signal, 1)
	go func() {
		second := awaitSecond(raw, first)
		fmt.Fprintf(os.Stderr, "understudy: a second %v: exiting immediately without a clean shutdown\n", second)
		os.Exit(1)
	}()
	return first
}

// duplicateSignalWindow is how long after the first signal another one counts as its copy. timeout(1) and many
// wrappers send a signal to the process and to its group. A terminal's Ctrl-C also reaches the
// wrappers, which pass it on.
const duplicateSignalWindow = 50 * time.Millisecond

// awaitSecond passes the first signal on and returns the second. SIGHUP is never the second: a closing
// terminal sends several, and they are no request to exit at once.
func awaitSecond(raw <-chan os.Signal, first chan<- os.Signal) os.Signal {
	first <- <-raw
	began := time.Now()
	for {
		if second := <-raw; second != syscall.SIGHUP && time.Since(began) >= duplicateSignalWindow {
			return second
		}
	}
}

// serve waits for a signal, and then shuts the server down within shutdownBound.
func serve(logger *slog.Logger, stop <-chan os.Signal, s service) error {
	addThreads()
	ticker := time.NewTicker(quietCheck)
	defer ticker.Stop()
	for memory := new(garbage); ; {
		select {
		case <-s.Done():
			return s.Err()
		case received := <-stop:
			logger.Info("shutting down", "signal", received.String(), "bound", shutdownBound)
			return stopWithin(logger, shutdownBound, s)
		case <-ticker.C:
			memory.check()
		}
	}
}

// stopGrace is how long a server may take to return from Stop after the context of Stop has ended.
const stopGrace = 2 * time.Second

// stopWithin limits the time of a shutdown, even if the server ignores the context of Stop.
func stopWithin(logger *slog.Logger, bound time.Duration, s service) error {
	ctx, cancel := context.WithTimeout(context.Background(), bound)
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- s.Stop(ctx) }()
	select {
	case err := <-stopped:
		if err != nil {
			return fmt.Errorf("the shutdown was not clean: %w", err)
		}
	case <-time.After(bound + stopGrace):
		return fmt.Errorf("the shutdown was not clean: it did not end within %v", bound+stopGrace)
	}
	logger.Info("shut down")
	return nil
}

// interruptible returns a context for startup, which the first signal ends, and a channel that
// passes this signal on to serve.
func interruptible(ctx context.Context, stop <-chan os.Signal) (context.Context, <-chan os.Signal, context.CancelFunc) {
	starting, cancel := context.WithCancel(ctx)
	again := make(chan os.Signal, 1)
	go func() {
		received := <-stop
		again <- received
		cancel()
	}()
	return starting, again, cancel
}

// oneLine folds an error into one line: joined errors put a line break between them.
func oneLine(err error) string {
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}
