package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/admin"
)

// transient reports whether a failure can pass by itself, as during a failover.
func transient(err error) bool {
	return kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.As(err, new(net.Error)) || errors.Is(err, io.EOF)
}

// worthRetrying leaves out unknown topics, which are mostly mistyped.
func worthRetrying(err error) bool {
	return transient(err) && !errors.Is(err, kerr.UnknownTopicOrPartition)
}

// retrier outlasts a failover, as Java's admin client does. It is for the tools that exit with 0 after an error, whose
// scripts would continue without the change.
type retrier struct {
	client   *admin.Client
	terminal Terminal
	args     *arguments
	limit    time.Duration // for each step, from its first failure
}

func newRetrier(ctx context.Context, terminal Terminal, args *arguments, limit time.Duration) (*retrier, error) {
	client, err := connectTool(ctx, terminal, args, "command-config")
	return &retrier{client, terminal, args, limit}, err
}

func (r *retrier) close() { r.client.Close() }

// do repeats a step while that is worth it. The step must be safe to repeat after it has had its effect.
func (r *retrier) do(ctx context.Context, step func(*admin.Client) error) error {
	err := step(r.client)
	warned := ""
	for began := time.Now(); worthRetrying(err) && ctx.Err() == nil && time.Since(began) < r.limit; err = step(r.client) {
		if err.Error() != warned {
			warned = err.Error()
			fmt.Fprintln(r.terminal.Err, "WARN: retrying after an error:", warned)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(250 * time.Millisecond): // Kafka's protocol has no event for it
		}
		// After most of these errors, kgo keeps the former coordinator or leader in its cache.
		if fresh, err := connectTool(ctx, Terminal{Err: io.Discard}, r.args, "command-config"); err == nil {
			r.client.Close()
			r.client = fresh
		}
	}
	return err
}
