package controller

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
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
	uncleanDefault bool // unclean.leader.election.enable of this broker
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
	e.readRules(topicsOf(filterPartitions(known, e.needsUnclean)), func(rules map[*topic]inquiry.Topic) {
		decide := func(p *partition) (cluster.PartitionState, bool, error) {
			why := usual
			if rules[p.topic].Unclean {
				why = unclean
			}
			next, write := e.place(p, why)
			return next, write, nil
		}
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

func (e *elections) adjusted(o outcome, reason string) {
	p := o.p
	if o.err != nil {
		e.log(slog.LevelWarn, "cannot change a partition", "topic", p.tp.Topic, "partition", p.tp.Partition, "reason", reason, "error", o.err)
		return
	}
	if !o.written {
		e.tellAllBrokers(p) // its offline replicas have changed
		e.askIfHeld(p)
		return
	}
	if o.before.Leader != p.state.Leader {
		e.logElection(p, reason)
	}
	p.announced = true
	e.tellLeader(p.assignment.Replicas, p, false)
}

// needsUnclean reports whether a partition's next state depends on unclean.leader.election.enable.
func (e *elections) needsUnclean(p *partition) bool {
	if e.leaderOnline(p) {
		return false
	}
	next, _ := e.choose(p, unclean)
	return next.Leader >= 0 && !slices.Contains(p.state.ISR, next.Leader)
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
		e.note(p) // it may stay new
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
		if e.mayHaveLogs(p) && (len(p.assignment.Replicas) > 1 || e.hasStray(p)) {
			p.state.Leader = cluster.NoBroker
			p.state.ISR = p.assignment.Replicas
			p.state.AsOf = beforeAllRegistrations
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
	p.known = true
	e.note(p)
	e.states.records.newcomers = true
	e.logElection(p, "new partition")
	e.tellLeader(p.assignment.Replicas, p, true)
}

// settle adjusts those of the partitions that need it.
func (e *elections) settle(parts []*partition, reason string, done func()) {
	e.adjust(filterPartitions(parts, e.needsAdjusting), reason, func(map[cluster.BrokerID]int) { done() })
}

func (e *elections) settleAll(reason string, done func()) { e.settleOn(e.brokerIDs(), reason, done) }

// settleOn settles the partitions on some brokers, and those that an earlier event has left unfinished.
func (e *elections) settleOn(ids []cluster.BrokerID, reason string, done func()) {
	mayChange := func(p *partition) bool { // a single replica leads until its broker has stopped
		leader := e.brokers[p.state.Leader]
		leaderStops := p.known && leader != nil && leader.shuttingDown
		return !leaderStops || len(p.assignment.Replicas) > 1
	}
	parts := append(e.partitionsOn(ids...), e.unusualPartitions(e.isUnfinished)...)
	slices.SortFunc(parts, comparePartitions)
	e.settle(filterPartitions(slices.Compact(parts), mayChange), reason, done)
}

// isUnfinished reports whether adjust may get further with a partition now. One that only waits for its brokers does not count.
func (e *elections) isUnfinished(p *partition) bool {
	if p.topic.deletion != nil || !slices.ContainsFunc(p.assignment.Replicas, e.registered) {
		return false
	}
	if !p.known {
		return true
	}
	_, write := e.place(p, unclean)
	_, held := e.withoutHold(p)
	return write || held
}

func isExists(err error) bool { return errors.Is(err, registry.ErrNodeExists) }

// onConfigured follows a change of a topic's configuration.
func (e *elections) onConfigured(name string) {
	t := e.topics[name]
	if t == nil {
		return
	}
	e.readRules([]*topic{t}, func(rules map[*topic]inquiry.Topic) {
		if rules[t].Unclean {
			e.settle(t.partitions, "unclean election enabled", nothing)
		}
	})
}

// learnRules reads the settings that a failover needs, so that it does not have to. It passes over unknown names.
func (e *elections) learnRules(names []string, then func()) {
	var topics []*topic
	for _, name := range names {
		if t := e.topics[name]; t != nil {
			topics = append(topics, t)
		}
	}
	e.readRules(topics, func(map[*topic]inquiry.Topic) { then() })
}

func (e *elections) readRules(topics []*topic, then func(map[*topic]inquiry.Topic)) {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.name
	}
	e.execute(ruleReads(names), func(results []registry.OpResult) {
		all := map[*topic]inquiry.Topic{}
		for i, t := range topics {
			all[t] = e.decodeRules(t, &results[i])
		}
		then(all)
	})
}

func ruleReads(names []string) []registry.Op {
	ops := make([]registry.Op, len(names))
	for i, name := range names {
		ops[i] = registry.Op{Kind: registry.OpGet, Path: registry.TopicConfigPath(name)}
	}
	return ops
}

// decodeRules also refreshes topic.minISR.
func (e *elections) decodeRules(t *topic, result *registry.OpResult) inquiry.Topic {
	rules := inquiry.Topic{Unclean: e.uncleanDefault, MinISR: e.minISR()}
	config, _ := registry.DecodeConfig(registry.TopicConfigPath(t.name), result.Data) // the brokers report an unreadable one
	if value, ok := config[uncleanKey]; ok {
		rules.Unclean = strings.EqualFold(strings.TrimSpace(value), "true")
	}
	t.minISR, _ = strconv.Atoi(strings.TrimSpace(config[minISRKey]))
	rules.MinISR = cmp.Or(t.minISR, rules.MinISR)
	if result.Version > 0 {
		rules.Changed = result.Mzxid
	}
	return rules
}

func (e *elections) logElection(p *partition, reason string) {
	e.log(slog.LevelDebug, "leader elected", "topic", p.tp.Topic, "partition", p.tp.Partition,
		"leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch, "isr", p.state.ISR, "reason", reason)
}

// topicsOf returns the topics of partitions, each once, in the order of the partitions.
func topicsOf(parts []*partition) []*topic {
	seen := map[*topic]bool{}
	var topics []*topic
	for _, p := range parts {
		if !seen[p.topic] {
			seen[p.topic] = true
			topics = append(topics, p.topic)
		}
	}
	return topics
}
