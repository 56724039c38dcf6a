package streaming

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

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

// withheld is what the source keeps from the standby.
type withheld struct {
	throttledUntil   time.Duration // fetches get no partitions, as from Apache's brokers above a quota
	undescribedUntil time.Duration // the login lacks DescribeConfigs
	// hidden is a topic with a Deny. That lasts until hiddenUntil, and until the standby has asked: no reader can notice an
	// ACL that comes and goes between two of its questions.
	hidden      string
	hiddenUntil time.Duration
	probed      bool
}

func (s *sites) hides(name string) bool {
	return name != "" && name == s.hidden && (s.Now() < s.hiddenUntil || !s.probed)
}

// hide applies the Deny to a response.
func (s *sites) hide(request kmsg.Request, response kmsg.Response) {
	denied := kerr.TopicAuthorizationFailed.Code
	switch response := response.(type) {
	case *kmsg.MetadataResponse:
		response.Topics = slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return s.hides(*t.Topic) })
	case *kmsg.FetchResponse:
		hidden := s.source.check.live[cluster.TopicPartition{Topic: s.hidden}]
		for _, t := range response.Topics {
			if hidden != nil && s.hides(s.hidden) && (t.Topic == s.hidden || t.TopicID == hidden.id) {
				s.probed = s.probed || !s.state.Role.IsStandby() // the check before following asks with a fetch
				for i := range t.Partitions {
					t.Partitions[i].ErrorCode, t.Partitions[i].RecordBatches = denied, nil
				}
			}
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range response.Topics {
			if s.hides(t.Topic) {
				t.Partitions[0].ErrorCode = denied
				s.probed = s.probed || request.(*kmsg.ListOffsetsRequest).ReplicaID == int32(cluster.ConsumerReplica)
			}
		}
	}
}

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
		response := &kmsg.DescribeACLsResponse{}
		if asked.ResourceType == kmsg.ACLResourceTypeTopic && c.s.hides(c.s.hidden) {
			response.Resources = []kmsg.DescribeACLsResponseResource{{ResourceName: c.s.hidden, ACLs: make([]kmsg.DescribeACLsResponseResourceACL, 1)}}
		}
		done(response, nil)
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
		if c.s.Now() < c.s.throttledUntil {
			c.throttle(done)
			return
		}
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

// throttle answers after a round trip. It ends the fetch session, which has missed this request.
func (c sourceConnection) throttle(done func(kmsg.Response, error)) {
	const pause = 100 * time.Millisecond
	c.from.stepAt(c.from.clock().Add(pause), func() {
		c.connection.Start(kmsg.NewPtrApiVersionsRequest(), func(_ kmsg.Response, err error) {
			done(&kmsg.FetchResponse{ThrottleMillis: int32(pause.Milliseconds())}, err)
		})
	})
}

func (c sourceConnection) read(request kmsg.Request, done func(kmsg.Response, error)) {
	c.connection.Start(request, func(response kmsg.Response, err error) {
		c.s.hide(request, response)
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
		if value := c.s.source.changes.stored(subject{aSetting, asked.ResourceName}); value != 0 {
			answer.Configs = append(answer.Configs, kmsg.DescribeConfigsResponseResourceConfig{
				Name: settingKey, Value: new(strconv.FormatInt(value, 10)), Source: kmsg.ConfigSourceDynamicTopicConfig,
			})
		}
		if c.s.Now() < c.s.undescribedUntil && asked.ResourceType == kmsg.ConfigResourceTypeTopic {
			answer.ErrorCode = kerr.TopicAuthorizationFailed.Code
		}
		response.Resources = append(response.Resources, answer)
	}
	return response
}
