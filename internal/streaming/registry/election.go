package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

func sortBrokers(brokers []cluster.Broker) {
	slices.SortFunc(brokers, func(a, b cluster.Broker) int { return int(a.ID) - int(b.ID) })
}

// Controller returns the controller, NoBroker if there is none. watch sets a watch on /controller,
// whether it exists or not.
func (r *Registry) Controller(ctx context.Context, watch bool) (cluster.BrokerID, error) {
	id, _, _, err := r.controller(ctx, watch)
	return id, err
}

func (r *Registry) controller(ctx context.Context, watch bool) (id cluster.BrokerID, version, kraftEpoch int32, err error) {
	for {
		result := r.do(ctx, zkclient.GetData(PathController, watch))
		if result.Err == nil {
			id, kraftEpoch, err = decodeController(result.Data)
			return id, result.Stat.Version, kraftEpoch, err
		}
		if !errors.Is(result.Err, ErrNoNode) {
			return cluster.NoBroker, 0, -1, fmt.Errorf("read %s: %w", PathController, result.Err)
		}
		if !watch {
			return cluster.NoBroker, 0, -1, nil
		}
		// getData sets no watch if the znode does not exist. exists does.
		result = r.do(ctx, zkclient.Exists(PathController, true))
		if errors.Is(result.Err, ErrNoNode) {
			return cluster.NoBroker, 0, -1, nil
		}
		if result.Err != nil {
			return cluster.NoBroker, 0, -1, fmt.Errorf("watch %s: %w", PathController, result.Err)
		}
	}
}

// ElectController tries to make this broker the controller, and reports whether it won. If it did
// not, current is the controller, or NoBroker if that is unknown. Then the caller tries again when
// its watch on /controller fires.
func (r *Registry) ElectController(ctx context.Context, self cluster.BrokerID, nowMs int64) (fence Fence, won bool, current cluster.BrokerID, err error) {
	current, err = r.Controller(ctx, true)
	if err != nil || current != cluster.NoBroker {
		return Fence{}, false, current, err
	}
	epoch, version, err := r.controllerEpoch(ctx)
	if err != nil {
		return Fence{}, false, cluster.NoBroker, err
	}
	return r.claimController(ctx, self, nowMs, Fence{epoch, version})
}

// Incumbent returns the registration and the fence of a controller. A broker needs them to watch
// the controller, and to depose it when its process has died. Incumbent returns ErrControllerMoved
// if the controller has changed since the caller read /controller. The caller's watch has fired
// then.
func (r *Registry) Incumbent(ctx context.Context, id cluster.BrokerID) (cluster.Broker, Fence, error) {
	ops := []Op{{Kind: OpGet, Path: PathControllerEpoch}, {Kind: OpGet, Path: PathController}, {Kind: OpGet, Path: BrokerPath(id)}}
	results := r.Execute(ctx, nil, ops)
	for i := range results {
		if results[i].Err != nil {
			return cluster.Broker{}, Fence{}, fmt.Errorf("read %s: %w", ops[i].Path, results[i].Err)
		}
	}
	current, _, controllerErr := decodeController(results[1].Data)
	epoch, epochErr := decodeControllerEpoch(results[0].Data)
	broker, brokerErr := BrokerFromResult(id, &results[2])
	if err := errors.Join(controllerErr, epochErr, brokerErr); err != nil {
		return cluster.Broker{}, Fence{}, err
	}
	// An election writes both znodes in one transaction, so equal zxids mean that they are from the
	// same election.
	if current != id || results[0].Mzxid != results[1].Czxid {
		return cluster.Broker{}, Fence{}, ErrControllerMoved
	}
	return broker, Fence{epoch, results[0].Version}, nil
}

// DeposeController replaces a controller whose process has died, but whose session has not ended
// yet. incumbent is the fence from Incumbent, which must have been read before the process died.
// Every election changes /controller_epoch, so the transaction fails if there has been one since
// then. The version of /controller would not show it: each new ephemeral znode has version 0.
func (r *Registry) DeposeController(
	ctx context.Context, self cluster.BrokerID, nowMs int64, incumbent Fence,
) (fence Fence, won bool, current cluster.BrokerID, err error) {
	return r.claimController(ctx, self, nowMs, incumbent, zkclient.Delete(PathController, AnyVersion))
}

// claimController creates /controller and raises the controller epoch in one transaction, which
// begins with first. It fails if there has been an election since last.
func (r *Registry) claimController(
	ctx context.Context, self cluster.BrokerID, nowMs int64, last Fence, first ...zkclient.Op,
) (fence Fence, won bool, current cluster.BrokerID, err error) {
	next := last.Epoch + 1
	result := r.do(ctx, zkclient.Multi(append(first,
		zkclient.CreateEphemeral(PathController, encodeController(self, nowMs)),
		zkclient.SetData(PathControllerEpoch, fmt.Appendf(nil, "%d", next), last.Version))...))
	switch {
	case result.Err == nil:
		return Fence{next, result.Results[len(result.Results)-1].Stat.Version}, true, self, nil
	case errors.Is(result.Err, ErrNodeExists), errors.Is(result.Err, ErrBadVersion), errors.Is(result.Err, ErrNoNode):
		return r.checkElection(ctx, self, next)
	}
	return Fence{}, false, cluster.NoBroker, fmt.Errorf("elect the controller: %w", result.Err)
}

// checkElection finds out why an election failed. If this broker is the controller and the epoch is
// the one that it wrote, then it has won, and the response was lost.
func (r *Registry) checkElection(ctx context.Context, self cluster.BrokerID, wanted cluster.ControllerEpoch) (Fence, bool, cluster.BrokerID, error) {
	current, err := r.Controller(ctx, true)
	if err != nil || current != self {
		return Fence{}, false, current, err
	}
	epoch, version, err := r.controllerEpoch(ctx)
	if err != nil || epoch != wanted {
		return Fence{}, false, current, err
	}
	return Fence{epoch, version}, true, self, nil
}

func (r *Registry) controllerEpoch(ctx context.Context) (cluster.ControllerEpoch, int32, error) {
	for {
		result := r.do(ctx, zkclient.GetData(PathControllerEpoch, false))
		if result.Err == nil {
			epoch, err := decodeControllerEpoch(result.Data)
			return epoch, result.Stat.Version, err
		}
		if !errors.Is(result.Err, ErrNoNode) {
			return 0, 0, fmt.Errorf("read %s: %w", PathControllerEpoch, result.Err)
		}
		err := r.do(ctx, zkclient.Create(PathControllerEpoch, []byte("0"), zkclient.Persistent)).Err
		if err != nil && !errors.Is(err, ErrNodeExists) {
			return 0, 0, fmt.Errorf("create %s: %w", PathControllerEpoch, err)
		}
	}
}

// ResignController deletes /controller if it still belongs to the caller, so that another broker is
// elected (KafkaController.triggerControllerMove).
func (r *Registry) ResignController(ctx context.Context, fence Fence) error {
	result := r.Execute(ctx, &fence, []Op{{Kind: OpDelete, Path: PathController, Version: AnyVersion}})[0]
	if result.Err == nil || errors.Is(result.Err, ErrNoNode) || errors.Is(result.Err, ErrControllerMoved) {
		return nil
	}
	return fmt.Errorf("delete %s: %w", PathController, result.Err)
}

// ReleaseController deletes a /controller that names this broker although it is not the controller,
// because it could not delete it when it resigned. It does so only if the znode belongs to the
// current session. A znode of an earlier session ends with that session.
func (r *Registry) ReleaseController(ctx context.Context, self cluster.BrokerID) error {
	_, fence, err := r.Incumbent(ctx, self) // read first, so that the deletion fails if there is another election
	if errors.Is(err, ErrControllerMoved) || errors.Is(err, ErrNoNode) {
		return nil // the caller's watch has fired
	}
	if err != nil {
		return err
	}
	result := r.do(ctx, zkclient.Exists(PathController, false))
	switch {
	case errors.Is(result.Err, ErrNoNode):
		return nil
	case result.Err != nil:
		return fmt.Errorf("read %s: %w", PathController, result.Err)
	case result.Stat.EphemeralOwner != r.store.Load().Session().ID:
		return nil
	}
	return r.ResignController(ctx, fence)
}

// SetupFeature writes /feature as a controller with protocol 3.3 or later does, and keeps the
// finalized features.
func (r *Registry) SetupFeature(ctx context.Context) error {
	for {
		result := r.do(ctx, zkclient.GetData(PathFeature, false))
		var err error
		switch {
		case errors.Is(result.Err, ErrNoNode):
			err = r.do(ctx, zkclient.Create(PathFeature, encodeFeature(&Feature{Enabled: true}), zkclient.Persistent)).Err
		case result.Err != nil:
			return fmt.Errorf("read %s: %w", PathFeature, result.Err)
		default:
			feature, decodeErr := DecodeFeature(result.Data)
			if decodeErr != nil {
				return decodeErr
			}
			if feature.Enabled {
				return nil
			}
			feature.Enabled = true
			err = r.do(ctx, zkclient.SetData(PathFeature, encodeFeature(&feature), result.Stat.Version)).Err
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrNodeExists) && !errors.Is(err, ErrBadVersion) {
			return fmt.Errorf("write %s: %w", PathFeature, err)
		}
	}
}

// Feature returns /feature and its version, which is the epoch of the finalized features. The
// version is -1 if the znode does not exist. watch sets a watch in both cases.
func (r *Registry) Feature(ctx context.Context, watch bool) (Feature, int32, error) {
	results := r.Execute(ctx, nil, []Op{{Kind: OpExists, Path: PathFeature, Watch: watch}, {Kind: OpGet, Path: PathFeature}})
	if errors.Is(results[1].Err, ErrNoNode) {
		return Feature{}, -1, nil
	}
	if results[1].Err != nil {
		return Feature{}, -1, fmt.Errorf("read %s: %w", PathFeature, results[1].Err)
	}
	feature, err := DecodeFeature(results[1].Data)
	return feature, results[1].Version, err
}
