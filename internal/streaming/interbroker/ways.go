package interbroker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/kafkaversion"
)

// Peer describes a running broker of Apache Kafka in ZooKeeper mode.
type Peer struct {
	Release       kafkaversion.Version // see ReleaseOf
	Ancient       bool                 // its release or its protocol is known to be before kafkaversion.OldestPeer
	Protocol      kafkaversion.Version // of kafkaversion.ProtocolKey
	MessageFormat kafkaversion.Version // of kafkaversion.BrokerFormatKey
}

// PeerOf describes a broker by its answer to ApiVersions, and by those of its settings that are known.
func PeerOf(versions *kmsg.ApiVersionsResponse, settings map[string]string) Peer {
	release := ReleaseOf(versions)
	return Peer{Release: release, Ancient: release == 0, Protocol: kafkaversion.Parse(settings[kafkaversion.ProtocolKey]), MessageFormat: kafkaversion.Parse(settings[kafkaversion.BrokerFormatKey])}
}

// StopAll is the way that works for every cluster since kafkaversion.OldestSource.
const StopAll = "stop all of Apache's brokers, and then start understudy on their files"

// Obstacle is why a cluster cannot be taken over broker by broker.
type Obstacle struct {
	Cause string // a predicate, whose subject is the broker
	Way   string // what works instead
}

// Obstacle returns nil if a broker of understudy can run next to the peer. oldTopics are those whose own setting is
// an old message format.
func (p Peer) Obstacle(oldTopics []string) *Obstacle {
	switch {
	case p.Protocol.Before(kafkaversion.OldestPeer) && p.Release != 0:
		return &Obstacle{
			fmt.Sprintf("runs Apache Kafka %s with %s=%s", p.Release, kafkaversion.ProtocolKey, p.Protocol),
			fmt.Sprintf("raise that key to %s on all brokers, and restart one at a time; or %s", p.Release, StopAll),
		}
	case p.Ancient || p.Protocol.Before(kafkaversion.OldestPeer):
		return &Obstacle{
			fmt.Sprintf("runs Apache Kafka with a version or an %s before %s", kafkaversion.ProtocolKey, kafkaversion.OldestPeer),
			fmt.Sprintf("%s; or first upgrade Kafka and that key to %s or later", StopAll, kafkaversion.OldestPeer),
		}
	case !p.ObeysMessageFormat():
		return nil
	// Such a leader keeps no leader epochs, without which our followers cannot compare their logs with its log.
	case IsOldFormat(p.MessageFormat):
		return &Obstacle{
			fmt.Sprintf("writes an old message format (%s=%s)", kafkaversion.BrokerFormatKey, p.MessageFormat),
			"remove that key from all brokers, and restart one at a time; or " + StopAll,
		}
	case len(oldTopics) > 0:
		return &Obstacle{
			fmt.Sprintf("writes an old message format to topics with %s (%d, such as %s)", kafkaversion.TopicFormatKey, len(oldTopics), oldTopics[0]),
			"delete that setting of the topics with kafka-configs; or " + StopAll,
		}
	}
	return nil
}

// ObeysMessageFormat reports whether the peer is known to write the format that its settings name.
func (p Peer) ObeysMessageFormat() bool {
	return p.Protocol.Before(kafkaversion.Kafka3) || p.Release.Before(kafkaversion.Kafka3)
}

// IsOldFormat reports whether a value of message.format.version means format 0 or 1.
func IsOldFormat(v kafkaversion.Version) bool { return v.Before(kafkaversion.Batches) }

// WayBackTag is a tagged field of DescribeCluster. If a request has it, understudy's response has it, too, with a
// WayBack in JSON. The client needs the right to describe the cluster.
const WayBackTag = 10020

// WayBack is what one broker has stored that the cluster's earlier version of Apache Kafka cannot read.
type WayBack struct {
	Origin     kafkaversion.Version `json:"origin"`     // 0 if the ensemble has not answered
	Unreadable map[Format][]string  `json:"unreadable"` // the partitions, topics, folders or owners of tokens
	Unchecked  []string             `json:"unchecked"`
}
