package api

import (
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// AlterReplicaLogDirs (key 34), versions 0 to 2: this broker does not move replicas between its log directories. The
// request succeeds for a replica that is in the directory already. Where Kafka would begin a move, the error is
// UNSUPPORTED_VERSION, which no tool retries. The other errors are Kafka's. v2 flexible.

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
	response, places, unmoved := respond[*kmsg.AlterReplicaLogDirsResponse](request), map[string]int{}, 0
	for _, tp := range asked {
		if _, found := places[tp.Topic]; !found {
			places[tp.Topic] = len(response.Topics)
			response.Topics = append(response.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: tp.Topic})
		}
		answer := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: tp.Partition, ErrorCode: h.code(denied)}
		if denied == nil {
			answer.ErrorCode = h.code(h.checkPlace(tp, dirs[tp]))
		}
		if answer.ErrorCode == kerr.UnsupportedVersion.Code {
			unmoved++
		}
		topic := &response.Topics[places[tp.Topic]]
		topic.Partitions = append(topic.Partitions, answer)
	}
	if unmoved > 0 {
		request.Warn("replicas are not moved between log directories; reassign them to another broker and back", "replicas", unmoved)
	}
	request.Reply(response)
}

// checkPlace returns nil if a replica is in the log directory with an absolute path.
func (h *partitionHandlers) checkPlace(tp cluster.TopicPartition, path string) error {
	const futureSuffix = len(".0123456789abcdef0123456789abcdef-future") // of the folder into which Kafka would copy it
	at := slices.IndexFunc(h.config.LogDirs, func(dir string) bool {
		absolute, err := filepath.Abs(dir)
		return err == nil && absolute == path
	})
	log := h.logs.Get(tp)
	_, exists := h.metadata.Image().Partition(tp)
	switch {
	case len(tp.String())+futureSuffix > 255:
		return kerr.InvalidTopicException
	case at < 0:
		return kerr.LogDirNotFound
	case h.dirFailed(h.config.LogDirs[at]), log != nil && log.Failed() != nil:
		return kerr.KafkaStorageError
	case log == nil && !exists:
		return kerr.UnknownTopicOrPartition
	case log == nil:
		return kerr.ReplicaNotAvailable
	case log.Dir() != h.config.LogDirs[at]:
		return kerr.UnsupportedVersion
	}
	return nil
}
