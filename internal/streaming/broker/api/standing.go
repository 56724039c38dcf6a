package api

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

// unlessReplaced sends a client away from a broker that may have been replaced, if any broker can answer its request. The
// controller may not reach this one, so its metadata are outdated, and it gets no producer ids. After a closed
// connection, every client asks another broker. For a disk that hangs, see borrowed_metadata.go.
func (h *Handlers) unlessReplaced(key int16, handle func(*wire.Request)) func(*wire.Request) {
	if !slices.Contains(forAnyBroker, kmsg.Key(key)) {
		return handle
	}
	return func(request *wire.Request) {
		standing := h.partitions.replicas.Standing()
		if standing >= cluster.Isolated && !h.cluster.witness.DiskHangs() && !h.canAnswer(request, standing) {
			request.ResetConnection()
			return
		}
		handle(request)
	}
}

var forAnyBroker = []kmsg.Key{
	kmsg.Metadata, kmsg.FindCoordinator, kmsg.InitProducerID, kmsg.DescribeCluster,
	kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs,
	kmsg.DescribeClientQuotas, kmsg.AlterClientQuotas, kmsg.DescribeUserSCRAMCredentials,
}

// canAnswer reports whether a broker that is isolated or excluded answers a request after all. It does so about its own
// settings. One that is isolated may be the last that runs, so it also leads clients to what it still serves. A client
// that is tied to it keeps its connection.
func (h *Handlers) canAnswer(request *wire.Request, standing cluster.Standing) bool {
	isolated := standing == cluster.Isolated
	switch body := request.Body.(type) {
	case *kmsg.MetadataRequest:
		return request.Tied(h.partitions.replicas.Irreplaceable) || isolated && h.servesSomeOf(body.Topics)
	case *kmsg.FindCoordinatorRequest:
		return isolated && !slices.ContainsFunc(coordinatorKeys(body), func(key string) bool {
			tp, known := h.cluster.coordinatorPartition(body.CoordinatorType, key)
			return known && h.partitions.replicas.StandsAside(tp)
		})
	case *kmsg.InitProducerIDRequest, *kmsg.DescribeClusterRequest:
		return isolated
	case *kmsg.DescribeConfigsRequest:
		return !slices.ContainsFunc(body.Resources, func(r kmsg.DescribeConfigsRequestResource) bool { return !isOneBroker(r.ResourceType, r.ResourceName) })
	case *kmsg.AlterConfigsRequest:
		return !slices.ContainsFunc(body.Resources, func(r kmsg.AlterConfigsRequestResource) bool { return !isOneBroker(r.ResourceType, r.ResourceName) })
	case *kmsg.IncrementalAlterConfigsRequest:
		return !slices.ContainsFunc(body.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
			return !isOneBroker(r.ResourceType, r.ResourceName)
		})
	}
	return false
}

func isOneBroker(kind kmsg.ConfigResourceType, name string) bool {
	return (kind == kmsg.ConfigResourceTypeBroker || kind == kmsg.ConfigResourceTypeBrokerLogger) && name != ""
}

// servesSomeOf reports whether this broker knows all topics of a request, and one of their partitions can still work.
// A request that names none is from a tool, a witness, or a client that has just started.
func (h *Handlers) servesSomeOf(asked []kmsg.MetadataRequestTopic) bool {
	image, some := h.cluster.metadata.Image(), len(asked) == 0
	for i := range asked {
		topic := topicAsked(image, &asked[i])
		if topic == nil {
			return false
		}
		for number := 0; number < len(topic.Partitions) && !some; number++ {
			some = !h.partitions.replicas.StandsAside(cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)})
		}
	}
	return some
}

// unlisted reports whether a broker is silent and leads nothing, so that responses omit it. Clients send many requests to
// any broker of the list, and would wait for their timeout. A broker whose disk hangs stays in the list: librdkafka 2.16
// hangs in send_offsets_to_transaction if a coordinator leaves the list before it has answered NOT_COORDINATOR.
func (h *clusterHandlers) unlisted(image *metadata.Image, id cluster.BrokerID) bool {
	silent := func(found journal.UnresponsiveBroker) bool {
		return found.Broker == id && found.Cause() == journal.Silent
	}
	return slices.ContainsFunc(h.witness.Verdict(), silent) && id != h.id && id != image.ControllerID() && !image.LeadsAny(id)
}

// addTrouble answers journal.TroubleTag.
func (h *clusterHandlers) addTrouble(request *wire.Request, response *kmsg.MetadataResponse) {
	trouble := journal.Trouble{Unresponsive: h.witness.Verdict(), Sick: h.witness.Sick(), Isolated: h.standing() == cluster.Isolated}
	_, asked := cluster.Tagged(&request.Body.(*kmsg.MetadataRequest).UnknownTags, journal.TroubleTag)
	if !asked || len(trouble.Unresponsive)+len(trouble.Sick) == 0 && !trouble.Isolated {
		return
	}
	if h.may(request, access.Describe, access.Cluster) != nil {
		trouble.Unresponsive = slices.Clone(trouble.Unresponsive)
		for i := range trouble.Unresponsive {
			trouble.Unresponsive[i].Directory = "hidden from this user"
		}
	}
	if text, err := json.Marshal(trouble); err == nil {
		request.AddPrivate(&response.UnknownTags, journal.TroubleTag, text)
	}
}

// isPing reports whether a request is from a witness. Others who claim that gain nothing but ApiVersions
// without a quota, and need the permission of a broker for it.
func (n *node) isPing(request *wire.Request) bool {
	return request.ClientID == witness.ClientID && request.Key == kmsg.ApiVersions.Int16() && n.isBroker(request)
}
