package api

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/release"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/wire"
)

// DescribeCluster (key 60), versions 0 and 1: the live brokers and the controller. v1 asks for a
// type of endpoints; in ZooKeeper mode there are only those of brokers. cluster.Kafka4Tag,
// cluster.TierTaskTag, interbroker.VersionTag, plan.OrderTag and interbroker.WayBackTag are our own.

func (h *clusterHandlers) describeClusterAPI() api {
	return api{key: 60, max: 1, handle: h.handleDescribeCluster}
}

const (
	endpointTypeBroker     = 1
	endpointTypeController = 2
)

func (h *clusterHandlers) handleDescribeCluster(request *wire.Request) {
	body := request.Body.(*kmsg.DescribeClusterRequest)
	response := respond[*kmsg.DescribeClusterResponse](request)
	if request.Version >= 1 && body.EndpointType != endpointTypeBroker {
		response.ErrorCode = kerr.UnsupportedEndpointType.Code
		response.ErrorMessage = kmsg.StringPtr("Unsupported endpoint type.")
		if body.EndpointType == endpointTypeController {
			response.ErrorCode = kerr.MismatchedEndpointType.Code
			response.ErrorMessage = kmsg.StringPtr("The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER")
		}
		request.Reply(response)
		return
	}
	if task, asked := cluster.Tagged(&body.UnknownTags, cluster.TierTaskTag); asked {
		h.handleTierTask(request, response, task)
		return
	}
	if order, asked := cluster.Tagged(&body.UnknownTags, plan.OrderTag); asked {
		h.handleOrder(request, response, order)
		return
	}
	if h.witness.DiskHangs() {
		h.borrowImage(request, []kmsg.MetadataRequestTopic{}, func(image *metadata.Image) { h.replyCluster(request, response, image) })
		return
	}
	if _, asked := cluster.Tagged(&body.UnknownTags, interbroker.WayBackTag); asked && h.may(request, access.Describe, access.Cluster) == nil {
		request.Hold(func() {
			report, _ := json.Marshal(h.wayBack()) // it has only numbers and strings
			request.AddPrivate(&response.UnknownTags, interbroker.WayBackTag, report)
			h.replyCluster(request, response, h.metadata.Image())
		})
		return
	}
	h.replyCluster(request, response, h.metadata.Image())
}

func (h *clusterHandlers) replyCluster(request *wire.Request, response *kmsg.DescribeClusterResponse, image *metadata.Image) {
	body := request.Body.(*kmsg.DescribeClusterRequest)
	response.EndpointType = endpointTypeBroker
	response.ClusterID = h.clusterID
	if body.IncludeClusterAuthorizedOperations {
		response.ClusterAuthorizedOperations = h.clusterOperations(request)
	}
	response.ControllerID = int32(image.ControllerID())
	for i := range image.Brokers() {
		known := &image.Brokers()[i]
		endpoint, found := known.Endpoint(request.Listener)
		if !found || h.unlisted(image, known.ID) {
			continue
		}
		broker := kmsg.NewDescribeClusterResponseBroker()
		broker.NodeID, broker.Host, broker.Port, broker.Rack = int32(known.ID), endpoint.Host, endpoint.Port, rackOrNil(known.Rack)
		response.Brokers = append(response.Brokers, broker)
	}
	if _, asked := cluster.Tagged(&body.UnknownTags, cluster.Kafka4Tag); asked && h.may(request, access.Describe, access.Cluster) == nil {
		report, _ := json.Marshal(h.kafka4.Report(h.logs.All())) // it has only numbers and strings
		request.AddPrivate(&response.UnknownTags, cluster.Kafka4Tag, report)
	}
	if _, asked := cluster.Tagged(&body.UnknownTags, interbroker.VersionTag); asked && h.may(request, access.Describe, access.Cluster) == nil {
		request.AddPrivate(&response.UnknownTags, interbroker.VersionTag, []byte(release.Version))
	}
	request.Reply(response)
}
