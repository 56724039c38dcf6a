package replication

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/refusal"
)

// transition is the change of one partition's role.
type transition struct {
	host       *hosted
	assignment partition.Assignment
	code       *int16 // the partition's error code in the response
}

// roleWork is the execution of one LeaderAndIsr, under the lock of Manager.control. Only the
// configurations are read before that.
type roleWork struct {
	m             *Manager
	request       *kmsg.LeaderAndISRRequest
	brokerEpoch   cluster.BrokerEpoch
	announced     uint64                 // topicConfigs.announced before configs were read
	configs       map[string]topicConfig // of topics with partitions that are not hosted yet
	retry         background.Retry       // of configurations that cannot be read
	leaders       []transition
	followers     []transition
	pendingBegins []pendingBegin
	effects       *effects
	notifications []func()
}

type topicConfig struct {
	config commitlog.LogConfig
	err    error
}

// errUnread: the last partition of the topic was deleted while the others' configurations were read.
var errUnread = errors.New("the topic's configuration was not read")

// unhostedTopics returns the topics with partitions that are not hosted yet, or that a move brings: a hosted
// replica can be of another topic then.
func (w *roleWork) unhostedTopics() []string {
	topics := map[string]struct{}{}
	note := func(topic string, state *kmsg.LeaderAndISRRequestTopicPartition) {
		tp := cluster.TopicPartition{Topic: topic, Partition: state.Partition}
		if w.m.partitions.get(tp) == nil || slices.Contains(state.AddingReplicas, int32(w.m.config.Self)) {
			topics[topic] = struct{}{}
		}
	}
	for i := range w.request.PartitionStates {
		note(w.request.PartitionStates[i].Topic, &w.request.PartitionStates[i])
	}
	for i := range w.request.TopicStates {
		topic := &w.request.TopicStates[i]
		for p := range topic.PartitionStates {
			note(topic.Topic, &topic.PartitionStates[p])
		}
	}
	return slices.Sorted(maps.Keys(topics))
}

// configReaders is how many topic configurations are read at the same time.
const configReaders = 16

// readConfigs reads several configurations at a time: a broker that restarts gets all its partitions
// in one request. It can learn of a new topic before its member of the ensemble has it, and no notification would
// correct such a read.
func (w *roleWork) readConfigs(names []string) {
	if len(names) > 0 && w.m.config.SyncEnsemble != nil {
		if err := w.m.config.SyncEnsemble(); err != nil {
			for _, name := range names {
				w.configs[name] = topicConfig{err: err}
			}
			return
		}
	}
	var mu sync.Mutex
	w.m.background.Each(len(names), configReaders, func(i int) {
		config, err := w.m.config.TopicConfig(names[i])
		mu.Lock()
		defer mu.Unlock()
		w.configs[names[i]] = topicConfig{config, err}
	})
}

// decideAll sorts the partitions into new leaders, new followers and refusals.
func (w *roleWork) decideAll(response *kmsg.LeaderAndISRResponse) {
	byID := w.request.Version >= 5
	count := len(w.request.PartitionStates)
	for i := range w.request.TopicStates {
		count += len(w.request.TopicStates[i].PartitionStates)
	}
	// The slices must not grow later: transitions keep pointers to the codes.
	if !byID {
		response.Partitions = make([]kmsg.LeaderAndISRResponseTopicPartition, 0, count)
	}
	add := func(topic string, partition int32) *int16 {
		response.Partitions = append(response.Partitions, kmsg.LeaderAndISRResponseTopicPartition{Topic: topic, Partition: partition})
		return &response.Partitions[len(response.Partitions)-1].ErrorCode
	}
	for i := range w.request.PartitionStates {
		state := &w.request.PartitionStates[i]
		w.decide(state.Topic, cluster.TopicID{}, state, add(state.Topic, state.Partition))
	}
	for i := range w.request.TopicStates {
		topic := &w.request.TopicStates[i]
		if !byID {
			for p := range topic.PartitionStates {
				state := &topic.PartitionStates[p]
				w.decide(topic.Topic, cluster.TopicID{}, state, add(topic.Topic, state.Partition))
			}
			continue
		}
		answer := kmsg.NewLeaderAndISRResponseTopic()
		answer.TopicID = topic.TopicID
		answer.Partitions = make([]kmsg.LeaderAndISRResponseTopicPartition, len(topic.PartitionStates))
		for p := range topic.PartitionStates {
			state := &topic.PartitionStates[p]
			answer.Partitions[p].Partition = state.Partition
			w.decide(topic.Topic, topic.TopicID, state, &answer.Partitions[p].ErrorCode)
		}
		response.Topics = append(response.Topics, answer)
	}
}

func (w *roleWork) decide(topic string, id cluster.TopicID, state *kmsg.LeaderAndISRRequestTopicPartition, code *int16) {
	err := w.decidePartition(topic, id, state, code)
	*code = refusal.Code(err)
	if err != nil && !errors.Is(err, kerr.StaleControllerEpoch) {
		w.m.logger.Warn("role change refused", "topic", topic, "partition", state.Partition, "leader", state.Leader,
			"leaderEpoch", state.LeaderEpoch, "err", err)
	}
}

func (w *roleWork) decidePartition(topic string, id cluster.TopicID, state *kmsg.LeaderAndISRRequestTopicPartition, code *int16) error {
	m := w.m
	tp := cluster.TopicPartition{Topic: topic, Partition: state.Partition}
	next := transition{assignment: assignmentOf(state), code: code}
	next.host = m.partitions.get(tp)
	current, role, logID := cluster.NoLeaderEpoch, partition.Unassigned, cluster.TopicID{}
	if h := next.host; h != nil {
		h.mu.Lock()
		current, role, logID = h.replica.LeaderEpoch(), h.replica.Role(), h.topicID
		err := h.usableLocked()
		h.mu.Unlock()
		if err != nil {
			return err
		}
	} else if log := m.config.Logs.Get(tp); log != nil {
		logID = log.TopicID()
	}
	decision, err := partition.Decide(m.config.Self, current, role, logID, id, &next.assignment)
	if errors.Is(err, kerr.InconsistentTopicID) {
		// A replica that began in this registration has missed no deletion, so the request is the outdated one.
		if (next.host != nil && next.host.since >= w.brokerEpoch) || !startsCopy(m.config.Self, &next.assignment) {
			return m.otherTopic(tp, id, logID)
		}
		if err := m.setAside(tp, current, func() error { return m.config.Logs.SetAside(tp) }); err != nil {
			return err
		}
		return w.decidePartition(topic, id, state, code)
	}
	if next.host != nil && next.assignment.Leader == m.config.Self && next.assignment.LeaderEpoch >= current &&
		(err == nil || errors.Is(err, kerr.StaleControllerEpoch)) {
		m.right.confirmByController(next.host, w.brokerEpoch, next.assignment.LeaderEpoch)
		next.host.endEarlierDrain(cluster.ControllerEpoch(w.request.ControllerEpoch), w.effects)
	}
	switch decision {
	case partition.Refuse:
		return err
	case partition.AssignTopicID:
		return next.host.setTopicID(id)
	case partition.DropTopicID:
		m.fetchers.Rename(&next.host.fetching, cluster.TopicID{})
		return nil
	}
	if next.host == nil {
		if m.knowsLaterEpoch(tp, id, next.assignment.LeaderEpoch) {
			return kerr.StaleControllerEpoch
		}
		if next.host, err = w.hostNew(tp, id, createdJustNow(m.config.Self, state)); err != nil {
			return err
		}
		m.right.confirmByController(next.host, w.brokerEpoch, next.assignment.LeaderEpoch)
	} else if logID.IsZero() && !id.IsZero() {
		if err := next.host.setTopicID(id); err != nil {
			return err
		}
	}
	if epoch := next.assignment.LeaderEpoch; startsCopy(m.config.Self, &next.assignment) && m.config.Logs.IsLeftover(next.host.log, epoch) {
		if err := m.setAside(tp, current, func() error { return m.config.Logs.SetLeftoverAside(tp, epoch) }); err != nil {
			return err
		}
		return w.decidePartition(topic, id, state, code)
	}
	if _, found := cluster.Tagged(&state.UnknownTags, cluster.UncommittedTag); found {
		next.host.log.NoteUncommitted(next.assignment.LeaderEpoch)
	}
	next.host.setJoining(slices.Contains(next.assignment.Adding, m.config.Self))
	if decision == partition.BecomeLeader {
		w.leaders = append(w.leaders, next)
	} else {
		w.followers = append(w.followers, next)
	}
	return nil
}

// startsCopy reports whether a move adds a broker that is to copy the partition from a leader. A folder of another topic
// is no replica of it then, whichever topic is the right one, and must not keep the move from ending.
func startsCopy(self cluster.BrokerID, a *partition.Assignment) bool {
	return a.Leader >= 0 && slices.Contains(a.Adding, self) && !slices.Contains(a.ISR, self)
}

func (h *hosted) setJoining(joining bool) {
	defer h.beginWrite().Add(-1)
	h.log.SetJoining(joining)
}

// setAside has rename keep a log as a stray folder. A broker that was paused or cut off may still host it.
func (m *Manager) setAside(tp cluster.TopicPartition, epoch cluster.LeaderEpoch, rename func() error) error {
	defer m.beginRemoval(tp).Add(-1)
	if h := m.partitions.get(tp); h != nil {
		return m.evict(h, epoch, rename)
	}
	return rename()
}

// otherTopic returns the error for a log that is from another topic of the same name.
func (m *Manager) otherTopic(tp cluster.TopicPartition, id, logID cluster.TopicID) error {
	folder := ""
	if log := m.config.Logs.Get(tp); log != nil {
		folder = log.Path()
	}
	return fmt.Errorf("%w: the topic has the id %s, but the records in %s have the id %s; "+
		"stop the broker, move the folder away, and start the broker", kerr.InconsistentTopicID, id, folder, logID)
}

// knowsLaterEpoch reports whether the metadata has a later leader epoch of a partition that is not
// hosted. Then the LeaderAndIsr of that epoch has already arrived, and was refused. If the replica
// began in an earlier epoch now, no request would move it to the later one.
func (m *Manager) knowsLaterEpoch(tp cluster.TopicPartition, id cluster.TopicID, epoch cluster.LeaderEpoch) bool {
	image := m.config.Metadata.Image()
	known, found := image.Partition(tp)
	return found && !id.IsZero() && image.TopicID(tp.Topic) == id && known.LeaderEpoch > epoch
}

// createdJustNow reports whether the controller has just created this broker's replica. Then no log
// has records of it. IsNew alone is not enough: when Apache's controller continues a reassignment,
// it also sets IsNew for added replicas that are already in sync. If a replica is in sync from its
// creation on, the leader epoch is 0, or the state is the partition's first and has a leader: where
// a restore is possible, understudy's controller begins with a later epoch.
func createdJustNow(self cluster.BrokerID, state *kmsg.LeaderAndISRRequestTopicPartition) bool {
	first := state.ZKVersion == 0 && state.Leader >= 0 && cluster.LeaderEpoch(state.LeaderEpoch).FollowsGap(0)
	return state.IsNew && (state.LeaderEpoch == 0 || first || !slices.Contains(state.ISR, int32(self)))
}

func assignmentOf(state *kmsg.LeaderAndISRRequestTopicPartition) partition.Assignment {
	eligible, _ := cluster.EligibleIn(&state.UnknownTags)
	return partition.Assignment{
		PartitionState: cluster.PartitionState{
			Leader: cluster.BrokerID(state.Leader), LeaderEpoch: cluster.LeaderEpoch(state.LeaderEpoch), ISR: cluster.BrokerIDs(state.ISR),
			Recovery: cluster.LeaderRecoveryState(state.LeaderRecoveryState), Eligible: eligible,
			ControllerEpoch: cluster.ControllerEpoch(state.ControllerEpoch), PartitionEpoch: cluster.PartitionEpoch(state.ZKVersion),
		},
		Replicas: cluster.BrokerIDs(state.Replicas), Adding: cluster.BrokerIDs(state.AddingReplicas),
	}
}

// hostNew opens or creates the log and hosts the partition, without a role.
func (w *roleWork) hostNew(tp cluster.TopicPartition, id cluster.TopicID, isNew bool) (*hosted, error) {
	m := w.m
	read, found := w.configs[tp.Topic]
	if !found {
		read.err = errUnread
		w.configs[tp.Topic] = read
	}
	if read.err != nil {
		// The controller has to know of a failed directory. This broker repeats the work without it.
		return nil, cmp.Or(m.config.Logs.Unavailable(tp, isNew), read.err)
	}
	writing := m.disks.of(anyDirectory).Begin()
	log, err := m.config.Logs.GetOrCreate(tp, id, read.config, isNew)
	writing.Add(-1)
	if err != nil {
		return nil, err
	}
	log.SetConfig(read.config)
	if !id.IsZero() {
		if err := log.SetTopicID(id); err != nil {
			return nil, err
		}
	}
	// The log's high watermark is the checkpointed one, limited to the log's range.
	h := &hosted{m: m, tp: tp, log: log, since: w.brokerEpoch, minISR: int(read.config.MinInsyncReplicas), topicID: log.TopicID()}
	h.replica = partition.New(&m.settings, log.HighWatermark(), log.ProvenOffset(), h.broken)
	h.setDurableLocked(read.config.FlushMessages)
	m.partitions.add(h)
	return h, nil
}

// setTopicID gives a partition its topic id, in the log and for fetching.
func (h *hosted) setTopicID(id cluster.TopicID) error {
	if err := h.log.SetTopicID(id); err != nil {
		return err
	}
	h.mu.Lock()
	h.topicID = id
	h.mu.Unlock()
	h.m.fetchers.Rename(&h.fetching, id)
	return nil
}

func (w *roleWork) makeLeaders() {
	for i := range w.leaders {
		w.m.fetchers.Stop(&w.leaders[i].host.fetching)
	}
	for i := range w.leaders {
		w.makeLeader(&w.leaders[i])
	}
}

func (w *roleWork) makeLeader(t *transition) {
	m, h := w.m, t.host
	defer h.beginWrite().Add(-1)
	h.role.Lock()
	defer h.role.Unlock()
	end := h.log.EndOffset()
	holds := m.tier != nil && m.tier.Holds(h.log, t.assignment.LeaderEpoch, t.assignment.Recovery == cluster.Recovering)
	h.mu.Lock()
	defer h.mu.Unlock()
	env := h.environment()
	wasLeader := h.replica.IsLeader()
	accepted, _ := h.replica.MakeLeader(&t.assignment, h.log.LocalStartOffset(), end, &env)
	if !accepted {
		return
	}
	if !wasLeader && t.assignment.LeaderEpoch > 0 && len(t.assignment.Replicas) > 1 {
		h.newLeaderUntil.Store(int64(env.Now.Add(newLeadership)))
	}
	if !wasLeader && m.leaving.Load() { // it is about to hand over again, and may have no time left for a backlog
		h.replica.Drain(cluster.FinalDrain, math.MaxInt64)
	}
	h.publishLocked()
	if h.replica.NeedsLagSamples() {
		h.sampleLagSoonLocked()
	}
	h.noteLevelLocked(true, env.Now)
	serving := wasLeader && !h.held.Load()
	h.held.Store(holds && !serving)
	if h.held.Load() {
		m.tier.Wake()
	} else if err := h.beginEpochLocked(serving, end); err != nil {
		*t.code = refusal.Code(err)
		return
	}
	for _, id := range t.assignment.ISR {
		if id != m.config.Self { // the first fetch needs a new connection, and Apache's followers pause after a failed one
			m.activity.expect(id, m.now()+partition.Instant(m.config.FollowerSilenceMax))
		}
	}
	w.effects.submit(h, h.replica.ReviewEligible(&env))
	h.replica.Synced(h.log.SyncedOffset(), &env)
	h.syncSoonLocked()
	w.pendingBegins = h.appendPendingBeginLocked(w.pendingBegins)
	h.highWatermarkMovedLocked(w.effects)
	h.flushIfExposedLocked()
	h.wakeAllLocked(w.effects)
	w.notify(h, t.assignment.LeaderEpoch, true)
	m.logger.Debug("became leader", "topic", h.tp.Topic, "partition", h.tp.Partition, "leaderEpoch", t.assignment.LeaderEpoch,
		"partitionEpoch", t.assignment.PartitionEpoch, "isr", t.assignment.ISR, "logEnd", end, "wasLeader", wasLeader)
}

// beginEpochLocked notes the leader's epoch in its log.
func (h *hosted) beginEpochLocked(wasLeader bool, end cluster.Offset) error {
	epoch := h.replica.LeaderEpoch()
	if !wasLeader && len(h.replica.Replicas()) == 1 && epoch > 0 && h.log.NoteLostTail() { // no controller has asked
		h.m.logger.Warn("leading with a log that may lack committed records; the partition has no other replica",
			"topic", h.tp.Topic, "partition", h.tp.Partition, "logEnd", end, "folder", h.log.Path())
	}
	// Epochs without a record belong into the cache, too: later leaders need them to find where
	// logs diverge.
	return h.log.AssignEpoch(epoch, end)
}

// makeFollowers makes replicas follow their new leaders. If the leader is not alive, or there is
// none, the replica keeps its role, epoch and fetcher, as in Kafka.
func (w *roleWork) makeFollowers() {
	var fetches []fetcher.Order
	for i := range w.followers {
		t := &w.followers[i]
		if !w.leaderKnown(t.assignment.Leader) {
			w.m.logger.Debug("leader not alive; keeping the role", "topic", t.host.tp.Topic, "partition", t.host.tp.Partition,
				"leader", t.assignment.Leader, "leaderEpoch", t.assignment.LeaderEpoch)
			continue
		}
		if order, ok := w.makeFollower(t); ok {
			fetches = append(fetches, order)
		}
	}
	w.m.fetchers.Follow(fetches...)
}

// leaderKnown reports whether the metadata cache or the request itself names the leader as alive. A
// controller may send LeaderAndIsr before UpdateMetadata.
func (w *roleWork) leaderKnown(leader cluster.BrokerID) bool {
	if leader == cluster.NoBroker {
		return false
	}
	if w.m.alive(leader) {
		return true
	}
	for i := range w.request.LiveLeaders {
		if cluster.BrokerID(w.request.LiveLeaders[i].BrokerID) == leader {
			return true
		}
	}
	return false
}

func (w *roleWork) makeFollower(t *transition) (fetcher.Order, bool) {
	m, h := w.m, t.host
	defer h.beginWrite().Add(-1)
	m.fetchers.Stop(&h.fetching)
	h.role.Lock()
	defer h.role.Unlock()
	h.mu.Lock()
	wasLeader := h.replica.IsLeader()
	accepted := h.replica.MakeFollower(&t.assignment)
	if accepted {
		h.held.Store(false)
		h.ahead.Store(false)
		h.takeReleasedLocked(w.effects)
		h.wakeAllLocked(w.effects)
	}
	topicID, highWatermark := h.topicID, h.replica.HighWatermark()
	h.mu.Unlock()
	if !accepted {
		return fetcher.Order{}, false
	}
	if len(t.assignment.ISR) < len(t.assignment.Replicas) {
		h.log.SyncSoon()
	}
	// Usually the leader compares epochs, and answers with the offset to truncate to. A log without epochs
	// keeps the records that are known to be committed.
	if h.log.EndsWithoutEpoch() && highWatermark < h.log.EndOffset() {
		err := h.log.BeforeTruncation(highWatermark, highWatermark, t.assignment.LeaderEpoch)
		if err == nil {
			err = h.log.TruncateTo(highWatermark)
		}
		if err != nil {
			*t.code = refusal.Code(err)
			return fetcher.Order{}, false
		}
		h.mu.Lock()
		h.replica.Truncated(h.log.LocalStartOffset(), h.log.EndOffset())
		h.mu.Unlock()
	}
	if wasLeader {
		w.notify(h, t.assignment.LeaderEpoch, false)
	}
	m.logger.Debug("became follower", "topic", h.tp.Topic, "partition", h.tp.Partition, "leader", t.assignment.Leader,
		"leaderEpoch", t.assignment.LeaderEpoch, "logEnd", h.log.EndOffset(), "highWatermark", highWatermark)
	if m.leaving.Load() && !slices.Contains(t.assignment.ISR, m.config.Self) {
		return fetcher.Order{}, false
	}
	sink := &follower{hosted: h, leader: t.assignment.Leader, epoch: t.assignment.LeaderEpoch}
	return fetcher.Order{
		Handle: &h.fetching, Sink: sink, TP: h.tp, TopicID: topicID,
		Leader: sink.leader, Epoch: sink.epoch, Endpoint: w.endpointOf(sink.leader),
	}, true
}

// endpointOf returns the leader's address if the request has it, otherwise the zero Endpoint.
func (w *roleWork) endpointOf(leader cluster.BrokerID) cluster.Endpoint {
	for i := range w.request.LiveLeaders {
		if live := &w.request.LiveLeaders[i]; cluster.BrokerID(live.BrokerID) == leader {
			return cluster.Endpoint{Host: live.Host, Port: live.Port}
		}
	}
	return cluster.Endpoint{}
}

func (w *roleWork) notify(h *hosted, epoch cluster.LeaderEpoch, leader bool) {
	if change := w.m.roleChanges.of(h.tp.Topic); change != nil {
		partition := h.tp.Partition
		w.notifications = append(w.notifications, func() { change(partition, epoch, leader) })
	}
}
