package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/metric"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

func (b *Broker) newWitness(reconnect func(cluster.Endpoint)) *witness.Witness {
	return witness.New(witness.Config{
		Self: b.id, Epoch: b.Epoch, Timeout: b.config.SilenceTimeout, Listener: b.config.InterBrokerListener,
		Network: b.outside.Network, Registry: b.registry, Runner: b.outside.NewRunner(), Logger: b.logger,
		Connected:         func() bool { return b.session.current().State() == zkclient.Connected },
		Controller:        func() cluster.BrokerID { return b.metadata.Image().ControllerID() },
		HungDirectory:     b.replicas.HungDirectory,
		OnVerdict:         b.controller.SetVerdict,
		OnStanding:        b.setStanding,
		ReplaceController: b.controller.Replace,
		Reconnect:         reconnect,
	})
}

// setStanding closes all connections when the broker steps aside. Their clients would otherwise wait for
// requests that cannot succeed, until their own timeouts.
func (b *Broker) setStanding(standing cluster.Standing, lease time.Duration) {
	before := b.replicas.Standing()
	b.replicas.SetStanding(standing, lease)
	if standing >= cluster.Isolated && before < cluster.Isolated {
		b.server.Disconnect()
	}
}

// unlessExcluded keeps an excluded broker from sending clients to itself. The controller may not reach it, so
// its metadata is outdated. After a closed connection, every client asks another broker.
func (b *Broker) unlessExcluded(key int16, handle func(*wire.Request)) func(*wire.Request) {
	if key != kmsg.Metadata.Int16() && key != kmsg.FindCoordinator.Int16() {
		return handle
	}
	return func(request *wire.Request) {
		if b.replicas.Standing() == cluster.Excluded {
			request.CloseConnection()
			return
		}
		handle(request)
	}
}

// unlistSilent removes the silent brokers that lead nothing from a response. Clients send many requests to any
// broker of the list, and would wait for their timeout.
func (h *clusterHandlers) unlistSilent(image *metadata.Image, response *kmsg.MetadataResponse) {
	if h.witness == nil {
		return
	}
	for _, found := range h.witness.Verdict() {
		if found.Cause() == journal.Silent && found.Broker != h.id && found.Broker != image.ControllerID() && !leadsAny(image, found.Broker) {
			response.Brokers = slices.DeleteFunc(response.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(found.Broker) })
		}
	}
}

func leadsAny(image *metadata.Image, id cluster.BrokerID) bool {
	for topic := range image.Topics() {
		if slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return p != nil && p.Leader == id }) {
			return true
		}
	}
	return false
}

// isPing reports whether a request is from a witness. Others who claim that gain nothing but ApiVersions
// without a quota, and need the permission of a broker for it.
func (n *node) isPing(request *wire.Request) bool {
	return request.ClientID == witness.ClientID && request.Key == kmsg.ApiVersions.Int16() &&
		n.may(request, access.ClusterAction, access.Cluster) == nil
}

// leaderPoll is how often a request to a partition's leader checks that the leader is still the same.
const leaderPoll = 50 * time.Millisecond

// whileLeading returns a context for a request to the leader of some partitions. It also ends when one of them
// has another leader: the old one may never answer.
func (n *node) whileLeading(ctx context.Context, leader cluster.BrokerID, partitions []cluster.TopicPartition) (context.Context, context.CancelFunc) {
	ctx, cancel := n.runner.WithTimeout(ctx, n.config.RequestTimeout)
	var check func()
	check = func() {
		if ctx.Err() != nil {
			return
		}
		image := n.metadata.Image()
		for _, tp := range partitions {
			if state, _ := image.Partition(tp); state.Leader != leader {
				cancel()
				return
			}
		}
		n.runner.Alarm(check).Set(n.runner.Now().Add(leaderPoll))
	}
	first := n.runner.Alarm(check)
	first.Set(n.runner.Now().Add(leaderPoll))
	return ctx, func() { first.Stop(); cancel() }
}

func (b *Broker) witnessMetrics() []metric.Metric {
	counts := map[journal.Cause]int64{}
	for _, found := range b.witness.Verdict() {
		counts[found.Cause()]++
	}
	list := []metric.Metric{gauge("understudy_broker_standing", int64(b.replicas.Standing()))}
	for _, cause := range []journal.Cause{journal.Silent, journal.DiskHung} {
		list = append(list, gauge("understudy_unresponsive_brokers", counts[cause], metric.Label{Name: "cause", Value: string(cause)}))
	}
	return list
}
