package api

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/wire"
)

// Fetch (key 1), versions 0 to 17: records for consumers and followers. v0 to v3 get message formats
// 0 (until v1) and 1; v3 a limit for the whole response. v4 isolation level; v5 log start offset; v7
// fetch sessions (KIP-227); v9 current leader epoch; v10 zstd; v11 any replica may serve
// (KIP-392); v12 divergence by last fetched epoch (KIP-595); v13 topic ids; v15 replica epoch
// (KIP-903); v16 leader and its address with errors (KIP-951); v17 directory ids, not used.
//
// Many records do not pass through the broker's memory: the response refers to slices of segment
// files, which the connection's writer sends by sendfile.

func (h *partitionHandlers) fetchAPI() api {
	return api{key: 1, max: 17, handle: h.handleFetch}
}

func (h *partitionHandlers) handleFetch(request *wire.Request) {
	body := request.Body.(*kmsg.FetchRequest)
	replica, epoch := cluster.BrokerID(body.ReplicaID), cluster.UnknownBrokerEpoch
	if request.Version >= 15 {
		replica, epoch = cluster.BrokerID(body.ReplicaState.ID), cluster.BrokerEpoch(body.ReplicaState.Epoch)
	}
	if replica < 0 || h.senders.Knows(replica, epoch) {
		h.fetch(request, replica, epoch, false)
		return
	}
	request.Hold(func() {
		err := h.senders.IsBroker(replica, epoch)
		if errors.Is(err, refusal.ErrUnverifiedSender) {
			request.CloseConnection()
			return
		}
		h.fetch(request, replica, epoch, err != nil)
	})
}

// fetch serves a request whose sender is known. unverified is replication.FetchRequest.UnverifiedSender.
func (h *partitionHandlers) fetch(request *wire.Request, replica cluster.BrokerID, epoch cluster.BrokerEpoch, unverified bool) {
	body := request.Body.(*kmsg.FetchRequest)
	caller := h.callerOfFetch(request, replica)
	follower := caller == replication.Follower
	body.Topics = mergeFetched(body.Topics)
	f := &fetch{h: h, request: request, caller: caller, version: request.Version, isolation: body.IsolationLevel, image: h.metadata.Image()}
	if follower {
		request.Exempt = !unverified
		request.CountAs("FetchFollower")
	} else {
		request.CountAs("FetchConsumer")
	}
	if !caller.ReadsCommitted() {
		f.isolation = replication.ReadUncommitted // others read to the log end in any case
	}
	fetchRequest := replication.FetchRequest{
		Caller:           caller,
		Replica:          replica,
		ReplicaEpoch:     epoch,
		UnverifiedSender: unverified,
		MaxWait:          time.Duration(max(body.MaxWaitMillis, 0)) * time.Millisecond,
		MinBytes:         body.MinBytes,
		MaxBytes:         max(min(body.MaxBytes, h.config.FetchMaxBytes), 1), // 0 also returns the first batch
		Isolation:        body.IsolationLevel,
		AsStored:         request.ClientID == plan.ClientID,
		LeaderOnly:       follower || caller.ReadsCommitted() && request.Version <= 10,
	}
	if follower {
		fetchRequest.MaxBytes = max(body.MaxBytes, 1)
	} else if caller != replication.Broker {
		fetchRequest.MaxBytes = max(h.quotas.fetchMax(request, fetchRequest.MaxBytes), 1)
		fetchRequest.MinBytes = min(body.MinBytes, fetchRequest.MaxBytes)
	}
	if caller == replication.Client {
		fetchRequest.Takeover = h.takeover()
	}
	if h.config.RackAwareReads && request.Version >= 11 {
		fetchRequest.NearRack, fetchRequest.Listener = body.Rack, request.Listener
		f.near = body.Rack != "" && caller.ReadsCommitted()
	}
	cancel, err := h.fetches.Serve(h.replicas, body, fetchRequest, f)
	if err != nil {
		response := respond[*kmsg.FetchResponse](request)
		response.ErrorCode = h.code(err)
		request.Reply(response)
		return
	}
	request.OnClose(cancel)
}

// mergeFetched joins the entries of a partition that a request names several times. The order stays: a
// client puts first the partitions that got nothing in the last response, so that none starves (KIP-74).
func mergeFetched(topics []kmsg.FetchRequestTopic) []kmsg.FetchRequestTopic {
	return merge(topics, true, func(topic *kmsg.FetchRequestTopic) (topicKey, *[]kmsg.FetchRequestTopicPartition) {
		return topicKey{topic.Topic, topic.TopicID}, &topic.Partitions
	}, func(partition *kmsg.FetchRequestTopicPartition) int32 { return partition.Partition })
}

// fetch is one request in progress. It is a replication.Reader.
type fetch struct {
	h       *partitionHandlers
	request *wire.Request
	caller  replication.Caller
	version int16

	isolation int8
	near      bool            // the client may be sent to other replicas
	image     *metadata.Image // from the time when the request arrived
}

// Admit finds the name of a part's topic, and checks that the client may read it. Brokers need a
// permission for the cluster.
func (f *fetch) Admit(part *replication.FetchPart) error {
	if f.version >= 13 {
		name, found := f.image.TopicName(part.TopicID)
		if !found {
			return kerr.UnknownTopicID
		}
		part.TP.Topic = name
	}
	if f.request.Refuses != nil {
		if err := f.request.Refuses(part.TP.Topic, part.TP.Partition); err != nil {
			return err
		}
	}
	if f.caller == replication.Client {
		f.request.Tie(part.TP, f.h.replicas.Irreplaceable)
		return f.h.may(f.request, access.Read, access.Topic(part.TP.Topic))
	}
	if !f.h.isBroker(f.request) {
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// fetched is one partition of the response. records is nil if there are none.
type fetched struct {
	partition *replication.SessionPart
	result    replication.FetchResult
	records   slice
	refused   bool // see fetch.adapt; the response has null instead of no records
}

// Answer sends the response.
func (f *fetch) Answer(answer replication.FetchAnswer) {
	included := make([]fetched, 0, len(answer.News)+len(answer.Refused))
	for i := range answer.News {
		result := &answer.News[i]
		f.count(result)
		one := fetched{partition: result.Session, result: *result}
		if result.Slice != nil {
			one.records = result.Slice
		}
		included = append(included, one)
	}
	for _, refused := range answer.Refused {
		included = append(included, fetched{partition: refused.SessionPart, result: noRecords(refused.Err)})
	}
	for i := range answer.Unchanged {
		f.count(&answer.Unchanged[i])
	}
	if f.near {
		f.redirectIfStuck(included)
	}
	if f.version >= 10 { // the client knows every format and codec
		f.reply(answer.SessionID, included)
		return
	}
	adapt := func(i int, mayWait bool) error { return f.adapt(&included[i], mayWait) }
	f.h.replicas.ReadEach(len(answer.News), 1, adapt, func() { f.reply(answer.SessionID, included) })
}

func (f *fetch) reply(sessionID int32, included []fetched) {
	response := newFetchBody()
	f.encode(response, sessionID, included)
	f.request.ReplyRaw(response)
}

func (f *fetch) count(result *replication.FetchResult) {
	f.h.traffic.fetched(f.topic(result.Session), f.caller == replication.Follower, result)
}

// topic returns the name of a partition's topic, "" if it no longer exists.
func (f *fetch) topic(partition *replication.SessionPart) string {
	if f.version < 13 {
		return partition.Part.TP.Topic
	}
	name, _ := f.image.TopicName(partition.Part.TopicID)
	return name
}
