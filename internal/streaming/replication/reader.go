package replication

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// nearReaderLocked returns the other replica from which the consumer should read the partition, nil
// if there is none. It uses the racks and live brokers of the metadata that clients see, because
// the response can only name a broker that has the consumer's listener.
func (op *fetchOp) nearReaderLocked(h *hosted, offset cluster.Offset) *cluster.BrokerID {
	rack := op.request.NearRack
	if rack == "" || op.isFollower() || !h.replica.IsLeader() {
		return nil
	}
	image := op.m.config.Metadata.Image()
	state, known := image.Partition(h.tp)
	if !known {
		return nil
	}
	id, found := h.replica.NearReader(offset, func(id cluster.BrokerID) bool {
		broker, alive := image.Broker(id)
		return alive && broker.Rack == rack && slices.Contains(state.Replicas, id) &&
			slices.ContainsFunc(broker.Endpoints, func(e cluster.Endpoint) bool { return e.Listener == op.request.Listener })
	})
	if !found {
		return nil
	}
	return &id
}

// leavesReaderBehindLocked reports whether a consumer was sent to this follower, which is no longer in sync. Without an
// error, the consumer would return to the leader only after minutes.
func (op *fetchOp) leavesReaderBehindLocked(h *hosted) bool {
	if op.request.NearRack == "" || h.replica.IsLeader() {
		return false
	}
	state, known := op.m.config.Metadata.Image().Partition(h.tp)
	return known && !slices.Contains(state.ISR, op.m.config.Self)
}
