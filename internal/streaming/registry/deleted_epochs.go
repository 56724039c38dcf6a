package registry

import (
	"encoding/json"
	"slices"

	"understudy/internal/streaming/cluster"
)

// PathDeletedEpochs has DeletedEpochs, as JSON. Only the controller writes it.
const PathDeletedEpochs = "/understudy/deleted_epochs"

// deletedEpochsMax keeps the znode below 300 kB.
const deletedEpochsMax = 1000

// DeletedEpochs are the leader epochs of the topics that were deleted last, oldest first. A topic that is created again
// continues after its epoch, because librdkafka takes a lower one for outdated metadata, and its consumers stop. Only
// epochs after a gap are kept: other topics begin at 0 again, as in Kafka.
type DeletedEpochs []deletedEpoch

type deletedEpoch struct {
	Topic string              `json:"topic"`
	Epoch cluster.LeaderEpoch `json:"leader_epoch"`
}

// DecodeDeletedEpochs returns none if the znode is missing or unreadable. No record depends on them.
func DecodeDeletedEpochs(data []byte) (d DeletedEpochs) {
	if json.Unmarshal(data, &d) != nil {
		return nil
	}
	return d
}

// Next returns the first leader epoch for a new topic.
func (d DeletedEpochs) Next(topic string) cluster.LeaderEpoch {
	for _, deleted := range d {
		if deleted.Topic == topic && isKept(deleted.Epoch) {
			return deleted.Epoch + 1
		}
	}
	return 0
}

func isKept(epoch cluster.LeaderEpoch) bool { return epoch.FollowsGap(0) && epoch.Plausible() }

// Note adds the epoch of a deleted partition, and reports whether that has changed anything.
func (d *DeletedEpochs) Note(topic string, epoch cluster.LeaderEpoch) bool {
	if !isKept(epoch) || epoch < d.Next(topic) {
		return false
	}
	others := slices.DeleteFunc(*d, func(deleted deletedEpoch) bool { return deleted.Topic == topic })
	*d = append(others[max(len(others)+1-deletedEpochsMax, 0):], deletedEpoch{topic, epoch})
	return true
}

// Writes returns the operations that store the epochs.
func (d DeletedEpochs) Writes() []Op {
	data, _ := json.Marshal(d) // strings and numbers cannot fail
	return []Op{{Kind: OpCreate, Path: PathDeletedEpochs}, {Kind: OpSet, Path: PathDeletedEpochs, Data: data, Version: AnyVersion}}
}
