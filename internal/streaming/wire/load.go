package wire

import (
	"runtime"
	"sync"
	"time"

	"understudy/internal/platform/metric"
)

// Apache Kafka has a pool of threads that handle requests, and a queue in front of it. Here each
// connection has a goroutine that reads and handles its requests, so only processors can be short.
// The metrics of Kafka's pool and queue describe them as if each processor were a thread of the
// pool. They are computed when a client asks for them.

// purgatories are the names that Kafka gives to waiting requests, by API.
var purgatories = []struct {
	key  int16
	name string
}{{0, "Produce"}, {1, "Fetch"}, {11, "Rebalance"}, {21, "DeleteRecords"}, {43, "ElectLeader"}}

// backlog counts the requests that a server has read and not answered.
type backlog struct {
	handling int           // their handler runs, or waits for a processor
	waiting  map[int16]int // by API: for followers, records, other members or the controller
	answered int           // the response is not sent yet
}

func (c *conn) addTo(b *backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.mu.queue[c.mu.head:] {
		switch {
		case r.finished:
			b.answered++
		case r.timing.handled.Load() == 0:
			b.handling++
		default:
			b.waiting[r.Key]++
		}
	}
}

// idleness is the share of time in which processors handled no requests.
type idleness struct {
	mu    sync.Mutex
	until time.Time     // the moment of the last calculation
	busy  time.Duration // of all handlers until then
	idle  time.Duration // per processor until then
	share float64       // between the last two calculations
}

// idlePeriod is the shortest time between two calculations, however often the metrics are read.
const idlePeriod = time.Second

func (i *idleness) update(now time.Time, busy time.Duration, processors int) (share float64, idle time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if passed := now.Sub(i.until); passed >= idlePeriod {
		idle := max(passed-(busy-i.busy)/time.Duration(processors), 0)
		i.share = float64(idle) / float64(passed)
		i.until, i.busy, i.idle = now, busy, i.idle+idle
	}
	return i.share, i.idle
}

func (s *Server) loadMetrics() []metric.Metric {
	var busy time.Duration
	for _, api := range s.apis {
		busy += api.handlerTime()
	}
	processors := runtime.GOMAXPROCS(0)
	share, idle := s.idle.update(time.Now(), busy, processors)

	load, connections := backlog{waiting: map[int16]int{}}, map[string]int{}
	s.mu.Lock()
	for c := range s.mu.conns {
		connections[c.listener]++
		c.addTo(&load)
	}
	s.mu.Unlock()

	list := []metric.Metric{
		{Name: "kafka_network_requestchannel_requestqueuesize", Value: float64(max(load.handling-processors, 0))},
		{Name: "kafka_network_requestchannel_responsequeuesize", Value: float64(load.answered)},
		{Name: "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_count", Kind: metric.Counter, Value: float64(idle)},
	}
	for _, name := range []string{
		"kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent",
		"kafka_network_socketserver_networkprocessoravgidle_percent", "kafka_network_socketserver_networkprocessoravgidlepercent",
	} {
		list = append(list, metric.Metric{Name: name, Value: share})
	}
	for _, purgatory := range purgatories {
		labels := []metric.Label{{Name: "delayedOperation", Value: purgatory.name}}
		for _, name := range []string{"purgatorysize", "numdelayedoperations"} {
			list = append(list, metric.Metric{
				Name: "kafka_server_delayedoperationpurgatory_" + name, Value: float64(load.waiting[purgatory.key]), Labels: labels,
			})
		}
	}
	for listener, count := range connections {
		labels := []metric.Label{{Name: "listener", Value: listener}, {Name: "networkProcessor", Value: "0"}}
		list = append(list, metric.Metric{Name: "kafka_server_socket_server_metrics_connection_count", Value: float64(count), Labels: labels})
	}
	return list
}
