package api

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// controlOrder drops the controller's late requests. The controller uses one connection at a time.
// After it reconnects, a request from the old connection can still arrive. UpdateMetadata,
// deletions of replicas, and LeaderAndIsr for a topic that has been deleted since do not show their
// age. Apache's brokers execute them.
type controlOrder struct {
	mu         sync.Mutex
	epoch      cluster.ControllerEpoch
	connection uint64 // the newest one with a request of that controller
}

// late reports whether a request came on a connection that its controller has replaced since. It
// does not check whether the controller itself has been replaced.
func (o *controlOrder) late(epoch int32, connection uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	controller := cluster.ControllerEpoch(epoch)
	switch {
	case controller < o.epoch:
		return false
	case controller == o.epoch && connection < o.connection:
		return true
	}
	o.epoch, o.connection = controller, connection
	return false
}

// tooLate drops a late request. No controller waits for its response. A request with wrong epochs
// does not count as the controller's: its handler refuses it.
func (h *controlHandlers) tooLate(request *wire.Request, brokerEpoch int64, controllerEpoch int32) bool {
	if h.replicas.CheckControl(cluster.BrokerEpoch(brokerEpoch), cluster.ControllerEpoch(controllerEpoch)) != nil {
		return false
	}
	if !h.order.late(controllerEpoch, request.Connection) {
		return false
	}
	h.logger.Debug("dropped a late request of the controller from an old connection", "api", request.Key, "controllerEpoch", controllerEpoch)
	request.CloseConnection()
	return true
}

// fromController is the permission for requests that only the controller sends. epochs returns this
// broker's epoch and the controller's from a request. All controllers that use protocol 2.2 or later
// send both.
func fromController[T kmsg.Request](epochs func(T) (receiver int64, controller int32)) permission {
	return func(n *node, request *wire.Request) error {
		if err := n.may(request, access.ClusterAction, access.Cluster); err != nil {
			return err
		}
		receiver, controller := epochs(request.Body.(T))
		err := n.senders.HasBeenController(cluster.ControllerEpoch(controller))
		if err == nil && cluster.BrokerEpoch(receiver) == cluster.UnknownBrokerEpoch {
			err = kerr.StaleControllerEpoch
		}
		if err == nil {
			err = n.senders.IsBroker(n.id, cluster.BrokerEpoch(receiver))
		}
		if err != nil {
			request.Warn("control request refused", "peer", fmt.Sprint(request.Address), "api", kmsg.NameForKey(request.Key),
				"controllerEpoch", controller, "brokerEpoch", receiver, "error", err)
		}
		return err
	}
}
