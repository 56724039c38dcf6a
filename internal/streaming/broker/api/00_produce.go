package api

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// Produce (key 0), versions 0 to 12. v3 batches of format 2 and transactional ids; v7 zstd; v8
// messages with errors; v10 the leader with NOT_LEADER_OR_FOLLOWER (KIP-951); v11
// TRANSACTION_ABORTABLE; v12 adds the partitions to the transaction (KIP-890).
//
// v0 to v2 can also carry message formats 0 and 1, which the log converts when it appends them.
//
// acks=0 gets no response. After an error the connection is closed: that is how such a producer
// learns that its metadata is stale.

func (h *partitionHandlers) produceAPI() api { return api{key: 0, max: 12, handle: h.handleProduce} }

// adminClientID may write to internal topics (KafkaApis: AdminUtils.ADMIN_CLIENT_ID).
const adminClientID = "__admin_client"

// produce is one request in progress: the topics in the order of the request, and for each
// partition either its part of the append or the reason why there is none.
type produce struct {
	h       *partitionHandlers
	request *wire.Request
	body    *kmsg.ProduceRequest
	caller  replication.Caller
	parts   []replication.AppendPart
	refused map[cluster.TopicPartition]error
}

func (h *partitionHandlers) handleProduce(request *wire.Request) {
	p := &produce{h: h, request: request, body: request.Body.(*kmsg.ProduceRequest)}
	p.caller = h.callerOfProduce(request, p.body.Topics)
	var few [4]produced
	frames, err := p.cut(few[:0])
	if err != nil {
		p.refuseAll(err)
		return
	}
	if id := p.body.TransactionID; id != nil {
		if err := h.may(request, access.Write, access.TransactionalID(*id)); err != nil {
			p.refuseAll(err)
			return
		}
	}
	image, idempotent := h.metadata.Image(), false
	for i := range p.body.Topics {
		topic := &p.body.Topics[i]
		for j := range topic.Partitions {
			tp := cluster.TopicPartition{Topic: topic.Topic, Partition: topic.Partitions[j].Partition}
			records := &frames[0]
			frames = frames[1:]
			part := records.part(tp)
			if err := p.check(image, tp, records); err != nil {
				p.refuse(&part, err)
				continue
			}
			request.Tie(tp, h.replicas.Irreplaceable)
			idempotent = idempotent || part.Sequenced != nil
			p.parts = append(p.parts, part)
		}
	}
	switch {
	case idempotent && !h.onlyOurBrokers():
		request.Alone()
	case !idempotent && p.body.Acks != 0:
		request.Unrepeatable()
	}
	if verify := p.beginVerification(); verify != nil {
		request.Hold(func() { verify(); p.append() })
		return
	}
	p.append()
}

// onlyOurBrokers reports whether a producer may have several batches in a log without an answer. After
// a restart, Apache's broker remembers only the last batch of each producer. As the next leader it would
// refuse the retry of an earlier one as out of sequence, and the producer would send them all again
// with a new epoch.
func (h *partitionHandlers) onlyOurBrokers() bool {
	_, ours := h.mixed.Features()
	return ours
}

// append writes the batches that were not refused.
func (p *produce) append() {
	p.parts = slices.DeleteFunc(p.parts, func(part replication.AppendPart) bool { return p.refused[part.TP] != nil })
	if len(p.parts) == 0 {
		p.answer(nil)
		return
	}
	p.h.replicas.Append(replication.AppendRequest{
		Parts:   p.parts,
		Acks:    p.body.Acks,
		Timeout: time.Duration(max(p.body.TimeoutMillis, 0)) * time.Millisecond,
		Origin:  commitlog.Client,
	}, p.answer)
	p.request.ReleaseBytes() // the response may wait until all replicas have the records
}

// cut appends the frames of each partition's records, and merges repeated topics and partitions. An
// invalid first frame fails the whole request, because Apache's broker looks at these batches first
// (RequestUtils.hasTransactionalRecords). Later invalid frames fail only their partition.
func (p *produce) cut(frames []produced) ([]produced, error) {
	asked := p.body.Topics
	p.body.Topics = mergeProduced(asked)
	frames, err := cutAll(frames, asked)
	if err == nil && len(p.body.Topics) > 0 && &p.body.Topics[0] != &asked[0] {
		return cutAll(frames[:0], p.body.Topics)
	}
	return frames, err
}

func cutAll(frames []produced, topics []kmsg.ProduceRequestTopic) ([]produced, error) {
	for i := range topics {
		for j := range topics[i].Partitions {
			records, err := cutProduced(topics[i].Partitions[j].Records)
			if err != nil {
				return nil, err
			}
			frames = append(frames, records)
		}
	}
	return frames, nil
}

// refuse remembers why the records of a partition are not appended.
func (p *produce) refuse(part *replication.AppendPart, err error) {
	p.h.replicas.NoteRefusal(part, err)
	p.setError(part.TP, err)
}

func (p *produce) setError(tp cluster.TopicPartition, err error) {
	if p.refused == nil {
		p.refused = map[cluster.TopicPartition]error{}
	}
	p.refused[tp] = err
}

// refuseAll answers every partition with one error (ProduceRequest.getErrorResponse).
func (p *produce) refuseAll(err error) {
	p.refused = map[cluster.TopicPartition]error{}
	for i := range p.body.Topics {
		for j := range p.body.Topics[i].Partitions {
			p.refused[cluster.TopicPartition{Topic: p.body.Topics[i].Topic, Partition: p.body.Topics[i].Partitions[j].Partition}] = err
		}
	}
	p.answer(nil)
}

// mergeProduced joins the entries of a topic or a partition that a request names several times.
func mergeProduced(topics []kmsg.ProduceRequestTopic) []kmsg.ProduceRequestTopic {
	return merged(topics, func(topic *kmsg.ProduceRequestTopic) (string, *[]kmsg.ProduceRequestTopicPartition) {
		return topic.Topic, &topic.Partitions
	}, func(partition *kmsg.ProduceRequestTopicPartition) int32 { return partition.Partition })
}

// check returns the error for records that are not given to the log, or nil. The checks have the
// order of KafkaApis.handleProduceRequest.
func (p *produce) check(image *metadata.Image, tp cluster.TopicPartition, records *produced) error {
	if p.caller == replication.Client {
		if err := p.h.may(p.request, access.Write, access.Topic(tp.Topic)); err != nil {
			return err
		}
	}
	if !known(image, tp) {
		return kerr.UnknownTopicOrPartition
	}
	if err := records.check(p.request.Version); err != nil {
		return err
	}
	switch {
	case p.body.Acks < -1 || p.body.Acks > 1:
		return kerr.InvalidRequiredAcks
	case isInternalTopic(tp.Topic) && p.request.ClientID != adminClientID:
		return kerr.InvalidTopicException
	case p.body.TransactionID == nil && records.batch != nil && records.batch.Transactional():
		return kerr.TransactionalIDAuthorizationFailed
	}
	return nil
}

// isInternalTopic reports whether Kafka's protocol calls a topic internal.
func isInternalTopic(topic string) bool { return cluster.RulesOf(topic).Coordinated() }

// answer sends the response. results has the outcome of each of the parts.
func (p *produce) answer(results []replication.AppendResult) {
	for i := range results {
		p.h.traffic.produced(p.parts[i].TP, len(p.parts[i].Records), &results[i])
	}
	for tp, err := range p.refused {
		p.h.traffic.produced(tp, 0, &replication.AppendResult{Err: err})
	}
	if p.body.Acks == 0 {
		p.answerNothing(results)
		return
	}
	response := respond[*kmsg.ProduceResponse](p.request)
	response.Topics = make([]kmsg.ProduceResponseTopic, len(p.body.Topics))
	leaders := leaderEndpoints{metadata: p.h.metadata, listener: p.request.Listener}
	for i := range p.body.Topics {
		topic, asked := &response.Topics[i], &p.body.Topics[i]
		topic.Topic = asked.Topic
		topic.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(asked.Partitions))
		for j := range asked.Partitions {
			tp := cluster.TopicPartition{Topic: asked.Topic, Partition: asked.Partitions[j].Partition}
			var result replication.AppendResult
			if err := p.refused[tp]; err != nil {
				result.Err = err
				if hinted(err, nil) {
					result.Leader = p.h.replicas.LeaderOf(tp)
				}
			} else {
				result, results = results[0], results[1:]
			}
			p.fill(&topic.Partitions[j], tp, &result, &leaders)
		}
	}
	for _, leader := range leaders.brokers {
		endpoint := kmsg.ProduceResponseBroker{NodeID: int32(leader.id), Host: leader.host, Port: leader.port, Rack: rackOrNil(leader.rack)}
		response.Brokers = append(response.Brokers, endpoint)
	}
	p.request.Reply(response)
}

func (p *produce) fill(answer *kmsg.ProduceResponseTopicPartition, tp cluster.TopicPartition, result *replication.AppendResult, leaders *leaderEndpoints) {
	answer.Default()
	answer.Partition = tp.Partition
	answer.BaseOffset, answer.LogAppendTime, answer.LogStartOffset = -1, -1, -1
	if result.Err == nil || errors.Is(result.Err, kerr.NotEnoughReplicasAfterAppend) {
		answer.BaseOffset = int64(result.Info.First)
		answer.LogAppendTime = result.Info.LogAppendTimeMs
		answer.LogStartOffset = int64(result.Info.LogStart)
	}
	if result.Err == nil {
		return
	}
	answer.ErrorCode = p.h.code(result.Err)
	if log := p.h.logs.Get(tp); log != nil && p.refused[tp] == nil && withLogStart(result.Err) {
		answer.LogStartOffset = int64(log.StartOffset())
	}
	answer.ErrorMessage, answer.ErrorRecords = p.message(result.Err), refusedRecords(result.Err)
	if p.request.Version >= 10 && hinted(result.Err, nil) {
		answer.CurrentLeader.LeaderID = int32(result.Leader.Leader)
		answer.CurrentLeader.LeaderEpoch = int32(result.Leader.Epoch)
		leaders.add(result.Leader)
	}
}

// message returns the text that goes with an error code: what is wrong with a frame, with records, or with the cluster.
func (p *produce) message(err error) *string {
	if told, ok := errors.AsType[*refusal.Refusal](err); ok && (errors.Is(err, kerr.CorruptMessage) || errors.Is(err, admission.ErrClosed)) {
		return refusal.Message(told)
	}
	if wrong, ok := errors.AsType[*record.Error](err); ok && (wrong.Code == kerr.InvalidRecord || wrong.Code == kerr.InvalidTimestamp) {
		return &wrong.Reason
	}
	return nil
}

// refusedRecords names the records for which a batch was refused (KIP-467).
func refusedRecords(err error) (named []kmsg.ProduceResponseTopicPartitionErrorRecord) {
	if wrong, ok := errors.AsType[*record.Error](err); ok {
		for _, r := range wrong.Records {
			named = append(named, kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: r.Index, ErrorMessage: r.Reason})
		}
	}
	return named
}

// withLogStart reports whether the response has the log start offset after a failed append. It does
// not if the broker would not have written to the partition in any case
// (ReplicaManager.appendToLocalLog).
func withLogStart(err error) bool {
	for _, without := range []*kerr.Error{
		kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.CorruptMessage, kerr.KafkaStorageError,
	} {
		if errors.Is(err, without) {
			return false
		}
	}
	return true
}

// answerNothing ends the connection of a producer that has to look for another leader. A plain close would drop the
// records of its other partitions. At a broker that has stepped aside, it connects again, and may name those later.
func (p *produce) answerNothing(results []replication.AppendResult) {
	replicas, stale := p.h.replicas, len(p.refused) > 0
	for i := range results {
		stale = stale || results[i].Err != nil || replicas.StandsAside(p.parts[i].TP)
	}
	switch {
	case !stale:
		p.request.NoReply()
	case p.request.Drainable(), p.request.FollowsUnrepeatable(), p.request.Tied(replicas.Irreplaceable), replicas.Standing() != cluster.Trusted:
		p.request.Drain()
	default:
		p.request.CloseConnection()
	}
}
