package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

func (b *Broker) newWitness() *witness.Witness {
	return witness.New(witness.Config{
		Self: b.id, Broker: witnessed{b}, Timeout: b.config.SilenceTimeout, Listener: b.config.InterBrokerListener,
		Network: b.outside.Network, FailedDials: b.failedDials, Registry: b.registry, Runner: b.outside.NewRunner(), Logger: b.logger,
	})
}

// witnessed is a witness.Broker.
type witnessed struct{ *Broker }

func (b witnessed) Local() health.Local {
	return health.Local{Epoch: b.Epoch(), Controller: b.metadata.Image().ControllerID(), Untold: b.missesController(), Connected: b.hasEnsemble()}
}

func (b witnessed) Observe() health.Tick {
	disk := health.Disk{LongestSync: b.logs.TakeLongestSync()}
	if disk.Directory, disk.WriteFor = b.replicas.LongestWrite(); disk.WriteFor > 0 {
		disk.Work = health.DeviceWork(b.deviceWork(disk.Directory))
	}
	disk.FullDirectory, disk.Full = b.logs.Full()
	produced, fetched := b.traffic.Totals()
	traffic := health.Traffic{In: produced + b.replicas.Copied(), Out: fetched}
	return health.Tick{Stalled: b.replicas.Stalled, Awaited: b.replicas.Awaited, Disk: disk, Traffic: traffic}
}

func (b witnessed) Apply(d *health.Decision) {
	for _, endpoint := range d.Reconnect {
		b.outside.Reconnect(endpoint)
	}
	if d.Flush {
		b.logs.SyncSoon()
	}
	if d.Summary != nil {
		b.controller.SetHealth(*d.Summary)
		b.setFullReplicas(d.Summary.Verdict)
	}
	steppedAside := b.replicas.Standing() >= cluster.Isolated
	b.replicas.SetStatus(d.Status)
	b.moveServiceAddresses(d.Status.Standing)
	switch standing := d.Status.Standing; { // clients would wait for requests that cannot succeed, until their own timeouts
	case standing == cluster.Isolated && !steppedAside:
		b.server.DisconnectOrderly(b.replicas.Irreplaceable)
	case standing == cluster.Excluded && (!steppedAside || d.FreeClients):
		b.server.Disconnect(b.replicas.Irreplaceable)
	case len(d.FreeReaders) > 0 && b.addresses == nil: // the holder of a service address frees them
		b.server.DisconnectReaders(b.topicsServedBy(d.FreeReaders))
	}
	if !slices.Contains(d.Status.Sick, b.id) {
		b.shedding = shedding{}
	} else if b.shedding.due(b.runner.Now(), len(b.replicas.Served())) {
		b.server.Dismiss(b.replicas.Irreplaceable)
	}
	for _, epoch := range d.Useless {
		b.controller.Replace(epoch, true)
	}
	for _, epoch := range d.Worse {
		b.controller.Replace(epoch, false)
	}
}

// topicsServedBy returns the topics whose consumers may still wait for one of some brokers. Those have lost their leaders by now.
func (b *Broker) topicsServedBy(ids []cluster.BrokerID) wire.Topics {
	silent := map[cluster.BrokerID]bool{}
	for _, id := range ids {
		silent[id] = true
	}
	served := func(p *metadata.Partition) bool {
		if p == nil {
			return false
		}
		asFollower := b.config.RackAwareReads && slices.ContainsFunc(p.Replicas, func(id cluster.BrokerID) bool { return silent[id] })
		return silent[p.Leader] || silent[p.FormerLeader] || asFollower
	}
	topics := wire.Topics{}
	for topic := range b.metadata.Image().Topics() {
		if slices.ContainsFunc(topic.Partitions, served) {
			topics.Add(topic.Name, topic.ID)
		}
	}
	return topics
}

func (b witnessed) BrokerStarted() {
	if b.producerIDs != nil { // the simulator has its own
		b.producerIDs.Discard()
	}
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

func (b *Broker) setFullReplicas(verdict journal.Verdict) {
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
	return append(list, sickMetrics(b.witness.Sick(), time.Now())...)
}

// sickMetrics name the sick brokers at each broker, because a sick one may be too slow to be scraped.
func sickMetrics(sick journal.Sickness, now time.Time) []metric.Metric {
	list := []metric.Metric{gauge("understudy_sick_brokers", int64(len(sick)))}
	for _, found := range sick {
		list = append(list, gauge("understudy_broker_sick", 1, brokerLabel(found.Broker), metric.Label{Name: "symptom", Value: string(found.Symptom)}))
	}
	for _, found := range sick {
		if !found.Until.IsZero() {
			list = append(list, gauge("understudy_sick_broker_return_seconds", int64(max(found.Until.Sub(now), 0)/time.Second), brokerLabel(found.Broker)))
		}
	}
	return list
}

func brokerLabel(id cluster.BrokerID) metric.Label {
	return metric.Label{Name: "sick_broker", Value: fmt.Sprint(id)}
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
