package api

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// OffsetCommit (key 8), versions 0 to 9. v0 stores the offsets in ZooKeeper; v1 member and
// generation; v2 to v4 a retention of its own; v6 leader epoch; v7 instance id (KIP-345); v9 the
// errors of members of the consumer protocol (KIP-848).

func (h *groupHandlers) offsetCommitAPI() api {
	return api{key: 8, max: 9, handle: h.handleOffsetCommit}
}

func (h *groupHandlers) handleOffsetCommit(request *wire.Request) {
	body := request.Body.(*kmsg.OffsetCommitRequest)
	commit := &offsets.CommitRequest{MemberID: body.MemberID, InstanceID: body.InstanceID, Generation: body.Generation, MemberEpochs: request.Version >= 9}
	retention := time.Duration(-1)
	if request.Version >= 2 && request.Version <= 4 && body.RetentionTimeMillis >= 0 {
		retention = time.Duration(body.RetentionTimeMillis) * time.Millisecond
	}
	refused := h.may(request, access.Read, access.Group(body.Group))
	commits := newOffsetCommits(h.metadata.Image())
	commits.each = request.Version == 0
	for i := range body.Topics {
		denied := cmp.Or(refused, h.may(request, access.Read, access.Topic(body.Topics[i].Topic)))
		for _, asked := range body.Topics[i].Partitions {
			commits.add(denied, offsets.CommitOffset{
				TP:     cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: asked.Partition},
				Offset: asked.Offset, LeaderEpoch: asked.LeaderEpoch, Metadata: textOrEmpty(asked.Metadata), Retention: retention,
			})
		}
	}
	reply := func() {
		response := respond[*kmsg.OffsetCommitResponse](request)
		for _, topic := range commits.topics {
			answer := kmsg.OffsetCommitResponseTopic{Topic: topic.name}
			for _, p := range topic.partitions {
				answer.Partitions = append(answer.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.number, ErrorCode: p.code})
			}
			response.Topics = append(response.Topics, answer)
		}
		request.Reply(response)
	}
	if commit.Offsets = commits.offsets; len(commit.Offsets) == 0 { // the group coordinator does not see such a request
		reply()
		return
	}
	if request.Version == 0 {
		go func() { // it waits for the ensemble
			h.commitToZooKeeper(body.Group, commits)
			reply()
		}()
		return
	}
	h.groups.Commit(body.Group, commit, func(result offsets.CommitResult) {
		for i, code := range result.Errs {
			commits.answer(i, refusal.Code(code))
		}
		reply()
	})
}

// known reports whether the metadata of this broker has a partition.
func known(image *metadata.Image, tp cluster.TopicPartition) bool {
	_, found := image.Partition(tp)
	return found
}

func textOrEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}
