package controller

import (
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
	"understudy/internal/streaming/registry"
)

// membership follows which brokers are registered, refusing connections or shutting down, and which of their
// log directories have failed.
type membership struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
	inquiries     *inquiries
	deletions     *deletions

	sessionTimeout time.Duration // Settings.SessionTimeout
	stopDrainMax   time.Duration // Settings.StopDrainMax
}

// readAll lists the registered brokers, and reacts to changes. Reading them also renews the
// watches.
func (m *membership) readAll() {
	m.execute([]registry.Op{{Kind: registry.OpChildren, Path: registry.PathBrokerIDs, Watch: true}}, func(results []registry.OpResult) {
		ops, ids := brokerReads(results[0].Children)
		m.execute(ops, func(results []registry.OpResult) {
			m.compare(m.decode(ids, results))
		})
	})
}

func brokerReads(names []string) (ops []registry.Op, ids []cluster.BrokerID) {
	for _, name := range names {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil || id < 0 {
			continue
		}
		ids = append(ids, cluster.BrokerID(id))
		ops = append(ops, registry.Op{Kind: registry.OpGet, Path: registry.BrokerPath(cluster.BrokerID(id)), Watch: true})
	}
	return ops, ids
}

// decode leaves out brokers that are no longer registered, and those whose registration is
// unreadable.
func (m *membership) decode(ids []cluster.BrokerID, results []registry.OpResult) map[cluster.BrokerID]cluster.Broker {
	found := map[cluster.BrokerID]cluster.Broker{}
	for i, id := range ids {
		if results[i].Err != nil {
			continue
		}
		broker, err := registry.BrokerFromResult(id, &results[i])
		if err != nil {
			m.log(slog.LevelWarn, "ignoring an unreadable broker registration", "broker", id, "error", err)
			continue
		}
		found[id] = broker
	}
	return found
}

// compare finds the brokers that were lost, and those that have started. A broker with a larger
// epoch than before has restarted. It counts as lost first, and then as started.
func (m *membership) compare(found map[cluster.BrokerID]cluster.Broker) {
	var lost, reported, started []cluster.BrokerID
	for _, id := range slices.Clone(m.brokerIDs()) {
		b := m.brokers[id]
		now, there := found[id]
		if there && now.Epoch <= b.Epoch {
			continue
		}
		lost = append(lost, id)
		m.linger(b)
		if b.live() {
			m.logLost(b, "session")
			reported = append(reported, id)
		}
		m.removeBroker(id)
		m.changeChannel(ChannelChange{Broker: b.Broker, Remove: true})
	}
	for id := range found {
		if !m.registered(id) {
			started = append(started, id)
		}
	}
	slices.Sort(started)
	start := func() {
		for _, id := range started {
			m.addBroker(found[id], m.now)
			m.changeChannel(ChannelChange{Broker: found[id]})
			m.log(slog.LevelInfo, "broker started", "broker", id, "brokerEpoch", found[id].Epoch)
		}
		m.startup(started)
	}
	if len(lost) == 0 {
		start()
		return
	}
	m.electAway(lost, reported, "broker lost", start)
}

// startup notifies all brokers of new ones, and then uses the new ones. In this order, each broker
// knows the others before a LeaderAndIsr names one of them as the leader.
func (m *membership) startup(started []cluster.BrokerID) {
	if len(started) == 0 {
		return
	}
	for _, id := range m.brokerIDs() {
		m.tellMetadata(id, slices.Contains(started, id))
	}
	m.flush()
	for _, p := range m.partitionsOn(started...) {
		m.tellLeader(filter(p.assignment.Replicas, func(id cluster.BrokerID) bool { return slices.Contains(started, id) }), p, false)
	}
	m.elections.settleOn(m.affectedBy(started), "broker started", func() {
		m.inquiries.ask()
		m.reassignments.resume(func() {
			m.deletions.resume(started)
		})
	})
}

// affectedBy returns the brokers whose partitions may need another state because some have started.
func (m *membership) affectedBy(started []cluster.BrokerID) []cluster.BrokerID {
	if slices.ContainsFunc(started, func(id cluster.BrokerID) bool { return m.brokers[id].EpochFloor > 0 }) {
		return m.brokerIDs() // see epochFloor
	}
	cutOff := func(id cluster.BrokerID) bool { return m.health.Links.Cut(m.self, id) } // see reachesMost
	return slices.Concat(started, filter(m.brokerIDs(), cutOff))
}

// read updates a broker's endpoints after a change.
func (m *membership) read(id cluster.BrokerID) {
	ops := []registry.Op{{Kind: registry.OpGet, Path: registry.BrokerPath(id), Watch: true}}
	m.execute(ops, func(results []registry.OpResult) {
		known := m.brokers[id]
		found, there := m.decode([]cluster.BrokerID{id}, results)[id]
		sameRegistration := known != nil && there && found.Epoch == known.Epoch
		if !sameRegistration || slices.Equal(found.Endpoints, known.Endpoints) {
			return // readAll handles brokers that start or stop
		}
		known.Broker = found
		m.census = nil
		m.changeChannel(ChannelChange{Broker: found})
		m.startup([]cluster.BrokerID{id}) // the requests in the old channel are lost
	})
}

// onRefused treats a broker whose process has died like one that is shutting down.
func (m *membership) onRefused(id cluster.BrokerID, epoch cluster.BrokerEpoch) {
	b := m.brokers[id]
	if b == nil || b.Epoch != epoch || id == m.self {
		return
	}
	if b.refusing || b.shuttingDown { // its leaders have been moved already
		return
	}
	b.refusing = true
	m.logLost(b, "refused")
	m.electAway([]cluster.BrokerID{id}, []cluster.BrokerID{id}, "broker refused connections", nothing)
}

// onDied ends a broker's session before its timeout, so that clients and other brokers stop using it. The evidence
// is no proof: a proxy that carries all its connections may be restarting. That costs the broker a new registration, but the
// election of a replica outside the ISR would cost records. Where one could follow, the session lasts as long as in Kafka.
func (m *membership) onDied(id cluster.BrokerID, epoch cluster.BrokerEpoch) {
	if b := m.brokers[id]; b == nil || b.Epoch != epoch {
		return
	}
	replicated := filterPartitions(m.partitionsOn(id), func(p *partition) bool { return len(p.assignment.Replicas) > 1 })
	if slices.ContainsFunc(replicated, func(p *partition) bool { return p.state.Leader == id && p.state.Eligible.Any() }) {
		return
	}
	topics := topicsOf(replicated)
	m.elections.readRules(topics, func(rules map[*topic]inquiry.Topic) {
		if !slices.ContainsFunc(topics, func(t *topic) bool { return rules[t].Unclean }) {
			m.effects.Dead = append(m.effects.Dead, id)
		}
	})
}

// onAnswered reverses onRefused: the process is alive after all.
func (m *membership) onAnswered(id cluster.BrokerID, epoch cluster.BrokerEpoch) {
	b := m.brokers[id]
	if b == nil || b.Epoch != epoch || !b.refusing {
		return
	}
	b.refusing = false
	m.log(slog.LevelWarn, "broker answers after all", "broker", id, "brokerEpoch", epoch)
	m.startup([]cluster.BrokerID{id})
}

// onControlledShutdown moves leaders away from a broker that is about to stop, and removes it from
// the ISRs. The broker may ask again. It counts as shutting down until its registration ends.
func (m *membership) onControlledShutdown(request *kmsg.ControlledShutdownRequest) {
	response := request.ResponseKind().(*kmsg.ControlledShutdownResponse)
	id := cluster.BrokerID(request.BrokerID)
	b := m.brokers[id]
	switch {
	case b == nil && request.BrokerEpoch >= 0:
		response.ErrorCode = kerr.UnknownServerError.Code
	case b == nil:
		response.ErrorCode = kerr.BrokerNotAvailable.Code
	case cluster.BrokerEpoch(request.BrokerEpoch) != b.Epoch: // also a request without one, which any client could send
		response.ErrorCode = kerr.StaleBrokerEpoch.Code
	}
	if response.ErrorCode != 0 {
		m.reply(response)
		return
	}
	answer := func(remaining []*partition) {
		for _, p := range remaining {
			response.PartitionsRemaining = append(response.PartitionsRemaining,
				kmsg.ControlledShutdownResponsePartitionsRemaining{Topic: p.tp.Topic, Partition: p.tp.Partition})
		}
		m.reply(response)
	}
	led := func() []*partition {
		return filterPartitions(m.partitionsOn(id), func(p *partition) bool { return p.state.Leader == id })
	}
	m.afterDrain(led, usual, &Drain{limit: m.stopDrainMax, replies: true, then: func() {
		if m.brokers[id] != b {
			response.ErrorCode = kerr.StaleBrokerEpoch.Code
			m.reply(response)
			return
		}
		m.release(id, m.partitionsOn(id), nil, func() { // it has all its records, and the members that were held may not
			if !b.shuttingDown {
				b.shuttingDown = true
				m.logLost(b, "shutdown")
			}
			m.shutDown(id, answer)
		})
	}})
}

// shutDown first moves the leaders away from a broker. Then it removes the broker from the ISRs of
// the partitions that it follows, and tells it to stop following.
func (m *membership) shutDown(id cluster.BrokerID, done func(remaining []*partition)) {
	since := m.now
	parts := filterPartitions(m.partitionsOn(id), func(p *partition) bool { return len(p.assignment.Replicas) > 1 && p.known })
	leads := func(p *partition) bool { return p.state.Leader == id }
	led := filterPartitions(parts, leads)
	followed := slices.DeleteFunc(parts, leads)
	m.elections.adjust(led, "controlled shutdown", func(electedFrom map[cluster.BrokerID]int) {
		remove := func(p *partition) (cluster.PartitionState, bool, error) {
			next, write := m.place(p, usual)
			return next, write, nil
		}
		m.states.change(followed, remove, func(o outcome) {
			m.tellStop(id, o.p, false) // after the change of the ISR, so that no acknowledgement waits for the stopped replica
			if o.err == nil {
				m.tellLeader(without(o.p.assignment.Replicas, id), o.p, false)
			}
		}, func() {
			m.log(slog.LevelInfo, "partitions elected", "broker", id, "partitions", electedFrom[id], "took", m.now.Sub(since))
			done(filterPartitions(led, leads))
		})
	})
}

func without(list []cluster.BrokerID, id cluster.BrokerID) []cluster.BrokerID {
	return filter(list, func(other cluster.BrokerID) bool { return other != id })
}

// onLeaderAndISR learns that a broker is alive, and which of its replicas are offline: their log directory has failed,
// or their folder is from another topic of the same name. No other error of a partition matters here.
func (m *membership) onLeaderAndISR(event leaderAndISRAnswered) {
	b := m.brokers[event.id]
	if b == nil || b.Epoch != event.epoch || event.response.ErrorCode != 0 {
		return
	}
	b.answered = true
	var failed, served, returned []*partition
	committed := map[*partition]cluster.Offset{}
	for _, answered := range event.response.Topics {
		t := m.byTopicID[answered.TopicID]
		if t == nil {
			continue
		}
		for _, answer := range answered.Partitions {
			p := t.partition(answer.Partition)
			if p == nil {
				continue
			}
			_, known := b.offline[p.tp]
			switch {
			case answer.ErrorCode == kerr.KafkaStorageError.Code && !known, answer.ErrorCode == kerr.InconsistentTopicID.Code && !known:
				b.offline[p.tp] = struct{}{}
				failed = append(failed, p)
			case answer.ErrorCode == 0 || answer.ErrorCode == kerr.StaleControllerEpoch.Code: // it had the role already
				delete(b.offline, p.tp)
				if end, named := cluster.CommittedIn(&answer.UnknownTags); named && p.state.Leader == b.ID {
					committed[p] = end
				}
				served = append(served, p)
				if known {
					returned = append(returned, p)
				}
			}
		}
	}
	if len(failed)+len(returned) == 0 {
		m.release(b.ID, served, committed, nothing)
		return
	}
	reason := "replica returned"
	if len(failed) > 0 {
		reason = "log directory failed"
		m.log(slog.LevelWarn, "replicas on a failed log directory, or with the folder of another topic", "broker", event.id, "partitions", len(failed))
	}
	changed := slices.Concat(failed, returned)
	slices.SortFunc(changed, comparePartitions)
	m.elections.adjust(changed, reason, func(map[cluster.BrokerID]int) { m.release(b.ID, served, committed, nothing) })
}

// readLogDirEvents finds out which replicas are on failed log directories. It sends the brokers
// that report a failure all their partitions, and they answer with an error for each failed one.
func (m *membership) readLogDirEvents() {
	m.readNotes(registry.PathLogDirEvents, func(data [][]byte) {
		for _, note := range data {
			id, err := registry.DecodeLogDirEvent(note)
			if err != nil || !m.registered(id) {
				continue
			}
			for _, p := range m.partitionsOn(id) {
				m.tellLeader([]cluster.BrokerID{id}, p, false)
			}
		}
	})
}

// electAway moves the leaders away from lost brokers, and removes these brokers from the ISRs. It
// logs how long that took. Brokers that are not in reported had refused connections before, and were logged
// then: it logs them again only if they still led partitions.
func (m *membership) electAway(ids, reported []cluster.BrokerID, reason string, done func()) {
	since := m.now
	for _, id := range ids {
		m.deletions.failOn(id)
	}
	m.elections.adjust(m.partitionsOn(ids...), reason, func(electedFrom map[cluster.BrokerID]int) {
		m.tellAllBrokers() // even without partitions: the list of brokers has changed
		for _, id := range ids {
			if electedFrom[id] > 0 || slices.Contains(reported, id) {
				m.log(slog.LevelInfo, "partitions elected", "broker", id, "partitions", electedFrom[id], "took", m.now.Sub(since))
			}
		}
		m.inquiries.ask()
		done()
	})
}

func (m *membership) logLost(b *broker, evidence string) {
	b.lostAt = m.now
	m.log(slog.LevelInfo, "broker lost", "broker", b.ID, "brokerEpoch", b.Epoch, "evidence", evidence,
		"at", m.now.UTC().Format(time.RFC3339Nano))
}
