package tools

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// UntilStopped returns a context that ends with the signals for which a JVM runs its shutdown hooks. A command whose
// output is blocked cannot react, so a later signal ends the process. timeout(1) sends each signal twice.
func UntilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, signals...)
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	return ctx, stop
}

// outliveReader turns SIGPIPE into the error of a write, for the rest of the process.
func outliveReader() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
