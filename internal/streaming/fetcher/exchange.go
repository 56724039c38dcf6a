package fetcher

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/peers"
)

var errPreempted = errors.New("the fetch was interrupted to add partitions")

// exchange is a series of requests on one connection. The loop sends the first, and then only watches. With
// Config.Prompt, the connection's reader handles each response and sends the next request, until something has to wait.
// To wake the loop for each response would cost a tenth of a broker's work at ordinary rates.
type exchange struct {
	f      *fetcher
	client peers.Connection
	ended  chan struct{}

	mu   sync.Mutex // its holder owns the loop's fields of the fetcher
	last bool       // no further request follows
	over bool       // a response is ignored

	grace     time.Time // when to dial
	check     time.Time // when to look for a stall
	successor peers.Connection

	response *kmsg.FetchResponse // one that the loop has to take
	rest     rest
	err      error
}

// fetch runs an exchange, and does what it has left. After an error the caller closes the connection.
func (f *fetcher) fetch(ctx context.Context) error {
	x := &exchange{f: f, client: f.client, ended: make(chan struct{})}
	x.client.Start(f.buildSynced(), x.answered)
	err := x.watch(ctx)
	if err == nil && x.response != nil {
		x.rest, err = f.take(x.response)
	}
	if err == nil {
		f.finish(ctx, x.rest)
	}
	return err
}

func (x *exchange) answered(response kmsg.Response, err error) {
	if next := x.handle(response, err); next != nil {
		x.client.Start(next, x.answered)
	}
}

// handle returns the next request, or ends the exchange.
func (x *exchange) handle(response kmsg.Response, err error) (next *kmsg.FetchRequest) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over {
		return nil
	}
	f := x.f
	if x.err = err; err == nil {
		f.stall.end()
		x.response = response.(*kmsg.FetchResponse)
		f.set.received.Add(recordBytes(x.response))
	}
	if err == nil && f.Prompt {
		x.rest, x.err = f.take(x.response)
		x.response = nil
		if x.err == nil && !x.rest.waits() && !x.last && f.anyReady() {
			next = f.buildIfSynced()
		}
	}
	if next == nil {
		x.over = true
		close(x.ended)
	}
	return next
}

// watch waits for the end of the exchange.
func (x *exchange) watch(ctx context.Context) error {
	f := x.f
	defer f.next.discard()
	x.check = f.Runner.NextTick(f.Runner.Now(), f.CheckEvery)
	for until := earlier(x.check, f.Runner.Now().Add(f.Timeout+f.MaxWait)); !until.IsZero(); until = x.look(ctx) {
		f.Runner.Wait(ctx, until, x.ended, f.wake.Ready())
	}
	if x.successor != nil {
		f.disconnect() // without the lock: it may fail the request in flight
		f.client = x.successor
	}
	return x.err
}

// look returns when to look again, or zero if the exchange is over. If a request does not name all partitions that are
// ready, it waits only for the grace, and then until another connection replaces this one.
func (x *exchange) look(ctx context.Context) (until time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over {
		return time.Time{}
	}
	f, now := x.f, x.f.Runner.Now()
	deadline := f.asked.Add(f.Timeout + f.MaxWait)
	switch client, failed := f.next.take(); {
	case client != nil:
		x.successor, x.err = client, errPreempted
	case ctx.Err() != nil:
		x.err = ctx.Err()
	case failed != nil:
		x.grace = now.Add(f.CheckEvery)
	case !x.grace.IsZero() && !now.Before(x.grace):
		f.dial(ctx, replacementTimeout)
		x.grace = time.Time{}
	case !now.Before(deadline):
		x.err = fmt.Errorf("broker %d did not answer a fetch within %v", f.key.leader, f.Timeout)
	case !now.Before(x.check):
		f.stall.check(f.client.Received(), int(f.MaxWait/f.CheckEvery))
		x.check = f.Runner.NextTick(now, f.CheckEvery)
	}
	if x.over = x.err != nil; x.over {
		return time.Time{}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.parts) == 0 {
		f.stall.end()
	}
	if f.urgent && !x.last {
		x.grace, x.last = now.Add(f.grace), true
	}
	return earlier(earlier(deadline, x.grace), x.check)
}

func recordBytes(response *kmsg.FetchResponse) (bytes int64) {
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			bytes += int64(len(response.Topics[i].Partitions[j].RecordBatches))
		}
	}
	return bytes
}
