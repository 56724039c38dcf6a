// Package upgrade finds out what would keep a cluster from moving to Apache Kafka 4: old clients, and records of
// groups that Kafka 4 cannot load. It removes these records by compaction. It also finds the records that an older Kafka
// cannot load.
package upgrade

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/wire"
)

// kafka4Oldest has the oldest version that Kafka 4.2 serves, for the APIs of clients where that is not 0.
var kafka4Oldest = map[int16]int16{
	0: 3, 1: 4, 2: 1, 8: 2, 9: 1, 19: 2, 20: 1, 23: 2, 27: 1, 29: 1, 30: 1, 31: 1, 32: 1, 34: 1, 35: 1, 38: 1, 39: 1, 40: 1, 41: 1,
}

const (
	endTxn, endTxnOfKafka4 = 26, 5 // key and version

	oldClientsMax       = 1000
	oldClientIDBytesMax = 200
)

// Notes collects a cluster.Kafka4Report. The zero value is ready.
type Notes struct {
	check *offsetsCheck // only its loop uses it

	mu      sync.Mutex
	sinceMs int64
	clients map[cluster.OldClient]int64 // without LastMs, which is the value
	more    bool
	// offsets has the replicas of __consumer_offsets that offsetsCheck has read, and whether Kafka 4 can load them.
	offsets map[*commitlog.Log]bool
}

// NotingOldClients returns a handler that first notes the clients of versions that Kafka 4 has removed, or that only
// it has.
func (k *Notes) NotingOldClients(key int16, now func() time.Time, handle func(*wire.Request)) func(*wire.Request) {
	oldest := kafka4Oldest[key]
	if oldest == 0 && key != endTxn {
		return handle
	}
	return func(request *wire.Request) {
		if request.Version < oldest || key == endTxn && request.Version >= endTxnOfKafka4 {
			id := request.ClientID[:min(len(request.ClientID), oldClientIDBytesMax)]
			k.noteClient(cluster.OldClient{ID: id, Host: request.Host, Key: key, Version: request.Version}, now().UnixMilli())
		}
		handle(request)
	}
}

// Begin notes when the broker began to serve clients.
func (k *Notes) Begin(nowMs int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sinceMs = nowMs
}

func (k *Notes) noteClient(client cluster.OldClient, nowMs int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, known := k.clients[client]; !known && len(k.clients) >= oldClientsMax {
		k.more = true
		return
	}
	if k.clients == nil {
		k.clients = map[cluster.OldClient]int64{}
	}
	k.clients[client] = nowMs
}

func (k *Notes) noteOffsets(loadable map[*commitlog.Log]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.offsets = loadable
}

// Report returns the notes on clients, and on those of the logs that belong to __consumer_offsets.
func (k *Notes) Report(logs []*commitlog.Log) cluster.Kafka4Report {
	k.mu.Lock()
	defer k.mu.Unlock()
	report := cluster.Kafka4Report{SinceMs: k.sinceMs, MoreClients: k.more}
	for _, client := range slices.SortedFunc(maps.Keys(k.clients), func(a, b cluster.OldClient) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	}) {
		client.LastMs = k.clients[client]
		if client.Key == endTxn {
			report.NewTransactions = append(report.NewTransactions, client)
		} else {
			report.OldClients = append(report.OldClients, client)
		}
	}
	for _, log := range logs {
		loadable, checked := k.offsets[log]
		switch tp := log.TopicPartition(); {
		case tp.Topic != group.Topic || loadable:
		case checked:
			report.Unloadable = append(report.Unloadable, tp.Partition)
		default:
			report.Unchecked = append(report.Unchecked, tp.Partition)
		}
	}
	return report
}
