package peers

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/wire"
)

// Answer says which broker answers at an address.
type Answer int

// The answers.
const (
	Unknown Answer = iota // none, or one that does not show who it is
	Expected
	Another
)

// identifyTimeout is how long a broker may take to say who it is.
const identifyTimeout = time.Second

// Identify asks at the address of a broker whether that broker answers. It asks for the broker's own
// settings, which only the broker with that id describes, Apache's too. It uses the network even if
// the address is this broker's own.
func (p *Pool) Identify(ctx context.Context, broker *cluster.Broker) Answer {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	client, err := p.visit(ctx, broker)
	if err != nil {
		return Unknown
	}
	defer client.Close()
	switch _, err := settingsOf(ctx, client, broker.ID, "broker.id"); {
	case err == nil:
		return Expected
	case errors.Is(err, kerr.InvalidRequest): // "Unexpected broker id, expected …"
		return Another
	}
	return Unknown
}

// describeTimeout is how long Apache's brokers may take to describe themselves. A silent one delays a start by that.
const describeTimeout = 5 * time.Second

// Describe asks brokers of Apache Kafka for their versions, all at the same time. After an error, a description has
// what the broker has said before.
func (p *Pool) Describe(ctx context.Context, brokers []cluster.Broker) ([]interbroker.Peer, []error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	described, errs := make([]interbroker.Peer, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i := range brokers {
		asking.Go(func() { described[i], errs[i] = p.describe(ctx, &brokers[i]) })
	}
	asking.Wait()
	return described, errs
}

func (p *Pool) describe(ctx context.Context, broker *cluster.Broker) (interbroker.Peer, error) {
	client, err := p.visit(ctx, broker)
	if err != nil {
		return interbroker.Peer{}, err
	}
	defer client.Close()
	versions, err := client.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return interbroker.Peer{}, err
	}
	settings, err := settingsOf(ctx, client, broker.ID, kafkaversion.ProtocolKey, kafkaversion.BrokerFormatKey)
	return interbroker.PeerOf(versions.(*kmsg.ApiVersionsResponse), settings), err
}

// visit connects to the address in a registration.
func (p *Pool) visit(ctx context.Context, broker *cluster.Broker) (*wire.Client, error) {
	endpoint, found := broker.Endpoint(p.config.Listener)
	if !found {
		return nil, fmt.Errorf("broker %d has no listener %s", broker.ID, p.config.Listener)
	}
	return p.connect(ctx, endpoint, wire.ClientOptions{ClientID: p.clientID()})
}

// settingsOf asks a broker for some of its own settings.
func settingsOf(ctx context.Context, client *wire.Client, id cluster.BrokerID, keys ...string) (map[string]string, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	version, err := client.NegotiateMax(ctx, request.Key(), request.MaxVersion())
	if err != nil {
		return nil, err
	}
	request.SetVersion(version)
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id)), ConfigNames: keys},
	}
	response, err := client.Do(ctx, request)
	if err != nil {
		return nil, err
	}
	answers := response.(*kmsg.DescribeConfigsResponse).Resources
	if len(answers) == 0 {
		return nil, errors.New("the answer has no settings")
	}
	settings := map[string]string{}
	for _, setting := range answers[0].Configs {
		if setting.Value != nil {
			settings[setting.Name] = *setting.Value
		}
	}
	return settings, kerr.ErrorForCode(answers[0].ErrorCode)
}
