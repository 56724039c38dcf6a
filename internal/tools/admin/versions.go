package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/release"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
)

// ReadVersions returns the version of understudy of each broker that tells it. Apache's brokers do not, nor do early
// builds of ours.
func (s *ClusterState) ReadVersions(ctx context.Context, client *Client) map[int32]string {
	answering := slices.DeleteFunc(slices.Clone(s.Brokers), func(id int32) bool { return s.Unanswered[id] != nil })
	versions := map[int32]string{}
	for _, shard := range askBrokers(ctx, client, answering, versionRequest) {
		if shard.Err != nil {
			continue
		}
		if value, told := cluster.Tagged(&shard.Resp.(*kmsg.DescribeClusterResponse).UnknownTags, interbroker.VersionTag); told {
			versions[shard.Meta.NodeID] = string(value)
		}
	}
	return versions
}

func versionRequest() kmsg.Request {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(interbroker.VersionTag, nil)
	return request
}

// ShownVersion returns the member's version of understudy, or "ZooKeeper" with Apache's version, or release.Unknown.
func (c *MemberState) ShownVersion() string {
	if c.Version != "" && !strings.Contains(c.Version, "understudy") {
		number, _, _ := strings.Cut(c.Version, "-") // a commit follows
		return "ZooKeeper " + number
	}
	return cmp.Or(c.Release, release.Unknown)
}
