package controller

import (
	"maps"
	"slices"
	"sort"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// partition is the controller's knowledge of one partition. state has the content and the version
// of its state znode, as last read or written. known is false while there is no such znode.
type partition struct {
	tp         cluster.TopicPartition
	topic      *topic
	assignment registry.Assignment
	state      cluster.PartitionState
	known      bool
	announced  bool         // this controller has told all replicas
	early      bool         // it is served while the model is partial
	inquiry    *openInquiry // set while it needs one; see model.needsInquiry
	cleared    clearance
	reprieve   reprieve
}

// exists reports whether a partition has a state, and its topic is not being deleted.
func (p *partition) exists() bool { return p.known && p.topic.deletion == nil }

func (p *partition) has(id cluster.BrokerID) bool {
	return slices.Contains(p.assignment.Replicas, id)
}

// topic is a topic that exists. deletion is nil unless the topic is being deleted.
type topic struct {
	name        string
	id          cluster.TopicID
	partitions  []*partition // ordered by number
	deletion    *deletion
	firstEpoch  cluster.LeaderEpoch // see cluster.RestoredTopic
	historyFrom cluster.LeaderEpoch // see cluster.TopicAssignment
	minISR      int                 // its own min.insync.replicas, as last read; 0: none
}

func (t *topic) partition(number int32) *partition {
	i := sort.Search(len(t.partitions), func(i int) bool { return t.partitions[i].tp.Partition >= number })
	if i < len(t.partitions) && t.partitions[i].tp.Partition == number {
		return t.partitions[i]
	}
	return nil
}

// newPartitions returns the partitions of a document that the topic lacks. They are sorted.
func (t *topic) newPartitions(document registry.TopicAssignment) (fresh []*partition) {
	for number, assignment := range document.Partitions {
		if t.partition(number) == nil {
			fresh = append(fresh, &partition{tp: cluster.TopicPartition{Topic: t.name, Partition: number}, topic: t, assignment: assignment})
		}
	}
	slices.SortFunc(fresh, comparePartitions)
	return fresh
}

func (t *topic) assignmentDocument() registry.TopicAssignment {
	doc := registry.TopicAssignment{ID: t.id, FirstEpoch: t.firstEpoch, HistoryFrom: t.historyFrom, Partitions: make(map[int32]registry.Assignment, len(t.partitions))}
	for _, p := range t.partitions {
		doc.Partitions[p.tp.Partition] = p.assignment
	}
	return doc
}

// broker is a registered broker. It is live unless it is shutting down, unresponsive, or refuses
// connections, as after its death. Only live brokers become leaders and join ISRs. Requests go
// to all registered brokers.
type broker struct {
	cluster.Broker
	knownSince   time.Time
	lostAt       time.Time // when it stopped being live
	failedAt     time.Time // when it last left an ISR because it was silent, or lagged
	keepsFailing bool      // it is sick, and has failed in that time
	recoveredAt  time.Time // when its last verdict ended
	shuttingDown bool
	refusing     bool
	unresponsive *journal.UnresponsiveBroker
	answered     bool                                // this controller has had a response to LeaderAndIsr from it; see vouches
	full         func(cluster.TopicPartition) bool   // whether a replica's log directory has no room: see spared
	offline      map[cluster.TopicPartition]struct{} // replicas that the broker cannot serve: see onLeaderAndISR
}

func (b *broker) live() bool { return !b.shuttingDown && !b.refusing && b.unresponsive == nil }

// model is the cluster as the controller knows it. Its methods change nothing outside it. Loops
// that have effects use the sorted keys, so that map order never shows.
type model struct {
	self      cluster.BrokerID
	brokers   map[cluster.BrokerID]*broker
	topics    map[string]*topic
	names     []string // sorted; nil if it must be rebuilt
	census    *census  // nil if it must be rebuilt
	byTopicID map[cluster.TopicID]*topic
	index     index
	// partial is set while a new controller reads. Topics can be missing, and known only counts for early partitions: see early.go.
	partial bool
	// unreadable are topics that exist, but whose znode does not parse. They are not in topics.
	unreadable map[string]bool
	// ours has the brokers whose last registration that this controller has seen was understudy's.
	ours   map[cluster.BrokerID]bool
	health health.Summary
	// lingering has the times at which the sessions of some unregistered brokers would have ended: see linger.
	lingering map[cluster.BrokerID]time.Time

	minISR        func() int // Settings.MinISR
	deletedEpochs registry.DeletedEpochs
	standbyFloor  cluster.LeaderEpoch // see Controller.SetStandbyFloor
}

func newModel() *model {
	return &model{
		brokers:    map[cluster.BrokerID]*broker{},
		topics:     map[string]*topic{},
		byTopicID:  map[cluster.TopicID]*topic{},
		index:      newIndex(),
		unreadable: map[string]bool{},
		ours:       map[cluster.BrokerID]bool{},
		lingering:  map[cluster.BrokerID]time.Time{},
	}
}

// census has the facts about all registrations, so that no decision about a partition has to visit every broker.
type census struct {
	ids       []cluster.BrokerID // sorted
	reporters []*broker          // those that report a restore, or logs that the ensemble does not assign to them; sorted
	mixed     bool               // model.ours has a broker of Apache
}

func (m *model) registrations() *census {
	if m.census != nil {
		return m.census
	}
	m.census = &census{ids: slices.Sorted(maps.Keys(m.brokers))}
	for _, id := range m.census.ids {
		if b := m.brokers[id]; b.EpochFloor > 0 || len(b.OrphanedTopics)+len(b.UnassignedLogs) > 0 {
			m.census.reporters = append(m.census.reporters, b)
		}
	}
	for _, ours := range m.ours {
		m.census.mixed = m.census.mixed || !ours
	}
	return m.census
}

func (m *model) brokerIDs() []cluster.BrokerID { return m.registrations().ids }

func (m *model) topicNames() []string {
	if m.names == nil {
		m.names = make([]string, 0, len(m.topics))
		for name := range m.topics {
			m.names = append(m.names, name)
		}
		sort.Strings(m.names)
	}
	return m.names
}

func (m *model) addBroker(info cluster.Broker, now time.Time) {
	m.brokers[info.ID] = &broker{
		knownSince: now,
		Broker:     info, unresponsive: m.health.Verdict.Of(info.Epoch), full: m.health.Verdict.Full(info.Epoch).Set(), offline: map[cluster.TopicPartition]struct{}{},
	}
	m.ours[info.ID] = info.Ours
	delete(m.lingering, info.ID)
	m.census = nil
}

func (m *model) removeBroker(id cluster.BrokerID) {
	delete(m.brokers, id)
	m.census = nil
}

func (m *model) addTopic(name string, document registry.TopicAssignment) *topic {
	t := &topic{name: name, id: document.ID, firstEpoch: document.FirstEpoch, historyFrom: document.HistoryFrom}
	m.addPartitions(t, t.newPartitions(document))
	m.topics[name] = t
	m.setTopicID(t, document.ID)
	m.names = nil
	return t
}

func (m *model) addPartitions(t *topic, fresh []*partition) {
	for _, p := range fresh {
		m.index.addReplicas(p)
	}
	t.partitions = append(t.partitions, fresh...)
	slices.SortFunc(t.partitions, comparePartitions)
}

func (m *model) setTopicID(t *topic, id cluster.TopicID) {
	t.id = id
	if !id.IsZero() {
		m.byTopicID[id] = t
	}
}

func (m *model) removeTopic(name string) {
	if t := m.topics[name]; t != nil {
		delete(m.byTopicID, t.id)
		delete(m.topics, name)
		m.index.remove(t)
		m.names = nil
		for _, b := range m.brokers { // they may be able to serve the next topic of this name
			for _, p := range t.partitions {
				delete(b.offline, p.tp)
			}
		}
	}
}

func (m *model) partition(tp cluster.TopicPartition) *partition {
	if t := m.topics[tp.Topic]; t != nil {
		return t.partition(tp.Partition)
	}
	return nil
}

// registered reports whether the broker's registration exists. The broker may be shutting down.
func (m *model) registered(id cluster.BrokerID) bool { return m.brokers[id] != nil }

// live reports whether the broker is registered and live.
func (m *model) live(id cluster.BrokerID) bool {
	b := m.brokers[id]
	return b != nil && b.live()
}

// online returns a function that reports whether a broker can serve its replica of the partition:
// it is live, and the log directory has not failed.
func (m *model) online(tp cluster.TopicPartition) func(cluster.BrokerID) bool {
	return func(id cluster.BrokerID) bool { return m.live(id) && !m.logFailed(id, tp) }
}

func (m *model) logFailed(id cluster.BrokerID, tp cluster.TopicPartition) bool {
	b := m.brokers[id]
	if b == nil {
		return false
	}
	_, failed := b.offline[tp]
	return failed
}

// eachPartition calls visit for all partitions, ordered by topic and number.
func (m *model) eachPartition(visit func(*partition)) {
	for _, name := range m.topicNames() {
		for _, p := range m.topics[name].partitions {
			visit(p)
		}
	}
}
