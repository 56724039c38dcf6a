package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/wire"
)

// Programs says which program each broker runs, of those that answer.
type Programs struct {
	Ours   map[int32]*interbroker.WayBack // nil if the broker has not given it to this user
	Apache map[int32]interbroker.Peer     // in ZooKeeper mode
	Others []int32                        // such as Apache's in KRaft mode
}

// ReadPrograms asks the brokers of a cluster.
func (s *ClusterState) ReadPrograms(ctx context.Context, client *Client) Programs {
	programs := Programs{Ours: map[int32]*interbroker.WayBack{}, Apache: map[int32]interbroker.Peer{}}
	answering := slices.DeleteFunc(slices.Clone(s.Brokers), func(id int32) bool { return s.Unanswered[id] != nil })
	for _, shard := range askBrokers(ctx, client, answering, func() kmsg.Request { return wire.IDRequest() }) {
		if shard.Err != nil {
			continue
		}
		id, versions := shard.Meta.NodeID, shard.Resp.(*kmsg.ApiVersionsResponse)
		switch _, ours := wire.ToldID(versions); {
		case ours:
			programs.Ours[id] = nil
		case interbroker.InZooKeeperMode(versions):
			settings := map[string]string{}
			for name, setting := range s.Settings[id] {
				settings[name] = setting.MaybeValue()
			}
			programs.Apache[id] = interbroker.PeerOf(versions, settings)
		default:
			programs.Others = append(programs.Others, id)
		}
	}
	for _, shard := range askBrokers(ctx, client, slices.Collect(maps.Keys(programs.Ours)), wayBackRequest) {
		if shard.Err != nil {
			continue
		}
		value, _ := cluster.Tagged(&shard.Resp.(*kmsg.DescribeClusterResponse).UnknownTags, interbroker.WayBackTag)
		if report := new(interbroker.WayBack); json.Unmarshal(value, report) == nil {
			programs.Ours[shard.Meta.NodeID] = report
		}
	}
	return programs
}

func wayBackRequest() kmsg.Request {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(interbroker.WayBackTag, nil)
	return request
}

// Require returns an error if a broker is too old for the version of a request that has a feature. The client library
// would send an older version without it, and so ask for something else.
func (c *Client) Require(ctx context.Context, key kmsg.Key, version int16, feature string) error {
	known, err := c.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	versions := func() kmsg.Request {
		return &kmsg.ApiVersionsRequest{ClientSoftwareName: "understudy", ClientSoftwareVersion: "1"} // without them, no list comes
	}
	for _, shard := range askBrokers(ctx, c, known.Brokers.NodeIDs(), versions) {
		if shard.Err == nil && interbroker.Served(shard.Resp.(*kmsg.ApiVersionsResponse), key) < version {
			return Refused(kerr.UnsupportedVersion,
				fmt.Sprintf("broker %d runs a version of Kafka that does not support %s", shard.Meta.NodeID, feature))
		}
	}
	return nil
}
