package peers

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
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
	endpoint, found := broker.Endpoint(p.config.Listener)
	if !found {
		return Unknown
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	client, err := p.connect(ctx, endpoint, wire.ClientOptions{ClientID: p.clientID()})
	if err != nil {
		return Unknown
	}
	defer client.Close()
	request := kmsg.NewPtrDescribeConfigsRequest()
	version, err := client.NegotiateMax(ctx, request.Key(), request.MaxVersion())
	if err != nil {
		return Unknown
	}
	request.SetVersion(version)
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker.ID))
	resource.ConfigNames = []string{"broker.id"}
	request.Resources = append(request.Resources, resource)
	response, err := client.Do(ctx, request)
	if err != nil {
		return Unknown
	}
	for _, answer := range response.(*kmsg.DescribeConfigsResponse).Resources {
		switch err := kerr.ErrorForCode(answer.ErrorCode); {
		case err == nil:
			return Expected
		case errors.Is(err, kerr.InvalidRequest): // "Unexpected broker id, expected …"
			return Another
		}
	}
	return Unknown
}
