package cluster

import "slices"

// Assignment names the replicas of a partition. Only during a reassignment (KIP-455), some of them
// are listed in Adding or Removing.
type Assignment struct {
	Replicas []BrokerID
	Adding   []BrokerID
	Removing []BrokerID
}

// Reassigning reports whether a reassignment is in progress.
func (a *Assignment) Reassigning() bool { return len(a.Adding) > 0 || len(a.Removing) > 0 }

// Target returns the replicas after the reassignment.
func (a *Assignment) Target() []BrokerID { return without(a.Replicas, a.Removing) }

// Origin returns the replicas before the reassignment.
func (a *Assignment) Origin() []BrokerID { return without(a.Replicas, a.Adding) }

func without(list, removed []BrokerID) []BrokerID {
	return slices.DeleteFunc(append(make([]BrokerID, 0, len(list)), list...), func(id BrokerID) bool { return slices.Contains(removed, id) })
}

// TopicAssignment has the replicas of a topic's partitions.
type TopicAssignment struct {
	ID         TopicID // zero if the topic is from before topic ids (protocol 2.8)
	Partitions map[int32]Assignment
	FirstEpoch LeaderEpoch // of new partitions, at least; see RestoredTopic
	// HistoryFrom is set for a standby's copy. Remote segments with lower epochs are of an earlier copy with the same id.
	HistoryFrom LeaderEpoch
}

// NewTopic is a topic to be created.
type NewTopic struct {
	Name       string
	Assignment TopicAssignment
	Config     map[string]string
}
