// Package kafkaversion reads and compares the versions of Apache Kafka, as its settings spell them.
package kafkaversion

import (
	"fmt"
	"strconv"
	"strings"
)

// Version is a minor version of Kafka, as 100 × major + minor. The zero value is unknown.
type Version int

const (
	// Newest is the last version with ZooKeeper mode.
	Newest Version = 309
	// OldestPeer is the first version whose brokers share a cluster with ours. It has topic ids, and its followers
	// find diverging logs by their fetches.
	OldestPeer Version = 208
	// Features is the first version whose registrations have the present format (KIP-584).
	Features Version = 207
	// OldestSource is the first version whose stopped cluster is taken over.
	OldestSource Version = 101
	// Kafka3 has removed several keys, and writes no old message format.
	Kafka3 Version = 300
	// Batches is the first version with message format 2.
	Batches Version = 11
)

// The keys whose values are versions.
const (
	ProtocolKey     = "inter.broker.protocol.version"
	BrokerFormatKey = "log.message.format.version"
	TopicFormatKey  = "message.format.version"
)

// Parse reads a version such as 2.8, 2.8.1, 2.8-IV1 or 0.10.2. It returns 0 for any other text.
func Parse(text string) Version {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "-IV")
	var numbers []Version
	for part := range strings.SplitSeq(strings.TrimSuffix(text, "."), ".") {
		number, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return 0
		}
		numbers = append(numbers, Version(number))
	}
	if len(numbers) < 2 {
		return 0
	}
	return 100*numbers[0] + min(numbers[1], 99)
}

func (v Version) String() string { return fmt.Sprintf("%d.%d", int(v)/100, int(v)%100) }

// Before reports whether v is known, and older than other.
func (v Version) Before(other Version) bool { return v != 0 && v < other }
