package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// pathCordoned has an ephemeral znode for each broker whose log directories are all in cordoned.log.dirs (KIP-1066).
// Only the broker itself can tell that.
const pathCordoned = "/understudy/cordoned"

// SetCordoned says whether a broker takes no new replicas. It replaces the znode of an earlier session.
func (r *Registry) SetCordoned(ctx context.Context, id cluster.BrokerID, cordoned bool) error {
	path := pathCordoned + "/" + strconv.Itoa(int(id))
	err := r.do(ctx, zkclient.Delete(path, AnyVersion)).Err
	if cordoned && (err == nil || errors.Is(err, ErrNoNode)) {
		if err = r.ensure(ctx, []string{pathOwn, pathCordoned}); err == nil {
			err = r.do(ctx, zkclient.CreateEphemeral(path, nil)).Err
		}
	}
	if err != nil && !errors.Is(err, ErrNoNode) && !errors.Is(err, ErrNodeExists) {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Cordoned returns the running brokers that take no new replicas.
func (r *Registry) Cordoned(ctx context.Context) ([]cluster.BrokerID, error) {
	return r.brokersBelow(ctx, pathCordoned)
}
