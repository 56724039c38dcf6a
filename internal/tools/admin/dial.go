package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/journal"
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// newRequests returns a client that connects with dial, within kgo.DialTimeout. kgo applies that option only to its own
// dialer, which blames the name server whenever the time is up.
func newRequests(dial dialer, options []kgo.Opt) (*kgo.Client, *impatient, error) {
	created := make(chan struct{})
	defer close(created)
	var requests *kgo.Client
	var err error
	limited := func(ctx context.Context, network, address string) (net.Conn, error) {
		<-created // a consumer dials before NewClient returns
		ctx, cancel := context.WithTimeout(ctx, requests.OptValue(kgo.DialTimeout).(time.Duration))
		defer cancel()
		return dial(ctx, network, address)
	}
	dials := newImpatient(limited)
	requests, err = kgo.NewClient(slices.Concat([]kgo.Opt{kgo.Dialer(dials.dial)}, boundedInflation(commandBatchBytesMax), options)...)
	return requests, dials, err
}

// seedGrace is how long the other seeds get when one has answered, in addition to the time that this one took.
const seedGrace = 200 * time.Millisecond

// ping keeps the seeds that answer, and returns them. kgo sends requests for any broker to each seed in turn, and would
// wait every time for one that hangs.
func ping(requests *kgo.Client, seeds []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	if len(seeds) > 1 {
		var err error
		if seeds, err = answering(ctx, requests.SeedBrokers(), seeds); err != nil {
			return nil, err
		}
		if err := requests.UpdateSeedBrokers(seeds...); err != nil {
			return nil, err
		}
	}
	return seeds, requests.Ping(ctx)
}

// answering leaves out isolated brokers if others answer. If no seed does, it returns an error, and prefers a refused login.
func answering(ctx context.Context, brokers []*kgo.Broker, seeds []string) (answered []string, failure error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, errs, isolated := time.Now(), make([]error, len(seeds)), make([]bool, len(seeds))
	var asking sync.WaitGroup
	for i, broker := range brokers {
		asking.Go(func() {
			response, err := metadataRequest([]kmsg.MetadataRequestTopic{}).RequestWith(ctx, broker)
			if errs[i], isolated[i] = err, err == nil && troubleIn(response).Isolated; err == nil && !isolated[i] {
				time.AfterFunc(seedGrace+time.Since(began), cancel)
			} else if !isDialError(err) { // that server is there, but of little use
				time.AfterFunc(BrokerTimeout+time.Since(began), cancel)
			}
		})
	}
	asking.Wait()
	var outdated []string
	for i, err := range errs {
		switch {
		case isolated[i]:
			outdated = append(outdated, seeds[i])
		case err == nil:
			answered = append(answered, seeds[i])
		case failure == nil || errors.Is(failure, context.Canceled) || RefusesLogin(err):
			failure = err
		}
	}
	if len(answered) == 0 {
		answered = outdated
	}
	if len(answered) == 0 {
		return nil, failure
	}
	return answered, nil
}

func isDialError(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

const (
	// firstDialWait lets TCP send a lost first packet again, and ends before BrokerTimeout.
	firstDialWait = 1500 * time.Millisecond
	// laterDialWait is for an address that has been silent for longer than that.
	laterDialWait = 50 * time.Millisecond
)

// errNoAnswer is no timeout, so kgo treats it as a refusal: it asks another broker if it can, and does not try again.
var errNoAnswer = errors.New("no answer in time")

// impatient waits only once for a broker whose port drops packets. A command asks each broker many questions, and
// would wait for every one. The limits grow with the time that the other brokers need, and there is none before
// one has answered.
//
// The kernel accepts connections for a frozen process, too. So a suspect has to answer before it counts as connected.
type impatient struct {
	patient dialer
	mu      struct {
		sync.Mutex
		took        map[string]time.Duration // the latest connection to each address
		silentSince map[string]time.Time     // the first attempt since the last answer, which a refusal is, too
		suspects    []string                 // the addresses of brokers that their witnesses do not hear
	}
}

func newImpatient(patient dialer) *impatient {
	i := &impatient{patient: patient}
	i.mu.took, i.mu.silentSince = map[string]time.Duration{}, map[string]time.Time{}
	return i
}

// dial lets an attempt continue after it has given it up. If the broker is only slow, the next one gets that time.
func (i *impatient) dial(ctx context.Context, network, address string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	done, left := make(chan result), make(chan struct{})
	defer close(left)
	began := time.Now()
	late := i.begin(address, began)
	go func() {
		conn, err := i.connect(context.WithoutCancel(ctx), network, address)
		i.end(address, began, err)
		select {
		case done <- result{conn, err}:
		case <-left:
			if err == nil {
				_ = conn.Close() // nothing was written
			}
		}
	}()
	select {
	case first := <-done:
		return first.conn, first.err
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: network, Addr: namedAddress(address), Err: ctx.Err()}
	case <-late:
		return nil, &net.OpError{Op: "dial", Net: network, Addr: namedAddress(address), Err: errNoAnswer}
	}
}

// suspectSilent replaces the suspects with the silent brokers of a response. Clients may still reach these.
func (i *impatient) suspectSilent(response *kmsg.MetadataResponse) {
	if i == nil {
		return
	}
	var suspects []string
	for _, found := range troubleIn(response).Unresponsive {
		for _, b := range response.Brokers {
			if b.NodeID == int32(found.Broker) && found.Cause() == journal.Silent {
				suspects = append(suspects, addressOf(b))
			}
		}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.mu.suspects = suspects
}

func addressOf(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

func (i *impatient) connect(ctx context.Context, network, address string) (net.Conn, error) {
	i.mu.Lock()
	suspect := slices.Contains(i.mu.suspects, address)
	i.mu.Unlock()
	if suspect {
		if err := i.probe(ctx, network, address); err != nil {
			return nil, err
		}
	}
	return i.patient(ctx, network, address)
}

// probe waits for the beginning of an answer. It uses a connection of its own, because Apache's broker allows only one
// ApiVersions before a login.
func (i *impatient) probe(ctx context.Context, network, address string) error {
	conn, err := i.patient(ctx, network, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(RequestTimeout)) // if the connection has failed, so does the write
	if _, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
		_, err = conn.Read(make([]byte, 1<<12))
	}
	return err
}

// begin returns when to give up; nil: never.
func (i *impatient) begin(address string, now time.Time) <-chan time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.mu.silentSince[address].IsZero() {
		i.mu.silentSince[address] = now
	}
	var slowest time.Duration
	others := false
	for other, took := range i.mu.took {
		slowest, others = max(slowest, took), others || other != address
	}
	if !others {
		return nil
	}
	return time.After(max(firstDialWait-now.Sub(i.mu.silentSince[address]), laterDialWait) + 4*slowest)
}

func (i *impatient) end(address string, began time.Time, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err == nil {
		i.mu.took[address] = time.Since(began)
	}
	if timeout := net.Error(nil); !errors.As(err, &timeout) || !timeout.Timeout() {
		delete(i.mu.silentSince, address)
	}
}

// namedAddress is HOST:PORT in an error.
type namedAddress string

func (namedAddress) Network() string  { return "tcp" }
func (a namedAddress) String() string { return string(a) }
