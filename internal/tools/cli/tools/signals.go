package tools

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

// StopSignals returns the signals for which a JVM runs its shutdown hooks. SIGHUP comes when the terminal
// closes, as with a lost SSH connection.
func StopSignals() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) { // by nohup
		return []os.Signal{os.Interrupt, syscall.SIGTERM}
	}
	return []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP}
}

// UntilStopped is UntilSignal for StopSignals.
func UntilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	return UntilSignal(ctx, StopSignals()...)
}

// UntilSignal returns a context that ends with one of some signals. A command whose output is blocked cannot
// react, so a later signal ends the process. timeout(1) sends each signal twice.
func UntilSignal(parent context.Context, signals ...os.Signal) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(parent, signals...)
	var ended atomic.Bool
	context.AfterFunc(ctx, func() {
		time.AfterFunc(time.Second, func() {
			stop()
			if parent.Err() == nil && !ended.Load() && IsTerminal(os.Stderr) { // of nested calls, the outermost says it
				fmt.Fprintln(os.Stderr, "understudy: still finishing; a second Ctrl-C ends it immediately")
			}
		})
	})
	return ctx, func() {
		ended.Store(true)
		stop()
	}
}

// outliveReader turns SIGPIPE into the error of a write, for the rest of the process.
func outliveReader() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
