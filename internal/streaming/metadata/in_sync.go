package metadata

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// TopicsInSyncOn returns the sorted names of the topics that have one of the brokers in an ISR.
func (i *Image) TopicsInSyncOn(ids []cluster.BrokerID) (names []string) {
	var wanted brokerFilter
	wanted.add(ids)
	named := func(id cluster.BrokerID) bool { return slices.Contains(ids, id) }
	hasOne := func(p *Partition) bool { return p != nil && slices.ContainsFunc(p.ISR, named) }
	for at := range i.shards {
		if !i.shards[at].inSync.meets(&wanted) {
			continue
		}
		for _, topic := range i.shards[at].topics {
			if topic.inSync.meets(&wanted) && slices.ContainsFunc(topic.Partitions, hasOne) {
				names = append(names, topic.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// brokerFilter has a bit for each value of the lowest byte of a broker's id. It saves a new controller a visit to all
// partitions before its first election.
type brokerFilter [4]uint64

func (f *brokerFilter) add(ids []cluster.BrokerID) {
	for _, id := range ids {
		f[uint8(id)/64] |= 1 << (uint8(id) % 64)
	}
}

func (f *brokerFilter) meets(other *brokerFilter) bool {
	return f[0]&other[0]|f[1]&other[1]|f[2]&other[2]|f[3]&other[3] != 0
}
