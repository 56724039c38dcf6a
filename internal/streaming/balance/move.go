package balance

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// Move is a partition that gets other replicas, another order of them, or other log directories.
type Move struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	From        []int32  `json:"from"`
	To          []int32  `json:"to"`
	Bytes       int64    `json:"bytes"`              // to copy, for all new replicas together
	Directories []string `json:"log_dirs,omitempty"` // of To, with AnyDirectory; nil: any for all
}

// Of returns the partition that moves.
func (m *Move) Of() cluster.TopicPartition {
	return cluster.TopicPartition{Topic: m.Topic, Partition: m.Partition}
}

// Added returns the brokers that get a replica.
func (m *Move) Added() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.From, id) })
}

// Relocating returns the brokers for which the move names a log directory.
func (m *Move) Relocating() (ids []int32) {
	for i, dir := range m.Directories {
		if dir != AnyDirectory {
			ids = append(ids, m.To[i])
		}
	}
	return ids
}

// Copying returns the brokers that get a replica, or another log directory for theirs, sorted.
func (m *Move) Copying() []int32 {
	return slices.Compact(slices.Sorted(slices.Values(append(m.Added(), m.Relocating()...))))
}

// SetDirectory names the log directory of the replica at a position of To.
func (m *Move) SetDirectory(position int, path string) {
	if m.Directories == nil {
		m.Directories = slices.Repeat([]string{AnyDirectory}, len(m.To))
	}
	m.Directories[position] = path
}
