package controller

import (
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

const (
	uncleanKey = "unclean.leader.election.enable"
	minISRKey  = "min.insync.replicas"
)

// elections adapts leaders and ISRs to which brokers are live.
type elections struct {
	shared
	states         *stateWriter
	uncleanDefault bool       // unclean.leader.election.enable of this broker
	minISR         func() int // Settings.MinISR
}

// adjust adapts partitions to which brokers are live. New partitions get their first leader,
// partitions whose leader is not online get another one, and replicas that are not online leave the
// ISR. done gets the number of elected leaders by previous leader.
func (e *elections) adjust(parts []*partition, reason string, done func(electedFrom map[cluster.BrokerID]int)) {
	var fresh, known []*partition
	for _, p := range parts {
		switch {
		case p.topic.deletion != nil:
		case p.known:
			known = append(known, p)
		default:
			fresh = append(fresh, p)
		}
	}
	electedFrom := map[cluster.BrokerID]int{}
	e.readUncleanIfNeeded(known, func(rules map[*topic]topicRules) {
		decide := func(p *partition) (cluster.PartitionState, bool, error) { return e.decide(p, rules[p.topic].unclean) }
		e.states.change(e.electionsFirst(known), decide, func(o outcome) {
			e.adjusted(o, reason)
			if o.written && o.p.state.Leader >= 0 && o.before.Leader != o.p.state.Leader {
				electedFrom[o.before.Leader]++
			}
		}, func() {
			e.initialise(fresh, func() { done(electedFrom) })
		})
	})
}

// electionsFirst moves the partitions that need a leader to the front.
func (e *elections) electionsFirst(parts []*partition) []*partition {
	out := make([]*partition, 0, len(parts))
	var rest []*partition
	for _, p := range parts {
		if e.leaderOnline(p) {
			rest = append(rest, p)
		} else {
			out = append(out, p)
		}
	}
	return append(out, rest...)
}

// decide returns the next state of a partition, and whether it has to be written.
func (e *elections) decide(p *partition, unclean bool) (cluster.PartitionState, bool, error) {
	next, write := e.decideLeader(p, unclean)
	write = write && e.hold(p, &next)
	if !e.isBehind(p) {
		return next, write, nil
	}
	next.LeaderEpoch = max(next.LeaderEpoch, p.state.LeaderEpoch+1) // which raises it
	return next, true, nil
}

func (e *elections) decideLeader(p *partition, unclean bool) (cluster.PartitionState, bool) {
	mayLead := e.eligible(p)
	eligible := func(id cluster.BrokerID) bool { return mayLead(id) && p.has(id) } // the ISR may have one that is no longer assigned
	bounced := func(id cluster.BrokerID) bool { return e.bounced(p, id) }
	if slices.ContainsFunc(p.state.ISR, bounced) {
		if next, ok := electBounced(p.assignment.Replicas, &p.state, eligible, bounced); ok {
			return next, next.Leader != p.state.Leader || bounced(next.Leader) || len(next.ISR) < len(p.state.ISR)
		}
	}
	if e.onlySuspects(p) { // the partition has no leader until the inquiry is over
		return withoutLeader(p.state), p.state.Leader >= 0
	}
	if e.leaderOnline(p) {
		next, changed := removeFromISR(&p.state, func(id cluster.BrokerID) bool { return !eligible(id) })
		return next, changed
	}
	// If no other replica can lead, a leader that is suspected or shutting down stays: it may be
	// alive.
	mayServe := p.state.Leader >= 0 && !e.certainlyGone(p, p.state.Leader)
	established := func(id cluster.BrokerID) bool { return eligible(id) && p.established(id) }
	next, _, ok := electOffline(p.assignment.Replicas, &p.state, established, unclean && !mayServe && !e.needsUncleanInquiry(p))
	if ok {
		return next, true
	}
	if mayServe && e.restarted(p, e.brokers[p.state.Leader]) { // the new process must not continue in the old one's epoch
		return withoutLeader(p.state), true
	}
	if mayServe {
		return p.state, false
	}
	next, changed := removeFromISR(&p.state, func(id cluster.BrokerID) bool { return e.certainlyGone(p, id) })
	return next, changed
}

// established reports whether a replica is more than the unfinished copy of a move. The setting for unclean elections
// needs such a replica. Otherwise a restart that loses nothing without the move would lose all that is not copied yet.
func (p *partition) established(id cluster.BrokerID) bool {
	return !slices.Contains(p.assignment.Adding, id) || slices.Contains(p.state.ISR, id)
}

func withoutLeader(state cluster.PartitionState) cluster.PartitionState {
	state.Leader = cluster.NoBroker
	state.LeaderEpoch++
	return state
}

func (e *elections) adjusted(o outcome, reason string) {
	p := o.p
	if o.err != nil {
		e.log(slog.LevelWarn, "cannot change a partition", "topic", p.tp.Topic, "partition", p.tp.Partition, "reason", reason, "error", o.err)
		return
	}
	if p.state.Leader >= 0 && e.registered(p.state.Leader) {
		p.status = statusOnline
	} else {
		p.status = statusOffline
	}
	if !o.written {
		e.tellAllBrokers(p) // its offline replicas have changed
		e.askIfHeld(p)
		return
	}
	if o.before.Leader != p.state.Leader {
		e.logElection(p, reason)
	}
	e.tellLeader(p.assignment.Replicas, p, false)
}

// readUncleanIfNeeded reads the configuration of topics that have a partition which only an unclean
// election can give a leader.
func (e *elections) readUncleanIfNeeded(parts []*partition, then func(map[*topic]topicRules)) {
	e.readRules(topicsOf(filterPartitions(parts, e.needsUnclean)), then)
}

func (e *elections) needsUnclean(p *partition) bool {
	if p.state.Leader >= 0 && !e.certainlyGone(p, p.state.Leader) || e.needsUncleanInquiry(p) {
		return false
	}
	eligible := e.eligible(p)
	if _, _, clean := electOffline(p.assignment.Replicas, &p.state, eligible, false); clean {
		return false
	}
	_, _, possible := electOffline(p.assignment.Replicas, &p.state, eligible, true)
	return possible
}

// initialise gives partitions without a state znode their first leader: the first replica that is
// online. All online replicas form the ISR. Without any, the partition stays new. If the ensemble has
// forgotten logs that may be this partition's, it has no leader until an inquiry has found
// the furthest log.
func (e *elections) initialise(parts []*partition, done func()) {
	var starting []*partition
	asOf := e.newestRegistration()
	first := map[*topic]cluster.LeaderEpoch{}
	for _, t := range topicsOf(parts) {
		first[t] = e.states.firstEpoch(t)
	}
	for _, p := range parts {
		replicas := filter(p.assignment.Replicas, e.online(p.tp))
		if len(replicas) == 0 {
			e.log(slog.LevelWarn, "no replica is alive to lead a new partition",
				"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas)
			continue
		}
		if roomy := filter(replicas, func(id cluster.BrokerID) bool { return !e.full(p, id) }); len(roomy) > 0 {
			replicas = roomy // see spared
		}
		p.state = cluster.PartitionState{
			Leader: replicas[0], LeaderEpoch: first[p.topic], ISR: replicas, ControllerEpoch: e.states.epoch, AsOf: asOf,
		}
		if e.mayHaveLogs(p) && (len(p.assignment.Replicas) > 1 || e.hasUnassignedLog(p)) {
			p.state.Leader, p.state.ISR, p.state.AsOf = cluster.NoBroker, p.assignment.Replicas, beforeAllRegistrations
		}
		starting = append(starting, p)
	}
	e.initialiseChunk(starting, done)
}

// beforeAllRegistrations is the AsOf of a state that vouches for no process.
const beforeAllRegistrations cluster.BrokerEpoch = 1

func (e *elections) initialiseChunk(parts []*partition, done func()) {
	if len(parts) == 0 {
		done()
		return
	}
	now, rest := e.states.nextChunk(parts)
	var ops []registry.Op
	parent := ""
	for _, p := range now {
		if p.tp.Topic != parent {
			parent = p.tp.Topic
			ops = append(ops, registry.Op{Kind: registry.OpCreate, Path: registry.PartitionsPath(parent)})
		}
		ops = append(ops,
			registry.Op{Kind: registry.OpCreate, Path: registry.PartitionPath(p.tp)},
			registry.Op{Kind: registry.OpCreate, Path: registry.StatePath(p.tp), Data: registry.EncodePartitionState(&p.state)})
	}
	byPath := make(map[string]error, len(ops))
	e.execute(ops, func(results []registry.OpResult) {
		for i := range ops {
			byPath[ops[i].Path] = results[i].Err
		}
		var existing []*partition
		for _, p := range now {
			switch err := byPath[registry.StatePath(p.tp)]; {
			case err == nil:
				e.initialised(p)
			case isExists(err):
				existing = append(existing, p) // an earlier controller wrote it, or this one, and the response was lost
			default:
				e.log(slog.LevelWarn, "cannot initialise a partition", "topic", p.tp.Topic, "partition", p.tp.Partition, "error", err)
			}
		}
		e.states.reread(existing, nil, func(fresh []*partition) {
			for _, p := range fresh {
				e.initialised(p)
			}
			e.flush()
			e.initialiseChunk(rest, done)
		})
	})
}

func (e *elections) initialised(p *partition) {
	p.known, p.status = true, statusOnline
	e.states.records.newcomers = true
	if !e.leaderOnline(p) {
		p.status = statusOffline
	}
	e.logElection(p, "new partition")
	e.tellLeader(p.assignment.Replicas, p, true)
}

// retryLeaderless elects leaders for the partitions without a live one. A nil only selects all of
// them.
func (e *elections) retryLeaderless(reason string, only func(*partition) bool, done func()) {
	e.retry(reason, func(p *partition) bool { return p.status != statusOnline && (only == nil || only(p)) }, done)
}

func (e *elections) retry(reason string, which func(*partition) bool, done func()) {
	var parts []*partition
	e.eachPartition(func(p *partition) {
		if p.topic.deletion == nil && which(p) {
			parts = append(parts, p)
		}
	})
	e.adjust(parts, reason, func(map[cluster.BrokerID]int) { done() })
}

// electWith applies one election rule to partitions. each gets every outcome. Where the rule finds
// no leader, that is an error with the given code.
func (e *elections) electWith(parts []*partition, reason string, code *kerr.Error,
	rule func(*partition) (cluster.PartitionState, bool), recipients func(*partition) []cluster.BrokerID,
	each func(outcome), done func(),
) {
	decide := func(p *partition) (cluster.PartitionState, bool, error) {
		next, ok := rule(p)
		if !ok {
			return p.state, false, noLeader(p, code)
		}
		return next, true, nil
	}
	e.states.change(parts, decide, func(o outcome) {
		if o.err == nil {
			o.p.status = statusOnline
			e.logElection(o.p, reason)
			e.tellLeader(recipients(o.p), o.p, false)
		}
		each(o)
	}, done)
}

func assigned(p *partition) []cluster.BrokerID { return p.assignment.Replicas }

func isExists(err error) bool { return errors.Is(err, registry.ErrNodeExists) }

// topicRules are the settings of a topic that elections depend on.
type topicRules struct {
	unclean bool
	minISR  int
	// changed is the zxid of the last change of the topic's configuration; 0 if there was none.
	changed int64
}

func (e *elections) readRules(topics []*topic, then func(map[*topic]topicRules)) {
	ops := make([]registry.Op, len(topics))
	for i, t := range topics {
		ops[i] = registry.Op{Kind: registry.OpGet, Path: registry.TopicConfigPath(t.name)}
	}
	e.execute(ops, func(results []registry.OpResult) {
		all := map[*topic]topicRules{}
		for i, t := range topics {
			rules := topicRules{unclean: e.uncleanDefault, minISR: e.minISR()}
			config, _ := registry.DecodeConfig(ops[i].Path, results[i].Data) // the brokers report an unreadable one
			if value, ok := config[uncleanKey]; ok {
				rules.unclean = strings.EqualFold(strings.TrimSpace(value), "true")
			}
			if value, err := strconv.Atoi(strings.TrimSpace(config[minISRKey])); err == nil {
				rules.minISR = value
			}
			if results[i].Version > 0 {
				rules.changed = results[i].Mzxid
			}
			all[t] = rules
		}
		then(all)
	})
}

func (e *elections) logElection(p *partition, reason string) {
	e.log(slog.LevelDebug, "leader elected", "topic", p.tp.Topic, "partition", p.tp.Partition,
		"leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch, "isr", p.state.ISR, "reason", reason)
}
