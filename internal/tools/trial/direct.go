package trial

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// direct is a client that sends each request once, to the broker that the caller names, and waits
// for a short time only.
type direct struct {
	client  *kgo.Client
	ids     []int32 // of all brokers
	timeout time.Duration
}

func newDirect(bootstrap []string, clientID string, timeout time.Duration) (direct, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ClientID(clientID),
		kgo.RequestRetries(0), kgo.DialTimeout(timeout), kgo.RequestTimeoutOverhead(2*timeout))
	return direct{client: client, timeout: timeout}, err
}

// inTurn returns the broker to ask after a number of failures.
func (d *direct) inTurn(failures int) int32 { return d.ids[failures%len(d.ids)] }

// at returns a broker for the method RequestWith of a request.
func (d *direct) at(id int32) kmsg.Requestor {
	return boundedBroker{d.client.Broker(int(id)), d.timeout}
}

type boundedBroker struct {
	broker  *kgo.Broker
	timeout time.Duration
}

func (i boundedBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, i.timeout)
	defer cancel()
	return i.broker.Request(ctx, request)
}
