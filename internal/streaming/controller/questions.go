package controller

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/inquiry"
)

// An inquiry asks each replica two questions with ListOffsets: where its log ends, and where the last epoch began that
// it has led. Apache's brokers only get the first.

// latestTimestamp, with the replica id for debugging, asks for the end of the log, and not the high watermark. Any
// replica answers it.
const latestTimestamp = -1

// answers are the last ones of a replica, with the registrations that gave them. Each registration is asked again: a
// note stays true, but an earlier process may not have made it yet.
type answers struct {
	log       *inquiry.Log // nil: there is none
	logFrom   cluster.BrokerEpoch
	began     inquiry.EpochBegin
	beganFrom cluster.BrokerEpoch
}

func (q *openInquiry) lacksAnswer(id cluster.BrokerID) bool { return q.answers[id].log == nil }

// knows reports whether a registration has answered all its questions.
func (q *openInquiry) knows(b *broker) bool {
	given := q.answers[b.ID]
	hasLog := given.log != nil && given.logFrom == b.Epoch
	return hasLog && (!b.Ours || given.beganFrom == b.Epoch)
}

// ask is askAbout for all partitions that have or need an inquiry.
func (q *inquiries) ask() {
	if q.partial {
		return
	}
	q.askAbout(q.unusualPartitions(func(p *partition) bool { return p.inquiry != nil || q.needsInquiry(p) }))
}

// askAbout opens and closes inquiries, and sends the questions that are due. They leave after the news that was queued
// before, so a broker that has just returned knows its partitions by then.
func (q *inquiries) askAbout(parts []*partition) {
	questions := map[cluster.BrokerID][]*partition{}
	open := false
	for _, p := range parts {
		if !q.needsInquiry(p) {
			p.inquiry = nil
			continue
		}
		open = true
		for _, id := range q.dueQuestions(p) {
			questions[id] = append(questions[id], p)
		}
	}
	if !open {
		return
	}
	q.flush()
	for _, id := range q.brokerIDs() {
		if len(questions[id]) == 0 {
			continue
		}
		if q.brokers[id].Ours {
			q.send(id, askLogs(questions[id], cluster.EpochBeginTimestamp))
		}
		q.send(id, askLogs(questions[id], latestTimestamp))
	}
	q.effects.WakeAfter = health.Recheck // a wait may have ended by then, or a broker have an answer
}

// dueQuestions returns the replicas that have to be asked, and notes that they are.
func (q *inquiries) dueQuestions(p *partition) (due []cluster.BrokerID) {
	if p.inquiry == nil {
		p.inquiry = &openInquiry{since: q.now, answers: map[cluster.BrokerID]answers{}, asked: map[cluster.BrokerID]cluster.BrokerEpoch{}}
	}
	for _, id := range filter(p.assignment.Replicas, q.online(p.tp)) {
		b := q.brokers[id]
		couldLead := b.Ours || slices.Contains(p.state.ISR, id)
		if !couldLead || p.inquiry.knows(b) || p.inquiry.asked[id] == b.Epoch {
			continue
		}
		due = append(due, id)
		p.inquiry.asked[id] = b.Epoch
		if !slices.Contains(p.inquiry.returned, id) {
			p.inquiry.since = q.now
			p.inquiry.returned = append(p.inquiry.returned, id)
		}
	}
	return due
}

// askLogs returns the request for one question: latestTimestamp, or a timestamp of package cluster. Each needs a request
// of its own, because ListOffsets refuses a partition that is named twice.
func askLogs(parts []*partition, question int64) *kmsg.ListOffsetsRequest {
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: int32(cluster.DebugReplica)}
	for i, p := range parts {
		if i == 0 || parts[i-1].tp.Topic != p.tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.tp.Topic})
		}
		current := &request.Topics[len(request.Topics)-1]
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition = p.tp.Partition
		asked.Timestamp = question
		current.Partitions = append(current.Partitions, asked)
	}
	return request
}

func asksEpochBegins(request *kmsg.ListOffsetsRequest) bool {
	if len(request.Topics) == 0 || len(request.Topics[0].Partitions) == 0 {
		return false
	}
	return request.Topics[0].Partitions[0].Timestamp == cluster.EpochBeginTimestamp
}

// onEpochBegins stores a broker's notes of the epochs that it has led. A broker of an earlier version does not know the
// question, and has no notes. A note of an epoch that the partition has not reached yet is ignored.
func (q *inquiries) onEpochBegins(event epochBeginsAnswered) {
	q.takeAnswers(event.id, event.epoch, event.response, func(p *partition, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
		if answer.ErrorCode != 0 && answer.ErrorCode != kerr.UnsupportedVersion.Code {
			return false
		}
		given := p.inquiry.answers[event.id]
		given.beganFrom = event.epoch
		given.began = inquiry.EpochBegin{
			Epoch: cluster.LeaderEpoch(answer.LeaderEpoch), Before: cluster.LeaderEpoch(answer.Timestamp), Start: cluster.Offset(answer.Offset),
		}
		if answer.ErrorCode != 0 || given.began.Epoch > p.state.LeaderEpoch {
			given.began.Epoch = cluster.NoLeaderEpoch
		}
		p.inquiry.answers[event.id] = given
		return true
	})
}

// onLogEnds stores where a broker's logs end.
func (q *inquiries) onLogEnds(event logEndsAnswered) {
	q.takeAnswers(event.id, event.epoch, event.response, func(p *partition, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
		b := q.brokers[event.id]
		log := logIn(answer, b)
		if log == nil {
			return false
		}
		// The registration of a dead machine may have been asked before. Then the replica has returned only now.
		if b.Ours && p.inquiry.lacksAnswer(b.ID) && b.knownSince.After(p.inquiry.since) {
			p.inquiry.since = b.knownSince
		}
		given := p.inquiry.answers[b.ID]
		given.log = log
		given.logFrom = b.Epoch
		p.inquiry.answers[b.ID] = given
		return true
	})
}

// logIn reads a broker's answer. It returns nil if the broker has to be asked again: it does not host the replica yet, or
// its disk has failed.
func logIn(answer *kmsg.ListOffsetsResponseTopicPartition, b *broker) *inquiry.Log {
	short := b.Ours && answer.ErrorCode == kerr.OffsetNotAvailable.Code
	switch {
	case !b.Ours && answer.ErrorCode == kerr.TopicAuthorizationFailed.Code:
		return &inquiry.Log{LastEpoch: cluster.NoLeaderEpoch, End: inquiry.UnknownEnd}
	case answer.ErrorCode != 0 && !short:
		return nil
	case !b.Ours: // it names the partition's leader epoch, and not that of its last record
		return &inquiry.Log{LastEpoch: cluster.NoLeaderEpoch, End: cluster.Offset(answer.Offset)}
	}
	log := &inquiry.Log{
		Start:     cluster.LogStartIn(&answer.UnknownTags),
		End:       cluster.Offset(answer.Offset),
		LastEpoch: cluster.LeaderEpoch(answer.LeaderEpoch),
		Tail:      cluster.LogTailIn(&answer.UnknownTags),
		Process:   cmp.Or(b.FirstEpoch, b.Epoch),
		Short:     short,
		DamagedTo: cluster.Offset(answer.Timestamp),
	}
	_, log.OwnFolder = cluster.Tagged(&answer.UnknownTags, cluster.OwnFolderTag)
	_, log.CleanStop = cluster.Tagged(&answer.UnknownTags, cluster.CleanStopTag)
	return log
}

// takeAnswers passes a broker's answers to take, for partitions that still wait. Then it decides those for which take has
// accepted one.
func (q *inquiries) takeAnswers(id cluster.BrokerID, epoch cluster.BrokerEpoch, response *kmsg.ListOffsetsResponse,
	take func(*partition, *kmsg.ListOffsetsResponseTopicPartition) (taken bool),
) {
	if b := q.brokers[id]; b == nil || b.Epoch != epoch {
		return
	}
	var parts []*partition
	for _, t := range response.Topics {
		for i := range t.Partitions {
			p := q.partition(cluster.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i].Partition})
			if p == nil || p.inquiry == nil {
				continue
			}
			taken := take(p, &t.Partitions[i])
			if taken {
				parts = append(parts, p)
			}
		}
	}
	q.decide(parts, func() { q.askAbout(parts) })
}
