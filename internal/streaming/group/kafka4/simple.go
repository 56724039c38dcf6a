package kafka4

// simpleGroups are those that Kafka makes for committed offsets. They have no record of their own, and so no tombstone: one
// ends with its last offset. The zero value is ready.
type simpleGroups struct {
	// groups has the partitions of each group's offsets, with the producer whose open transaction has the only one.
	groups  map[string]map[string]int64
	open    map[int64][]offsetKey // by that producer
	emptied []string              // since the last prune; they may have offsets again
}

type offsetKey struct{ group, partition string }

// noTransaction is the producer of an offset that no abort can remove.
const noTransaction int64 = -1

// commit takes no memory for a partition that has an offset already.
func (s *simpleGroups) commit(group, partition []byte, producer int64) {
	if s.groups == nil {
		s.groups, s.open = map[string]map[string]int64{}, map[int64][]offsetKey{}
	}
	partitions := s.groups[string(group)]
	if partitions == nil {
		partitions = map[string]int64{}
		s.groups[string(group)] = partitions
	}
	if earlier, known := partitions[string(partition)]; known && (earlier == noTransaction || earlier == producer) {
		return
	}
	partitions[string(partition)] = producer
	if producer != noTransaction {
		s.open[producer] = append(s.open[producer], offsetKey{string(group), string(partition)})
	}
}

func (s *simpleGroups) remove(group, partition string) {
	partitions := s.groups[group]
	delete(partitions, partition)
	if partitions != nil && len(partitions) == 0 {
		s.emptied = append(s.emptied, group)
	}
}

// endTransaction removes aborted offsets, because they get no tombstone.
func (s *simpleGroups) endTransaction(producer int64, committed bool) {
	for _, key := range s.open[producer] {
		switch latest, known := s.groups[key.group][key.partition]; {
		case !known:
		case committed:
			s.groups[key.group][key.partition] = noTransaction
		case latest == producer:
			s.remove(key.group, key.partition)
		}
	}
	delete(s.open, producer)
}

func (s *simpleGroups) prune() {
	for _, group := range s.emptied {
		if len(s.groups[group]) == 0 {
			delete(s.groups, group)
		}
	}
	s.emptied = nil
}
