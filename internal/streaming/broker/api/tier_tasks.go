package api

import (
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// The requests of "understudy tier". A store can have the records of any topic, also of other clusters. So they all need
// Alter on the cluster, with which a user could also grant every other right.

// tierTaskBytesMax is enough for the numbers of newPartitionsMax partitions.
const tierTaskBytesMax = 1 << 20

func (h *clusterHandlers) handleTierTask(request *wire.Request, response *kmsg.DescribeClusterResponse, text []byte) {
	var task cluster.TierTask
	err := h.may(request, access.Alter, access.Cluster)
	if err == nil && (len(text) > tierTaskBytesMax || json.Unmarshal(text, &task) != nil) {
		err = kerr.InvalidRequest
	}
	if err != nil {
		response.ErrorCode = h.code(err)
		request.Reply(response)
		return
	}
	go func() { // it waits a moment for the result
		result := h.tierTask(task)
		if !task.DryRun && len(result.Claims)+len(result.Partitions) > 0 {
			h.audit(request, nil, "tier "+string(task.Action), "topics", clipped(strings.Join(task.Names, ",")))
		}
		answer, _ := json.Marshal(result) // it has only numbers and strings
		request.AddPrivate(&response.UnknownTags, cluster.TierTaskTag, answer)
		request.Reply(response)
	}()
}

// continueStoredTopic applies cluster.RestoredTopicTag.
func (h *topicAdmin) continueStoredTopic(request *wire.Request, creation *topicCreation) error {
	text, tagged := cluster.Tagged(&creation.asked.UnknownTags, cluster.RestoredTopicTag)
	if !tagged {
		return nil
	}
	if err := h.may(request, access.Alter, access.Cluster); err != nil {
		return err
	}
	var stored cluster.RestoredTopic
	alone := len(request.Body.(*kmsg.CreateTopicsRequest).Topics) == 1
	if json.Unmarshal(text, &stored) != nil || stored.ID.IsZero() || !stored.FirstEpoch.Plausible() || !alone {
		return refusal.New(kerr.InvalidRequest, "A restored topic needs an id, a leader epoch, and a request of its own.")
	}
	if name, taken := h.metadata.Image().TopicName(stored.ID); taken {
		return refusal.New(kerr.InvalidRequest, "Topic '%s' has the id %s already.", name, stored.ID)
	}
	creation.topic.Assignment.ID, creation.topic.Assignment.FirstEpoch = stored.ID, stored.FirstEpoch
	return nil
}
