package registry

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// LatestBroker returns a broker's registration. Its epoch is UnknownBrokerEpoch if there is none.
func (r *Registry) LatestBroker(ctx context.Context, id cluster.BrokerID) (cluster.Broker, error) {
	result := r.latest(ctx, BrokerPath(id))
	switch {
	case errors.Is(result.Err, ErrNoNode):
		return cluster.Broker{ID: id, Epoch: cluster.UnknownBrokerEpoch}, nil
	case result.Err != nil:
		return cluster.Broker{}, fmt.Errorf("read %s: %w", BrokerPath(id), result.Err)
	}
	broker, _ := DecodeBroker(id, result.Data) // the epoch of an unreadable one counts, too
	broker.Epoch = cluster.BrokerEpoch(result.Stat.Czxid)
	return broker, nil
}

// LatestControllerEpoch returns the epoch of the latest election of a controller, or 0 if there was
// none.
func (r *Registry) LatestControllerEpoch(ctx context.Context) (cluster.ControllerEpoch, error) {
	result := r.latest(ctx, PathControllerEpoch)
	switch {
	case errors.Is(result.Err, ErrNoNode):
		return 0, nil
	case result.Err != nil:
		return 0, fmt.Errorf("read %s: %w", PathControllerEpoch, result.Err)
	}
	return decodeControllerEpoch(result.Data)
}

// latest is Synced for a request that reads one znode and must not wait in line, as in a failover. It takes one
// round trip to the member.
func (r *Registry) latest(ctx context.Context, path string) zkclient.Result {
	for {
		results := r.store.Load().DoAll(ctx, []zkclient.Op{zkclient.Sync(path), zkclient.GetData(path, false)})
		if err := results[0].Err; err != nil {
			results[1].Err = err
		}
		if !errors.Is(results[1].Err, zkclient.ErrConnectionLoss) || ctx.Err() != nil {
			return results[1]
		}
	}
}
