package metadata

import (
	"strings"

	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A controller announces topics in several requests. Our controller marks each of them with the
// tagged field Type, which package kmsg does not know. One that is marked as everything names all
// topics: a topic that it does not name does not exist. Apache's controllers in ZooKeeper mode do
// not mark requests, and Apache's brokers ignore the mark unless the controller is in KRaft mode
// (ZkMetadataCache.updateMetadata).
const (
	typeTag     = 0 // AbstractControlRequest.Type
	incremental = 1
	everything  = 2
	// unsettledTag is a field of our own: the names of topics that exist, but for which the request
	// lacks the state of a partition. Apache's brokers skip fields that they do not know.
	unsettledTag = 1000
	// nameSeparator is in no name of a znode.
	nameSeparator = "/"
)

// MarkIncremental marks a request that has only some of the cluster's topics.
func MarkIncremental(request *kmsg.UpdateMetadataRequest) {
	request.UnknownTags.Set(typeTag, []byte{incremental})
}

// MarkEverything marks a request that has all topics. unsettled are those topics of which the
// controller does not know the state of every partition.
func MarkEverything(request *kmsg.UpdateMetadataRequest, unsettled []string) {
	request.UnknownTags.Set(typeTag, []byte{everything})
	if len(unsettled) > 0 {
		request.UnknownTags.Set(unsettledTag, []byte(strings.Join(unsettled, nameSeparator)))
	}
}

// Marked reports whether the controller says when it has announced everything.
func Marked(request *kmsg.UpdateMetadataRequest) bool { return typeOf(request) != 0 }

func typeOf(request *kmsg.UpdateMetadataRequest) byte {
	if value, _ := cluster.Tagged(&request.UnknownTags, typeTag); len(value) == 1 {
		return value[0]
	}
	return 0
}

func unsettledOf(request *kmsg.UpdateMetadataRequest) map[string]bool {
	topics := map[string]bool{}
	if value, found := cluster.Tagged(&request.UnknownTags, unsettledTag); found {
		for name := range strings.SplitSeq(string(value), nameSeparator) {
			topics[name] = true
		}
	}
	return topics
}
