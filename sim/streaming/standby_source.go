package streaming

import (
	"context"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/wire"
)

// sourceKind is what the source's brokers look like to the standby.
type sourceKind int

const (
	ownSource     sourceKind = iota // it fences itself
	foreignSource                   // it takes no orders, and its coordinators continue behind the operator's fence
	oldSource                       // ... and it shows no leader epochs, and is fetched by the names of topics
	sourceKinds
)

// wayToSource is a broker's source.Network.
type wayToSource struct {
	s    *sites
	from *broker
}

func (n wayToSource) Seeds() (addresses []string, _ error) {
	for _, b := range n.s.source.brokers {
		addresses = append(addresses, hostOf(b.id)+":9092")
	}
	return addresses, nil
}

func (n wayToSource) Dial(ctx context.Context, address string, options wire.ClientOptions) (peers.Connection, error) {
	host, _, _ := net.SplitHostPort(address)
	c, err := n.from.dial(ctx, n.s.source, standbyNode, cluster.Endpoint{Host: host}, options)
	if err != nil {
		return nil, err
	}
	return sourceConnection{c.(*connection), n.s}, nil
}

// sourceConnection answers the requests of administrators itself, because a stepped broker must not get those.
type sourceConnection struct {
	*connection
	s *sites
}

func (c sourceConnection) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return c.do(ctx, request, c.Start)
}

func (c sourceConnection) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	switch asked := request.(type) {
	case *kmsg.DescribeConfigsRequest:
		done(c.describeConfigs(asked), nil)
	case *kmsg.DescribeACLsRequest:
		done(&kmsg.DescribeACLsResponse{ErrorCode: kerr.SecurityDisabled.Code}, nil)
	case *kmsg.ListGroupsRequest:
		done(&kmsg.ListGroupsResponse{}, nil)
	case *kmsg.DescribeClientQuotasRequest, *kmsg.DescribeUserSCRAMCredentialsRequest, *kmsg.DescribeDelegationTokenRequest:
		done(nil, wire.ErrNotServed)
	case *kmsg.DescribeClusterRequest:
		if c.s.kind != ownSource {
			done(nil, wire.ErrNotServed)
		} else {
			c.connection.Start(request, done)
		}
	case *kmsg.FetchRequest:
		fetch := *asked
		if fetch.MaxBytes = min(fetch.MaxBytes, 1500); c.s.kind == oldSource { // so that a backlog takes several
			fetch.Version, fetch.ReplicaState = 7, kmsg.NewFetchRequestReplicaState()
		}
		c.read(&fetch, done)
	case *kmsg.MetadataRequest, *kmsg.ListOffsetsRequest, *kmsg.ApiVersionsRequest:
		c.read(request, done)
	default:
		c.s.Fail("source-written", "the standby sends %s to its source", kmsg.NameForKey(request.Key()))
	}
}

func (c sourceConnection) read(request kmsg.Request, done func(kmsg.Response, error)) {
	c.connection.Start(request, func(response kmsg.Response, err error) {
		if c.s.kind == oldSource {
			hideEpochs(response)
		}
		done(response, err)
	})
}

func hideEpochs(response kmsg.Response) {
	switch response := response.(type) {
	case *kmsg.MetadataResponse:
		for _, t := range response.Topics {
			for i := range t.Partitions {
				t.Partitions[i].LeaderEpoch = int32(cluster.NoLeaderEpoch)
			}
		}
	case *kmsg.FetchResponse:
		for _, t := range response.Topics {
			for i := range t.Partitions {
				for batch, err := range record.All(t.Partitions[i].RecordBatches) {
					if err == nil {
						batch.SetLeaderEpoch(0)
					}
				}
			}
		}
	}
}

func (c sourceConnection) describeConfigs(request *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	response := &kmsg.DescribeConfigsResponse{}
	for _, asked := range request.Resources {
		answer := kmsg.DescribeConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}
		if config := c.s.source.topicConfig(asked.ResourceName); config.Compact {
			answer.Configs = []kmsg.DescribeConfigsResponseResourceConfig{
				{Name: "cleanup.policy", Value: new("compact")},
				{Name: "delete.retention.ms", Value: new(strconv.FormatInt(config.Compaction.DeleteRetentionMs, 10))},
			}
		}
		response.Resources = append(response.Resources, answer)
	}
	return response
}
