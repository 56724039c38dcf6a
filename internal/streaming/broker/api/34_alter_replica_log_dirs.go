package api

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// AlterReplicaLogDirs (key 34), versions 0 to 2: begins moves between log directories (KIP-113). For a replica that
// does not exist yet, the answer is an error, and the replica will be created there. A cordoned directory is refused
// (KIP-1066). v2 flexible.

func (h *partitionHandlers) alterReplicaLogDirsAPI() api {
	return api{key: 34, max: 2, handle: h.handleAlterReplicaLogDirs}
}

func (h *partitionHandlers) handleAlterReplicaLogDirs(request *wire.Request) {
	body := request.Body.(*kmsg.AlterReplicaLogDirsRequest)
	var asked []cluster.TopicPartition
	dirs := map[cluster.TopicPartition]string{} // the last one counts
	for _, dir := range body.Dirs {
		for _, topic := range dir.Topics {
			for _, number := range topic.Partitions {
				tp := cluster.TopicPartition{Topic: topic.Topic, Partition: number}
				if _, repeated := dirs[tp]; !repeated {
					asked = append(asked, tp)
				}
				dirs[tp] = dir.Dir
			}
		}
	}
	denied := h.may(request, access.Alter, access.Cluster)
	if controller, found := cluster.SenderIn(&body.UnknownTags); found && denied == nil && h.replicas.IsDeposed(controller) {
		denied = kerr.StaleControllerEpoch // the balancer's move will not begin
	}
	go func() { // it makes folders
		response, places := respond[*kmsg.AlterReplicaLogDirsResponse](request), map[string]int{}
		for _, tp := range asked {
			if _, found := places[tp.Topic]; !found {
				places[tp.Topic] = len(response.Topics)
				response.Topics = append(response.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: tp.Topic})
			}
			err := denied
			if err == nil {
				err = h.move(request, tp, dirs[tp])
			}
			topic := &response.Topics[places[tp.Topic]]
			topic.Partitions = append(topic.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: tp.Partition, ErrorCode: h.code(err)})
		}
		request.Reply(response)
	}()
}

func (h *partitionHandlers) move(request *wire.Request, tp cluster.TopicPartition, dir string) error {
	err := h.replicas.MoveLog(tp, dir)
	h.audit(request, err, "move replica", "topic", tp.Topic, "partition", tp.Partition, "directory", dir)
	if _, exists := h.metadata.Image().Partition(tp); !exists && errors.Is(err, kerr.ReplicaNotAvailable) {
		return kerr.UnknownTopicOrPartition
	}
	if errors.Is(err, kerr.KafkaStorageError) || errors.Is(err, kerr.InvalidReplicaAssignment) { // the response has no message
		request.Warn("move between log directories refused", "topic", tp.Topic, "partition", tp.Partition, "error", err)
	}
	return err
}
