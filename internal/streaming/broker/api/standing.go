package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

// unlessExcluded keeps an excluded broker from sending clients to itself. The controller may not reach it, so
// its metadata is outdated, and it gets no producer ids. After a closed connection, every client asks another broker.
// For a disk that hangs, see borrowed_metadata.go.
func (h *Handlers) unlessExcluded(key int16, handle func(*wire.Request)) func(*wire.Request) {
	if key != kmsg.Metadata.Int16() && key != kmsg.FindCoordinator.Int16() && key != kmsg.InitProducerID.Int16() {
		return handle
	}
	return func(request *wire.Request) {
		if h.partitions.replicas.Standing() == cluster.Excluded && !h.cluster.witness.DiskHangs() {
			request.ResetConnection()
			return
		}
		handle(request)
	}
}

// unlisted reports whether a broker is silent and leads nothing, so that responses omit it. Clients send many requests to
// any broker of the list, and would wait for their timeout. A broker whose disk hangs stays in the list: librdkafka 2.16
// hangs in send_offsets_to_transaction if a coordinator leaves the list before it has answered NOT_COORDINATOR.
func (h *clusterHandlers) unlisted(image *metadata.Image, id cluster.BrokerID) bool {
	silent := func(found journal.UnresponsiveBroker) bool {
		return found.Broker == id && found.Cause() == journal.Silent
	}
	return slices.ContainsFunc(h.witness.Verdict(), silent) && id != h.id && id != image.ControllerID() && !image.LeadsAny(id)
}

// isPing reports whether a request is from a witness. Others who claim that gain nothing but ApiVersions
// without a quota, and need the permission of a broker for it.
func (n *node) isPing(request *wire.Request) bool {
	return request.ClientID == witness.ClientID && request.Key == kmsg.ApiVersions.Int16() &&
		n.may(request, access.ClusterAction, access.Cluster) == nil
}
