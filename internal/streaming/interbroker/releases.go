// Package interbroker knows the releases of Apache Kafka next to which a broker can run: which requests their brokers
// serve, which stored formats they read, and how their clusters move to understudy. It has no state.
//
// Brokers of understudy always speak 3.9 among themselves. inter.broker.protocol.version cannot choose the versions of
// requests, because most files lack it: it then is that of the program. So each connection asks the other side.
package interbroker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/kafkaversion"
)

// Format is something that a cluster can store, and that not every release reads. Brokers write it only for a feature
// that needs it. All other znodes, records and files have the formats of kafkaversion.OldestPeer.
type Format string

// The values are part of WayBack's JSON.
const (
	TokenOfOtherOwner Format = "token"       // version 3 of a delegation token's znode (KIP-373)
	ConsumerGroup     Format = "group"       // keys in __consumer_offsets that Kafka skips since KIP-915
	TransactionEpochs Format = "transaction" // version 1 of a value in __transaction_state (KIP-890, KIP-915)
	TieredTopic       Format = "tier"        // records that are only in remote storage (KIP-405)
	StrayFolder       Format = "stray"       // a folder *-stray in a log directory; 3.6.0 does not start with one
)

// requests are the columns of release.serves.
var requests = [...]kmsg.Key{
	kmsg.Fetch, kmsg.ListOffsets, kmsg.LeaderAndISR, kmsg.UpdateMetadata, kmsg.StopReplica,
	kmsg.AlterPartition, kmsg.AllocateProducerIDs, kmsg.AddPartitionsToTxn,
}

type versions [len(requests)]int16

// none is the version of a request that is not served.
const none = -1

type release struct {
	version kafkaversion.Version
	serves  versions // the newest version of each request
	reads   []Format // those that the release before it does not
}

var releases = []release{
	{208, versions{12, 6, 5, 7, 3, 0, none, 3}, nil},
	{300, versions{12, 7, 5, 7, 3, 0, 0, 3}, nil},
	{301, versions{13, 7, 5, 7, 3, 0, 0, 3}, nil},
	{302, versions{13, 7, 6, 7, 3, 1, 0, 3}, nil},
	{303, versions{13, 7, 6, 7, 3, 2, 0, 3}, []Format{TokenOfOtherOwner}},
	{304, versions{13, 7, 7, 8, 4, 2, 0, 3}, nil},
	{305, versions{15, 8, 7, 8, 4, 3, 0, 3}, []Format{ConsumerGroup, TransactionEpochs}},
	{306, versions{15, 8, 7, 8, 4, 3, 0, 4}, []Format{TieredTopic}},
	{307, versions{16, 8, 7, 8, 4, 3, 0, 4}, []Format{StrayFolder}},
	{308, versions{16, 8, 7, 8, 4, 3, 0, 5}, nil},
	{309, versions{17, 9, 7, 8, 4, 3, 0, 5}, nil},
}

// ReleaseOf returns the newest release whose requests a broker serves, by its answer to ApiVersions. It returns 0 for
// a broker before kafkaversion.OldestPeer, and for one that is not in ZooKeeper mode.
func ReleaseOf(answer *kmsg.ApiVersionsResponse) (newest kafkaversion.Version) {
	for _, r := range releases {
		for i, key := range requests {
			if Served(answer, key) < r.serves[i] {
				return newest
			}
		}
		newest = r.version
	}
	return newest
}

// InZooKeeperMode reports whether a broker takes the requests of that mode's controller.
func InZooKeeperMode(answer *kmsg.ApiVersionsResponse) bool {
	return Served(answer, kmsg.LeaderAndISR) != none
}

// Served returns the newest version of a request in an answer to ApiVersions, or -1.
func Served(answer *kmsg.ApiVersionsResponse, key kmsg.Key) int16 {
	for i := range answer.ApiKeys {
		if answer.ApiKeys[i].ApiKey == key.Int16() {
			return answer.ApiKeys[i].MaxVersion
		}
	}
	return none
}

// Limit returns the version in which a broker of a release gets a request that has 3.9's.
func Limit(v kafkaversion.Version, request kmsg.Request) int16 {
	column := slices.Index(requests[:], kmsg.Key(request.Key()))
	row := slices.IndexFunc(releases, func(r release) bool { return r.version == v })
	if column < 0 || row < 0 {
		return request.GetVersion()
	}
	return min(request.GetVersion(), releases[row].serves[column])
}

// Since returns the first release that reads the format.
func (f Format) Since() kafkaversion.Version {
	for _, r := range releases {
		if slices.Contains(r.reads, f) {
			return r.version
		}
	}
	return kafkaversion.Newest
}
