package serviceaddress

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/journal"
)

const (
	resetRounds = 7                      // a frozen owner's machine ignores them until the address has expired there
	resetPause  = 600 * time.Millisecond // Linux answers one unexpected segment of a connection in 500 ms
	outputMax   = 1000                   // of a command, in an error
)

// task claims or releases an address.
type task struct {
	cancel context.CancelFunc
	done   chan struct{}
	taken  atomic.Bool // the claim has succeeded
}

// replace cancels a task, and starts the next one after its end. So the commands for one address never overlap.
func (k *Keeper) replace(ctx context.Context, before *task, do func(context.Context, *task)) *task {
	next := &task{done: make(chan struct{})}
	ctx, next.cancel = context.WithCancel(ctx)
	k.tasks.Go(func() {
		defer close(next.done)
		if before != nil {
			before.cancel()
			<-before.done
		}
		do(ctx, next)
	})
	return next
}

// claim draws the traffic of an address to this machine until ctx ends. It also repeats what has succeeded, because a
// former holder's announcement or command can take effect later.
func (k *Keeper) claim(ctx context.Context, a journal.ServiceAddress, taken *atomic.Bool) {
	var others sync.WaitGroup
	defer others.Wait()
	ip := a.Address.Addr()
	announced := func() {
		taken.Store(true)
		k.forMachine.Wake()
		if a.Owner != k.config.Self {
			others.Go(func() { k.resetClients(ctx, a) })
		}
	}
	announce := func() {
		k.repeat(ctx, a, background.Retry{First: tick / 2, Last: time.Second}, func() error { return k.link.announce(ip) }, announced)
	}
	k.repeat(ctx, a, background.Retry{First: time.Second, Last: time.Minute},
		func() error { return k.command(ctx, "take", ip) }, func() { others.Go(announce) })
}

// repeat calls do until ctx ends, and succeeded after its first success.
func (k *Keeper) repeat(ctx context.Context, a journal.ServiceAddress, pauses background.Retry, do func() error, succeeded func()) {
	succeeded = sync.OnceFunc(succeeded)
	for failing := false; ctx.Err() == nil; wait(ctx, pauses.Next(), nil) {
		if a.Owner != k.config.Self && !time.Now().Before(k.lease.Load().until) {
			continue // after a freeze, this task can run before the loop that cancels it
		}
		err := do()
		if err == nil {
			succeeded()
		} else if !failing && ctx.Err() == nil {
			k.log(slog.LevelError, "cannot move a service address to this machine; retrying", a, "error", err)
		}
		failing = err != nil
	}
}

// resetClients frees the clients that only wait for a response. They send nothing that the kernel could refuse.
func (k *Keeper) resetClients(ctx context.Context, a journal.ServiceAddress) {
	clients, err := k.config.Store.AddressClients(ctx, a)
	for range resetRounds {
		for _, client := range clients[:min(len(clients), clientsMax)] {
			if ctx.Err() == nil {
				err = cmp.Or(err, k.link.reset(a.Address, client))
			}
		}
		if !wait(ctx, resetPause, nil) {
			return
		}
	}
	if err != nil {
		k.log(slog.LevelWarn, "cannot reset all connections to a service address", a, "error", err)
	}
}

func (k *Keeper) release(ctx context.Context, a journal.ServiceAddress) {
	if err := k.command(ctx, "release", a.Address.Addr()); err != nil && ctx.Err() == nil {
		k.log(slog.LevelWarn, "cannot release a service address", a, "error", err)
	}
}

// command runs the operator's command, if there is one.
func (k *Keeper) command(ctx context.Context, verb string, ip netip.Addr) error {
	if len(k.config.Command) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, k.config.CommandTimeout, fmt.Errorf("killed after %v", k.config.CommandTimeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, k.config.Command[0], slices.Concat(k.config.Command[1:], []string{verb, ip.String()})...)
	var output tail
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &output, &output, time.Second
	cancelWithChildren(cmd)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w; its output: %q", cmd.Path, verb, cmp.Or(context.Cause(ctx), err), bytes.TrimSpace(output))
	}
	return nil
}

// tail keeps the last outputMax bytes.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(len(*t)-outputMax, 0):]
	return len(p), nil
}
