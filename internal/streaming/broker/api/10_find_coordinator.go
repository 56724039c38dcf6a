package api

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/wire"
)

// FindCoordinator (key 10), versions 0 to 6. v1 the kind of coordinator, and a message; v4 several
// keys (KIP-699); v5 as v4; v6 share groups, which ZooKeeper mode does not have.
//
// The first request for a coordinator creates its internal topic. The response waits a moment for
// the topic's leaders. Without them it is COORDINATOR_NOT_AVAILABLE, and the client asks again.

func (h *clusterHandlers) findCoordinatorAPI() api {
	return api{key: 10, max: 6, handle: h.handleFindCoordinator}
}

const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2 // does not exist in ZooKeeper mode
)

// coordinatorTopic returns the topic whose leaders are the coordinators of a kind, "" for an
// unknown kind.
func coordinatorTopic(kind int8) string {
	switch kind {
	case groupCoordinator:
		return group.Topic
	case transactionCoordinator:
		return txn.Topic
	}
	return ""
}

func coordinatorKeys(body *kmsg.FindCoordinatorRequest) []string {
	if body.Version < 4 {
		return []string{body.CoordinatorKey}
	}
	return body.CoordinatorKeys
}

// coordinatorPartition returns the partition whose leader coordinates a group or a transactional id.
func (h *clusterHandlers) coordinatorPartition(kind int8, key string) (_ cluster.TopicPartition, valid bool) {
	switch {
	case kind == groupCoordinator:
		return cluster.TopicPartition{Topic: group.Topic, Partition: h.groups.PartitionOf(key)}, true
	case kind == transactionCoordinator && key != "":
		return cluster.TopicPartition{Topic: txn.Topic, Partition: h.transactions.PartitionOf(key)}, true
	}
	return cluster.TopicPartition{}, false
}

func (h *clusterHandlers) handleFindCoordinator(request *wire.Request) {
	body := request.Body.(*kmsg.FindCoordinatorRequest)
	topic, keys := coordinatorTopic(body.CoordinatorType), coordinatorKeys(body)
	if topic != "" && h.witness.DiskHangs() {
		h.replyBorrowedCoordinator(request, topic)
		return
	}
	allowed := func(key string) bool { return h.mayFind(request, body.CoordinatorType, key) == nil }
	if topic == "" || h.metadata.Image().Topic(topic) != nil || !slices.ContainsFunc(keys, allowed) || h.mayChange(topic) != nil {
		h.replyFindCoordinator(request, h.metadata.Image())
		return
	}
	h.autoCreate([]string{topic}, nil, func(errs map[string]error) {
		if err := errs[topic]; err != nil && h.complaint.allow(h.runner.Now().Unix()) {
			h.logger.Warn("cannot create an internal topic", "topic", topic, "error", err)
		}
		h.replyFindCoordinator(request, h.metadata.Image())
	})
}

func (h *clusterHandlers) replyFindCoordinator(request *wire.Request, image *metadata.Image) {
	body := request.Body.(*kmsg.FindCoordinatorRequest)
	response := respond[*kmsg.FindCoordinatorResponse](request)
	if request.Version >= 4 {
		for _, key := range body.CoordinatorKeys {
			response.Coordinators = append(response.Coordinators, h.findCoordinator(request, image, body.CoordinatorType, key))
		}
		request.Reply(response)
		return
	}
	found := h.findCoordinator(request, image, body.CoordinatorType, body.CoordinatorKey)
	response.ErrorCode, response.ErrorMessage = found.ErrorCode, found.ErrorMessage
	if found.ErrorCode == 0 {
		response.ErrorMessage = kmsg.StringPtr("NONE")
	}
	response.NodeID, response.Host, response.Port = found.NodeID, found.Host, found.Port
	request.Reply(response)
}

func (h *clusterHandlers) mayFind(request *wire.Request, kind int8, key string) error {
	switch kind {
	case groupCoordinator:
		return h.may(request, access.Describe, access.Group(key))
	case transactionCoordinator:
		return h.may(request, access.Describe, access.TransactionalID(key))
	}
	return nil
}

func (h *clusterHandlers) findCoordinator(request *wire.Request, image *metadata.Image, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	if denied := h.mayFind(request, kind, key); denied != nil {
		return coordinatorError(key, refusal.Of(denied))
	}
	switch tp, valid := h.coordinatorPartition(kind, key); {
	case valid && h.mayChange(tp.Topic) != nil:
		answer := coordinatorError(key, kerr.CoordinatorNotAvailable)
		answer.ErrorMessage = new(`This cluster is a standby, or fenced, and has no groups or transactions. See "understudy standby status".`)
		return answer
	case valid:
		return coordinatorOf(request, image, h.witness.Verdict(), key, tp)
	case kind == shareCoordinator && request.Version >= 6:
		answer := coordinatorError(key, kerr.CoordinatorNotAvailable)
		answer.ErrorMessage = kmsg.StringPtr("")
		return answer
	default:
		return coordinatorError(key, kerr.InvalidRequest)
	}
}

// coordinatorOf returns the leader of a coordinator's partition, if it is alive and has the listener that the request
// came in on.
func coordinatorOf(
	request *wire.Request, image *metadata.Image, verdict journal.Verdict, key string, tp cluster.TopicPartition,
) kmsg.FindCoordinatorResponseCoordinator {
	partition, found := image.Partition(tp)
	if !found || awaitsNextLeader(partition, verdict) {
		return coordinatorError(key, kerr.CoordinatorNotAvailable)
	}
	id := partition.Leader
	endpoint, found := image.Endpoint(id, request.Listener)
	if !found {
		return coordinatorError(key, kerr.CoordinatorNotAvailable)
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: int32(id), Host: endpoint.Host, Port: endpoint.Port, ErrorMessage: new("")}
}

// awaitsNextLeader reports whether a partition's leader is silent, and another replica can replace it. A client that
// is sent to that leader dials it until a timeout, 30 s in librdkafka. After an error it asks again.
func awaitsNextLeader(partition metadata.Partition, verdict journal.Verdict) bool {
	answers := func(id cluster.BrokerID) bool {
		return !slices.ContainsFunc(verdict, func(found journal.UnresponsiveBroker) bool {
			return found.Broker == id && found.Cause() == journal.Silent
		})
	}
	stays := func(found journal.UnresponsiveBroker) bool {
		return found.Broker == partition.Leader && found.KeepsLeaders
	}
	return !answers(partition.Leader) && !slices.ContainsFunc(verdict, stays) && slices.ContainsFunc(partition.ISR, answers)
}

func coordinatorError(key string, code *kerr.Error) kmsg.FindCoordinatorResponseCoordinator {
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: code.Code, ErrorMessage: new(code.Description)}
}

// logLimiter limits how often a line is logged that clients can cause repeatedly.
type logLimiter struct{ last atomic.Int64 } // in Unix seconds

const logIntervalSeconds = 30

func (c *logLimiter) allow(now int64) bool {
	last := c.last.Load()
	return now-last >= logIntervalSeconds && c.last.CompareAndSwap(last, now)
}
