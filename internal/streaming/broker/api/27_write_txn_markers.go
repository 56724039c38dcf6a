package api

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// WriteTxnMarkers (key 27), versions 0 to 1: a transaction coordinator, or an administrator who
// aborts a hanging transaction, ends transactions in partitions that this broker leads.

func (h *transactionHandlers) writeTxnMarkersAPI() api {
	return api{key: 27, max: 1, waits: true, handle: h.handleWriteTxnMarkers, needs: mayWriteMarkers, refuse: refuseMarkers, exempt: true}
}

func mayWriteMarkers(n *node, request *wire.Request) error {
	if n.may(request, access.Alter, access.Cluster) == nil {
		return nil
	}
	return n.may(request, access.ClusterAction, access.Cluster)
}

func (h *transactionHandlers) handleWriteTxnMarkers(request *wire.Request) {
	body := request.Body.(*kmsg.WriteTxnMarkersRequest)
	markers := make([]txn.Marker, len(body.Markers))
	for i, m := range body.Markers {
		markers[i] = txn.Marker{
			Producer: lifecycle.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch},
			Commit:   m.Committed, CoordinatorEpoch: cluster.LeaderEpoch(m.CoordinatorEpoch),
		}
		for _, topic := range m.Topics {
			for _, partition := range topic.Partitions {
				markers[i].Partitions = append(markers[i].Partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
	}
	if !h.awaitCoordinators(markers) {
		refuseMarkers(request, kerr.NotLeaderForPartition) // a coordinator tries again
		return
	}
	h.markers.Append(markers, request.Connection, func(results []txn.MarkerResult) {
		if slices.ContainsFunc(results, isLate) {
			request.CloseConnection()
			return
		}
		replyMarkers(request, results)
	})
}

// coordinatorWait bounds how long markers wait until this broker knows their coordinator. The
// coordinator learns its epoch from LeaderAndIsr, and this broker from the UpdateMetadata after that.
const coordinatorWait = time.Second

// awaitCoordinators waits until a partition of coordinators has the epoch of each marker, and reports
// whether that is so. Markers for partitions that do not exist have their own error. A marker with an
// invented epoch would make its partition refuse the producer's coordinator.
func (h *transactionHandlers) awaitCoordinators(markers []txn.Marker) bool {
	newest, image := cluster.LeaderEpoch(0), h.metadata.Image()
	for i := range markers {
		if slices.ContainsFunc(markers[i].Partitions, func(tp cluster.TopicPartition) bool { return known(image, tp) }) {
			newest = max(newest, markers[i].CoordinatorEpoch)
		}
	}
	if newest == 0 {
		return true
	}
	return h.awaitMetadata(coordinatorWait, func(image *metadata.Image) bool {
		coordinators := image.Topic(txn.Topic)
		return coordinators != nil && slices.ContainsFunc(coordinators.Partitions, func(p *metadata.Partition) bool {
			return p != nil && p.LeaderEpoch >= newest
		})
	})
}

// isLate reports whether a marker came on an old connection (commitlog.AppendOptions). The
// coordinator no longer waits for the answer. If it does, because an administrator sent the later
// marker, it connects again and repeats its request.
func isLate(result txn.MarkerResult) bool { return slices.Contains(result.Errs, kerr.NetworkException) }

func refuseMarkers(request *wire.Request, err error) {
	body := request.Body.(*kmsg.WriteTxnMarkersRequest)
	results := make([]txn.MarkerResult, len(body.Markers))
	for i := range body.Markers {
		for _, topic := range body.Markers[i].Topics {
			results[i].Errs = append(results[i].Errs, slices.Repeat([]*kerr.Error{refusal.Of(err)}, len(topic.Partitions))...)
		}
	}
	replyMarkers(request, results)
}

// replyMarkers answers with an error for each partition of each marker, in their order. After a change of leaders, Apache's
// coordinator can send several markers of one producer. It reads only one entry for each producer
// (WriteTxnMarkersResponse.errorsByProducerId), and would wait for the others for ever.
func replyMarkers(request *wire.Request, results []txn.MarkerResult) {
	body := request.Body.(*kmsg.WriteTxnMarkersRequest)
	response := respond[*kmsg.WriteTxnMarkersResponse](request)
	_, wantsReceipts := cluster.Tagged(&body.UnknownTags, txn.ReceiptsTag)
	entries := map[int64]int{}
	for i, m := range body.Markers {
		if _, found := entries[m.ProducerID]; !found {
			entries[m.ProducerID] = len(response.Markers)
			response.Markers = append(response.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID})
		}
		entry, errs := &response.Markers[entries[m.ProducerID]], results[i].Errs
		if wantsReceipts {
			earlier, _ := cluster.Tagged(&entry.UnknownTags, txn.ReceiptsTag)
			request.AddPrivate(&entry.UnknownTags, txn.ReceiptsTag, append(earlier, results[i].Receipts...))
		}
		for _, topic := range m.Topics {
			answer := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic.Topic}
			for _, partition := range topic.Partitions {
				answer.Partitions = append(answer.Partitions,
					kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: partition, ErrorCode: refusal.Code(errs[0])})
				errs = errs[1:]
			}
			entry.Topics = append(entry.Topics, answer)
		}
	}
	request.Reply(response)
}
