package controller

import (
	"errors"
	"log/slog"
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// topicNodes follows the znodes of topics: which topics exist, and which partitions they have.
type topicNodes struct {
	shared
	elections *elections
	inquiries *inquiries
	idOf      func(topic string) cluster.TopicID
}

// readAll lists the topics. It drops those that were deleted, and elects leaders for new ones.
func (n *topicNodes) readAll() {
	n.execute([]registry.Op{{Kind: registry.OpChildren, Path: registry.PathTopics, Watch: true}}, func(results []registry.OpResult) {
		n.create(n.compare(results[0].Children), nil)
	})
}

// create adds new topics to the model, and elects their leaders. It pauses after each chunk of partitions, but not within a
// topic. znodes has those of the first names, as far as they have been read.
func (n *topicNodes) create(names []string, znodes []registry.OpResult) {
	if len(names) == 0 {
		return
	}
	chunk := n.elections.states.chunk
	if len(znodes) == 0 {
		n.execute(topicReads(names[:min(chunk, len(names))]), func(results []registry.OpResult) { n.create(names, results) })
		return
	}
	var fresh []*partition
	count := 0
	for ; count < len(znodes) && len(fresh) < chunk; count++ {
		if t := n.decode(names[count], &znodes[count]); t != nil {
			n.log(slog.LevelInfo, "topic found", "topic", t.name, "partitions", len(t.partitions), "topicID", t.id)
			fresh = append(fresh, t.partitions...)
		}
	}
	inOrder(
		func(next func()) { n.addIDs(names[:count], next) },
		func(next func()) {
			n.elections.adjust(fresh, "topic created", func(map[cluster.BrokerID]int) { next() })
		},
		func(next func()) {
			n.inquiries.askAbout(fresh)
			n.flush()
			n.elections.learnRules(names[:count], next)
		},
		func(func()) {
			if count < len(names) {
				n.pause(func() { n.create(names[count:], znodes[count:]) })
			}
		},
	)
}

// compare drops the topics that a sorted listing lacks, and returns the names that are new.
func (n *topicNodes) compare(listed []string) (names []string) {
	isGone := func(name string) bool {
		_, there := slices.BinarySearch(listed, name)
		return !there
	}
	maps.DeleteFunc(n.unreadable, func(name string, _ bool) bool { return isGone(name) }) // the others are read again
	for _, name := range listed {
		if n.topics[name] == nil {
			names = append(names, name)
		}
	}
	if len(listed)-len(names) == len(n.topics) {
		return names
	}
	for _, name := range slices.Clone(n.topicNames()) {
		if isGone(name) {
			n.removeTopic(name)
		}
	}
	return names
}

func topicReads(names []string) []registry.Op {
	ops := make([]registry.Op, len(names))
	for i, name := range names {
		ops[i] = registry.Op{Kind: registry.OpGet, Path: registry.TopicPath(name), Watch: true}
	}
	return ops
}

// decode adds a topic to the model. It returns nil if the topic was deleted or its znode is
// unreadable.
func (n *topicNodes) decode(name string, result *registry.OpResult) *topic {
	delete(n.unreadable, name)
	if result.Err != nil {
		return nil
	}
	document, err := registry.DecodeTopic(name, result.Data)
	if err != nil {
		n.log(slog.LevelError, "ignoring an unreadable topic", "topic", name, "error", err)
		n.unreadable[name] = true
		return nil
	}
	return n.addTopic(name, document)
}

// addIDs gives an id to topics that have none. They are from before protocol 2.8, or a tool of that time
// has written them.
func (n *topicNodes) addIDs(names []string, then func()) {
	named := map[*topic]bool{}
	for _, name := range names {
		if t := n.topics[name]; t != nil && t.id.IsZero() {
			n.setTopicID(t, n.idOf(name))
			named[t] = true
		}
	}
	n.writeTopics(named, func(map[*topic]error) { then() })
}

// writeTopics stores the model's assignments of topics, and passes on the errors. It keeps the partitions that were
// added to a znode since the controller has read it: their watch event is still on its way.
func (s shared) writeTopics(topics map[*topic]bool, then func(failed map[*topic]error)) {
	sorted := sortedTopics(topics)
	reads := make([]registry.Op, len(sorted))
	for i, t := range sorted {
		reads[i] = registry.Op{Kind: registry.OpGet, Path: registry.TopicPath(t.name)}
	}
	s.execute(reads, func(found []registry.OpResult) {
		writes := make([]registry.Op, len(sorted))
		for i, t := range sorted {
			document := t.assignmentDocument()
			stored, _ := registry.DecodeTopic(t.name, found[i].Data) // an unreadable one is replaced
			for number, assignment := range stored.Partitions {
				if t.partition(number) == nil {
					document.Partitions[number] = assignment
				}
			}
			writes[i] = registry.Op{Kind: registry.OpSet, Path: reads[i].Path, Data: registry.EncodeTopic(&document), Version: found[i].Version}
		}
		s.execute(writes, func(results []registry.OpResult) {
			if slices.ContainsFunc(results, func(result registry.OpResult) bool { return errors.Is(result.Err, registry.ErrBadVersion) }) {
				s.writeTopics(topics, then)
				return
			}
			failed := map[*topic]error{}
			for i, t := range sorted {
				failed[t] = results[i].Err
			}
			then(failed)
		})
	})
}

// read creates the partitions that were added to a topic's znode. It ignores changes of existing
// partitions: only the controller makes them.
func (n *topicNodes) read(name string) {
	n.execute(topicReads([]string{name}), func(results []registry.OpResult) {
		t := n.topics[name]
		if t == nil || results[0].Err != nil {
			return
		}
		document, err := registry.DecodeTopic(name, results[0].Data)
		if err != nil {
			n.log(slog.LevelError, "ignoring an unreadable change of a topic", "topic", name, "error", err)
			return
		}
		fresh := t.newPartitions(document)
		correct := func(document registry.TopicAssignment) { // the watch then calls read again
			n.executeIgnoring([]registry.Op{
				{Kind: registry.OpSet, Path: registry.TopicPath(name), Data: registry.EncodeTopic(&document), Version: results[0].Version},
			}, nothing)
		}
		switch {
		case t.deletion != nil && len(fresh) > 0: // a topic that is being deleted does not grow
			correct(t.assignmentDocument())
			return
		case document.ID.IsZero() && !t.id.IsZero(): // a tool from before protocol 2.8 has replaced the document
			n.log(slog.LevelWarn, "ZooKeeper had lost a topic's id; wrote it back", "topic", name, "topicID", t.id)
			document.ID = t.id
			correct(document)
			return
		case len(fresh) == 0:
			return
		}
		n.addPartitions(t, fresh)
		n.log(slog.LevelInfo, "topic grown", "topic", name, "partitions", len(t.partitions))
		n.elections.adjust(fresh, "partitions added", func(map[cluster.BrokerID]int) { n.inquiries.askAbout(fresh) })
	})
}
