package broker

import (
	"slices"
	"strconv"
	"strings"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// A broker's metrics have the names that the JMX exporter gives to Apache Kafka's, because
// dashboards and alert rules use them. Only traffic and times are counted as they happen. The other
// metrics are computed when a client asks for them, and cost nothing in between. Metrics that this
// broker cannot have, such as the size of a Java heap, are left out.

func gauge(name string, value int64, labels ...metric.Label) metric.Metric {
	return metric.Metric{Name: name, Value: float64(value), Labels: labels}
}

func counter(name string, value int64, labels ...metric.Label) metric.Metric {
	return metric.Metric{Name: name, Kind: metric.Counter, Value: float64(value), Labels: labels}
}

func oneIf(yes bool) int64 {
	if yes {
		return 1
	}
	return 0
}

// Metrics returns the broker's current metrics. It may be called once Start has returned.
func (b *Broker) Metrics() []metric.Metric {
	list := append(b.summedMetrics(), b.partitionMetrics(true)...)
	if b.speaksForCluster() {
		list = append(list, b.report.read()...)
	}
	return list
}

// BriefMetrics is Metrics without the series for each group and partition, and for the topics of other brokers. It asks
// no other broker, and only counts this broker's own replicas and groups.
func (b *Broker) BriefMetrics() []metric.Metric {
	return append(b.summedMetrics(), b.partitionMetrics(false)...)
}

func (b *Broker) summedMetrics() []metric.Metric {
	return slices.Concat(b.handlers.Metrics(), b.server.Metrics(), b.controller.Metrics(), b.logs.Metrics(),
		b.isrMetrics(), b.clusterMetrics(), b.groupMetrics(), b.stateMetrics(), b.witnessMetrics(), b.serviceAddressMetrics(),
		b.admissionMetrics(),
		b.tier.Metrics(), b.standby.Metrics())
}

// Kafka's numbers for the state of a broker.
const (
	running  = 3
	stopping = 6 // PENDING_CONTROLLED_SHUTDOWN
)

func (b *Broker) stateMetrics() []metric.Metric {
	state := int64(running)
	if b.stopping.Load() {
		state = stopping
	}
	return []metric.Metric{
		gauge("kafka_server_kafkaserver_brokerstate", state),
		gauge("kafka_log_logmanager_offlinelogdirectorycount", int64(b.failed.count())),
	}
}

// partitionMetrics returns the metrics of the partitions that this broker hosts: their sums, and those of each if wanted.
func (b *Broker) partitionMetrics(ofEach bool) []metric.Metric {
	var list []metric.Metric
	var count, leading, under, underMinimum int64
	for _, log := range b.logs.All() {
		p, hosted := b.replicas.Describe(log.TopicPartition())
		if !hosted {
			continue
		}
		count++
		minimum := int(log.Config().MinInsyncReplicas)
		replicas, inSync := 0, 0
		if p.IsLeader {
			leading++
			replicas, inSync = len(p.Replicas), len(p.ISR)
		}
		under += oneIf(inSync < replicas)
		underMinimum += oneIf(p.IsLeader && inSync < minimum)
		if !ofEach {
			continue
		}
		labels := partitionLabels(p.TP)
		add := func(name string, value int64) { list = append(list, gauge(name, value, labels...)) }
		add("kafka_log_log_size", log.Size())
		add("kafka_log_log_logstartoffset", int64(p.LogStart))
		add("kafka_log_log_logendoffset", int64(p.LogEnd))
		add("kafka_cluster_partition_replicascount", int64(replicas))
		add("kafka_cluster_partition_insyncreplicascount", int64(inSync))
		add("kafka_cluster_partition_underreplicated", oneIf(inSync < replicas))
		add("kafka_cluster_partition_underminisr", oneIf(p.IsLeader && inSync < minimum))
		add("kafka_cluster_partition_atminisr", oneIf(p.IsLeader && inSync == minimum))
	}
	return append(list,
		gauge("kafka_server_replicamanager_partitioncount", count),
		gauge("kafka_server_replicamanager_leadercount", leading),
		gauge("kafka_server_replicamanager_underreplicatedpartitions", under),
		gauge("kafka_server_replicamanager_underminisrpartitioncount", underMinimum),
	)
}

// isrMetrics returns the changes of ISRs that this broker has asked for as a leader. The controller
// reports the shrinks with other causes.
func (b *Broker) isrMetrics() []metric.Metric {
	changes := b.replicas.ISRChanges()
	cause := func(value string) metric.Label { return metric.Label{Name: "cause", Value: value} }
	return []metric.Metric{
		counter("understudy_isr_shrinks_total", changes.Slow, cause("slow")),
		counter("understudy_isr_shrinks_total", changes.Silent, cause("silent")),
		counter("kafka_server_replicamanager_isrshrinks_total", changes.Slow+changes.Silent),
		counter("kafka_server_replicamanager_isrexpands_total", changes.Expanded),
	}
}

// admissionMetrics says why producers wait or retry.
func (b *Broker) admissionMetrics() (list []metric.Metric) {
	for _, rule := range admission.Rules() {
		list = append(list, counter("understudy_appends_held_total", b.replicas.HeldBy(rule), metric.Label{Name: "reason", Value: rule.Name}))
	}
	return list
}

// clusterMetrics returns the metrics of the cluster. Only the controller knows them. Other brokers
// report zeros, so that the sum over all brokers is right.
func (b *Broker) clusterMetrics() []metric.Metric {
	image, active := &metadata.Image{}, b.speaksForCluster()
	var list []metric.Metric
	if active {
		image = b.metadata.Image()
		list = brokerMetrics(image, b.config.InterBrokerListener)
	}
	return append(list,
		gauge("kafka_controller_kafkacontroller_activecontrollercount", oneIf(active)),
		gauge("kafka_controller_kafkacontroller_globaltopiccount", int64(image.TopicCount())),
		gauge("kafka_controller_kafkacontroller_globalpartitioncount", int64(image.PartitionCount())),
		gauge("kafka_controller_kafkacontroller_offlinepartitionscount", int64(image.Leadership().Leaderless)),
		gauge("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", int64(image.Leadership().Displaced)),
	)
}

// speaksForCluster reports whether this broker is the controller. One that is cut off does not learn of its successor.
func (b *Broker) speaksForCluster() bool {
	return b.controller.Active() && b.replicas.Standing() < cluster.Isolated
}

// groupMetrics counts the consumer groups that this broker coordinates, by state.
func (b *Broker) groupMetrics() []metric.Metric {
	const prefix = "kafka_coordinator_group_groupmetadatamanager_numgroups"
	states := map[string]int64{"stable": 0, "empty": 0, "dead": 0, "preparingrebalance": 0, "completingrebalance": 0, "assigning": 0, "reconciling": 0}
	var all int64
	for state, count := range b.groups.CountByState() {
		states[strings.ToLower(state)], all = count, all+count
	}
	list := []metric.Metric{gauge(prefix, all)}
	for state, count := range states {
		list = append(list, gauge(prefix+state, count))
	}
	return list
}

// Serving reports whether clients should use this broker, or why not.
func (b *Broker) Serving() (serving bool, reason string) {
	image, unresponsive := b.metadata.Image(), b.witness.Verdict().Of(b.Epoch())
	switch {
	case b.stopping.Load():
		return false, "the broker is stopping"
	case unresponsive != nil:
		return false, unresponsive.String()
	case b.replicas.Standing() >= cluster.Isolated:
		return false, "the broker is " + b.replicas.Standing().String() + ": the others may have replaced it"
	case !image.Alive(b.id):
		return false, "the controller has not listed this broker as alive yet"
	}
	return true, "serving"
}

// Ready reports whether this broker is serving, and the next one may be restarted, or why not.
//
// A broker is not ready while one of its replicas is out of sync and needed: if the partition lost
// one more broker, it would have fewer in-sync replicas than min.insync.replicas.
func (b *Broker) Ready() (ready bool, reason string) {
	if serving, reason := b.Serving(); !serving {
		return false, reason
	}
	image := b.metadata.Image()
	for _, log := range b.logs.All() {
		p, known := image.Partition(log.TopicPartition())
		if !known || slices.Contains(p.ISR, b.id) || !slices.Contains(p.Replicas, b.id) {
			continue
		}
		if minimum := int(log.Config().MinInsyncReplicas); len(p.ISR)-1 < minimum && !b.onlyGrows(log.TopicPartition(), p.ISR) {
			return false, "this broker's replica of " + log.TopicPartition().String() + " is not in sync, and the partition needs it: " +
				strconv.Itoa(len(p.ISR)) + " replicas are in sync, and min.insync.replicas is " + strconv.Itoa(minimum)
		}
	}
	return true, "ready"
}

// onlyGrows reports whether all replicas outside an ISR are being added. Then a restart is as safe as before the move.
func (b *Broker) onlyGrows(tp cluster.TopicPartition, isr []cluster.BrokerID) bool {
	p, hosted := b.replicas.Describe(tp)
	return hosted && !slices.ContainsFunc(p.Replicas, func(id cluster.BrokerID) bool {
		return !slices.Contains(isr, id) && !slices.Contains(p.Adding, id)
	})
}
