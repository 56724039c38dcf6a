package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
)

// ErrOtherCluster means that an address which a cluster has named leads to another cluster from this machine. That is
// common with localhost.
var ErrOtherCluster = errors.New("another cluster")

// Ensemble says how to reach the ensemble of a cluster.
type Ensemble struct {
	zkclient.Config
	ClusterID string // of the brokers that have named it; "": the user has named it
}

// Connect begins a session, unless the ensemble is that of another cluster.
func (e Ensemble) Connect(ctx context.Context) (*zkclient.Client, error) {
	session, err := zkclient.Connect(ctx, e.Config)
	if err != nil || e.ClusterID == "" {
		return session, err
	}
	id, err := registry.New(session, slog.New(slog.DiscardHandler)).KnownClusterID(ctx)
	if err == nil && id != e.ClusterID {
		err = fmt.Errorf("the brokers name the coordinators %s, which on this machine are those of %w (id %q, not %q): "+
			"set zookeeper.connect in a profile", e.Servers, ErrOtherCluster, id, e.ClusterID)
	}
	if err != nil {
		_ = session.Close() // otherwise the session ends by its timeout
		return nil, err
	}
	return session, nil
}

// meet learns from the first seed which brokers are silent. It returns an error if that seed sends clients to another
// cluster on this machine. It ignores brokers that do not answer: the command finds that out itself.
func (c *Client) meet(ctx context.Context, seeds []string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request := func() *kmsg.MetadataRequest { return metadataRequest([]kmsg.MetadataRequestTopic{}) }
	named, err := request().RequestWith(ctx, c.Requests.SeedBrokers()[0])
	if err != nil || named.ClusterID == nil || len(named.Brokers) == 0 {
		return nil
	}
	c.dials.suspectSilent(named)
	first := named.Brokers[0]
	isSeed := func(b kmsg.MetadataResponseBroker) bool { return slices.Contains(seeds, addressOf(b)) }
	if first.Host != "localhost" && !net.ParseIP(first.Host).IsLoopback() || slices.ContainsFunc(named.Brokers, isSeed) {
		return nil
	}
	found, err := request().RequestWith(ctx, c.Requests.Broker(int(first.NodeID)))
	if err == nil && found.ClusterID != nil && *found.ClusterID != *named.ClusterID {
		return fmt.Errorf("the broker at %s sends its clients to %s, which on this machine is %w: correct its advertised.listeners",
			seeds[0], addressOf(first), ErrOtherCluster)
	}
	return nil
}
