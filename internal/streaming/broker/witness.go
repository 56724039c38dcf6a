package broker

import (
	"context"
	"path/filepath"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/witness"
)

func (b *Broker) newWitness() *witness.Witness {
	return witness.New(witness.Config{
		Self: b.id, Epoch: b.Epoch, Timeout: b.config.SilenceTimeout, Listener: b.config.InterBrokerListener,
		Network: b.outside.Network, FailedDials: b.failedDials, Registry: b.registry, Runner: b.outside.NewRunner(), Logger: b.logger,
		Connected:         b.hasEnsemble,
		Controller:        func() cluster.BrokerID { return b.metadata.Image().ControllerID() },
		LongestWrite:      b.replicas.LongestWrite,
		TakeLongestSync:   b.logs.TakeLongestSync,
		DeviceWork:        b.deviceWork,
		FullDirectory:     b.logs.Full,
		OnVerdict:         b.setVerdict,
		Stalled:           b.replicas.Stalled,
		Unconnected:       b.controller.Unconnected,
		Lacks:             b.outside.Lacks,
		Controls:          b.controller.Active,
		OnBrokerStart:     b.discardProducerIDs,
		OnStanding:        b.setStanding,
		OnListed:          b.replicas.ConfirmByPeers,
		ReplaceController: b.controller.Replace,
		OnBrokenLinks:     b.controller.SetBrokenLinks,
		FreeReaders:       func() { b.server.DisconnectReaders() },
		FreeClients:       b.freeClients,
		Reconnect:         b.outside.Reconnect,
	})
}

// tryConnection has the witness find out, and report, whether this broker can work with another one.
func (b *Broker) tryConnection(id cluster.BrokerID) {
	if endpoint, err := b.peers.Endpoint(id); err == nil {
		b.failedDials.Add(endpoint)
	}
}

// ensembleForPeers lets a broker whose disk hangs find the others. It still has to get producer ids and metadata.
type ensembleForPeers struct{ b *Broker }

func (e ensembleForPeers) Needed() bool {
	return e.b.replicas.Standing() == cluster.Excluded && e.b.witness.DiskHangs() // the pool is older than the witness
}

func (e ensembleForPeers) Brokers() []cluster.Broker { return e.b.witness.Brokers() }

func (e ensembleForPeers) Controller(ctx context.Context) (cluster.BrokerID, error) {
	return e.b.registry.Controller(ctx, false)
}

func (b *Broker) hasEnsemble() bool { return b.session.Client().State() == zkclient.Connected }

func (b *Broker) setVerdict(verdict journal.Verdict) {
	b.controller.SetVerdict(verdict)
	full := map[cluster.BrokerID]func(cluster.TopicPartition) bool{}
	for _, found := range verdict {
		if found.Full {
			full[found.Broker] = found.Replicas.Set()
		}
	}
	if len(full) == 0 {
		b.replicas.SetFullReplicas(nil)
		return
	}
	// Without an ensemble, this broker would not learn that there is room again.
	b.replicas.SetFullReplicas(func(id cluster.BrokerID, tp cluster.TopicPartition) bool {
		return full[id] != nil && full[id](tp) && b.hasEnsemble()
	})
}

func (b *Broker) discardProducerIDs() {
	if b.producerIDs != nil { // the simulator has its own
		b.producerIDs.Discard()
	}
}

// setStanding closes the clients' connections when the broker steps aside. The clients would otherwise wait for
// requests that cannot succeed, until their own timeouts.
func (b *Broker) setStanding(standing cluster.Standing, lease time.Duration, silent []cluster.BrokerID) {
	before := b.replicas.Standing()
	b.replicas.SetStanding(standing, lease, silent...)
	switch {
	case before >= cluster.Isolated:
	case standing == cluster.Isolated:
		b.server.DisconnectOrderly()
	case standing == cluster.Excluded:
		b.server.Disconnect()
	}
}

// freeClients closes their connections again. Under Apache's controller this broker stays the leader, and that would not help.
func (b *Broker) freeClients() {
	if b.replicas.Standing() == cluster.Excluded {
		b.server.Disconnect()
	}
}

func (b *Broker) witnessMetrics() []metric.Metric {
	counts := map[journal.Cause]int64{}
	for _, found := range b.witness.Verdict() {
		counts[found.Cause()]++
	}
	list := []metric.Metric{
		gauge("understudy_broker_standing", int64(b.replicas.Standing())), gauge("understudy_unreachable_brokers", int64(b.witness.Unreachable())),
	}
	for _, cause := range []journal.Cause{journal.Silent, journal.DiskHung} {
		list = append(list, gauge("understudy_unresponsive_brokers", counts[cause], metric.Label{Name: "cause", Value: string(cause)}))
	}
	return list
}

// findDevices notes the devices of the log directories while these answer.
func (b *Broker) findDevices() {
	b.devices = map[string]vfs.Device{}
	for _, dir := range b.config.LogDirs {
		b.devices[filepath.Clean(dir)] = vfs.DeviceOf(dir)
	}
}

func (b *Broker) deviceWork(directory string) vfs.DeviceWork {
	for dir, device := range b.devices {
		if dir == directory || len(b.devices) == 1 { // for a log that is being created, the text names all directories
			return device.Work()
		}
	}
	return vfs.DeviceWork{}
}
