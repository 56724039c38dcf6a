package controller

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	pure "understudy/internal/streaming/inquiry"
	"understudy/internal/streaming/registry"
)

// The states of a replica.
const (
	isAbsent = iota
	isAbsentAfterAnswer
	isNotLive
	isDiskFailed
	isUnanswered
	isWhole
	isWholeAndShorter
	isShort
	isEmptied
	isDamaged
	isIntact
	isApache
	isApacheUnanswered
	replicaStates
)

const agreeWait = 10 * time.Second

type agreement struct {
	states                        [3]int
	isr, eligible                 int // sets of bits
	minEnd                        cluster.Offset
	waited                        time.Duration
	waitForAll, restored, unclean bool
	minISR                        int
}

// build returns the old code's state. With random, it also varies the logs, the assignment and the brokers.
func (c agreement) build(random *rand.Rand) (*inquiries, *partition, topicRules) {
	core := NewCore(CoreConfig{Self: 9, Settings: Settings{ReplicaWait: agreeWait, WaitForAll: c.waitForAll}})
	q := core.inquiries
	q.now = time.Unix(1000, 0)
	t := q.addTopic("t", registry.TopicAssignment{ID: cluster.TopicID{1}, Partitions: map[int32]registry.Assignment{0: {Replicas: ids(1, 2, 3)}}})
	p := t.partitions[0]
	set := func(bits int) []cluster.BrokerID {
		return filter(ids(1, 2, 3), func(id cluster.BrokerID) bool { return bits>>(id-1)&1 == 1 })
	}
	p.known, p.state = true, cluster.PartitionState{Leader: -1, LeaderEpoch: 5, ISR: set(c.isr), AsOf: 50}
	if c.eligible != 0 {
		p.state.Eligible = cluster.Eligible{Replicas: set(c.eligible), AsOf: 45, MinEnd: c.minEnd}
	}
	p.inquiry = &inquiry{since: q.now.Add(-c.waited), ends: map[cluster.BrokerID]logEnd{}, begins: map[cluster.BrokerID]epochBegin{}}
	sometimes := func(n int) bool { return random != nil && random.IntN(n) == 0 }
	controller := cluster.Broker{ID: 9, Epoch: 10, Ours: true}
	if c.restored {
		controller.EpochFloor = 7
	}
	if sometimes(5) {
		controller.UnassignedLogs = []cluster.UnassignedLog{{Topic: t.id, Epoch: cluster.LeaderEpoch(3 + random.IntN(3)), End: cluster.Offset(70 + 10*random.IntN(5))}}
	}
	q.addBroker(controller, q.now)
	for i, state := range c.states {
		id := cluster.BrokerID(i + 1)
		info := cluster.Broker{ID: id, Epoch: cluster.BrokerEpoch(100 + i), Ours: state < isApache, LacksRecords: sometimes(6)}
		if state == isIntact {
			info.FirstEpoch = cluster.BrokerEpoch(40 + 4*i)
		}
		end := logEnd{broker: info.Epoch, process: cmp.Or(info.FirstEpoch, info.Epoch), epoch: 4, offset: 100}
		switch state {
		case isWholeAndShorter, isIntact:
			end.offset = 90
		case isShort:
			end.offset, end.lost = 80, true
		case isEmptied:
			end.offset, end.lost, end.epoch, end.ownFolder = 0, true, -1, sometimes(3)
		case isDamaged:
			end.lost, end.damagedTo = true, 95
		}
		begin := epochBegin{broker: info.Epoch, epoch: -1}
		if random != nil && end.offset > 0 {
			end.offset, end.epoch = cluster.Offset(70+10*random.IntN(4)), cluster.LeaderEpoch(3+random.IntN(4))
			end.cleanStop, end.start = sometimes(2), []cluster.Offset{0, 0, 0, 70, end.offset}[random.IntN(5)]
			if sometimes(2) {
				end.epoch = 4
			}
			if end.start == end.offset {
				end.epoch = -1
			}
			end.tail.Committed = min(end.offset, []cluster.Offset{0, 70, 80, 100}[random.IntN(4)])
			if end.epoch >= 0 {
				end.tail.Epochs = []cluster.EpochStart{{Epoch: end.epoch}}
			}
			if sometimes(3) {
				end.tail.Epochs = append(end.tail.Epochs, cluster.EpochStart{Epoch: 5, Start: end.offset})
			}
			if sometimes(4) {
				begin = epochBegin{info.Epoch, 5, end.epoch, end.offset}
			}
		}
		if !info.Ours {
			end = logEnd{broker: info.Epoch, epoch: -1, offset: end.offset}
		}
		if state != isAbsent && state != isAbsentAfterAnswer {
			registered := p.inquiry.since
			if sometimes(2) {
				registered = registered.Add(-time.Duration(random.IntN(12)) * time.Second)
			}
			q.addBroker(info, registered)
			q.brokers[id].suspected = state == isNotLive
			if state == isDiskFailed {
				q.brokers[id].offline[p.tp] = struct{}{}
			}
			if !sometimes(10) {
				p.inquiry.returned = append(p.inquiry.returned, id)
			}
		}
		answered := !slices.Contains([]int{isAbsent, isNotLive, isDiskFailed, isUnanswered, isApacheUnanswered}, state)
		if !answered && state != isAbsent && sometimes(4) { // an earlier process has answered
			answered, end.broker, begin.broker = true, 60, 60
		}
		if answered {
			p.inquiry.ends[id] = end
			if info.Ours {
				p.inquiry.begins[id] = begin
			}
		}
	}
	switch {
	case sometimes(8):
		p.assignment.Adding = ids(3)
	case sometimes(12) && c.isr != 4:
		p.assignment.Replicas = ids(2, 1)
	}
	if sometimes(5) {
		q.lingering[1] = q.now.Add(time.Second)
	}
	if sometimes(10) {
		q.standbyFloor = 9
	}
	rules := topicRules{unclean: c.unclean, minISR: c.minISR}
	if sometimes(5) {
		rules.changed = 70
	}
	return q, p, rules
}

func factsOfOld(q *inquiries, p *partition) pure.Facts {
	facts := pure.Facts{
		State: p.state, Waited: q.now.Sub(p.inquiry.since), MembersAway: q.needsUncleanInquiry(p), KafkaWouldWait: q.kafkaWouldWait(p),
		Restored: q.epochFloor() > 0, BelowStandbyFloor: p.state.LeaderEpoch.Behind(q.standbyFloor), ReplicaWait: q.wait, WaitForAll: q.waitForAll,
	}
	former := slices.Concat(p.state.ISR, slices.Collect(maps.Keys(p.inquiry.ends)))
	slices.Sort(former)
	for _, id := range slices.Concat(p.assignment.Replicas, p.unassigned(slices.Compact(former))) {
		r := pure.Replica{ID: id, Assigned: p.has(id), Adding: slices.Contains(p.assignment.Adding, id), Asked: slices.Contains(p.inquiry.returned, id)}
		if b := q.brokers[id]; b != nil {
			r.Presence, r.Apache, r.NewDisk, r.RegisteredFor, r.Answered = pure.Live, !b.Ours, b.LacksRecords, q.now.Sub(b.knownSince), p.inquiry.knows(b)
			if q.logFailed(id, p.tp) {
				r.Presence = pure.DiskFailed
			} else if !b.live() {
				r.Presence = pure.NotLive
			}
		}
		if e, found := p.inquiry.ends[id]; found {
			r.Log = &pure.Log{
				Start: e.start, End: e.offset, LastEpoch: e.epoch, Tail: e.tail, Process: e.process, Short: e.lost, OwnFolder: e.ownFolder,
				CleanStop: e.cleanStop, DamagedTo: e.damagedTo,
			}
		}
		b := p.inquiry.begins[id]
		r.Began = pure.EpochBegin{Epoch: b.epoch, Before: b.before, Start: b.start}
		facts.Replicas = append(facts.Replicas, r)
	}
	for _, id := range q.brokerIDs() {
		for _, l := range q.brokers[id].UnassignedLogs {
			if !p.has(id) && p.owns(l) {
				facts.Strays = append(facts.Strays, pure.Stray{Broker: id, LastEpoch: l.Epoch, End: l.End})
			}
		}
	}
	return facts
}

type verdictOfBoth struct {
	elects, readsTopic, stuck, expects bool
	next                               cluster.PartitionState
	loss                               pure.Loss
	unanswered, uncommitted            []cluster.BrokerID
	preserved                          bool
}

func nilIfEmpty(list []cluster.BrokerID) []cluster.BrokerID {
	if len(list) == 0 {
		return nil
	}
	return list
}

func oldVerdict(q *inquiries, p *partition, rules topicRules) (v verdictOfBoth) {
	candidates, verdict := q.assess(p)
	p.inquiry.complete = verdict >= ifEnough && slices.ContainsFunc(candidates, p.wholeMember)
	v.expects, v.readsTopic = q.expectsAnswer(p), verdict != elect && verdict != waitOn
	v.elects = verdict == elect || (v.readsTopic && q.mayElect(p, verdict, rules))
	v.stuck = p.inquiry.logged
	next, ok := q.furthest(p)
	if !ok {
		return v
	}
	v.next, v.unanswered = next, nilIfEmpty(q.unheard(p, p.state.ISR))
	if q.incomplete(p, next.Leader, &p.state) {
		v.loss = pure.LikelyLoss
	} else if len(v.unanswered) > 0 {
		v.loss = pure.PossibleLoss
	}
	v.preserved = q.states.records.preservesISR(p, next.Leader)
	before := p.state
	p.state = next
	for _, epoch := range q.clearReplicas(p, &before).brokers {
		v.uncommitted = append(v.uncommitted, cluster.BrokerID(epoch-99))
	}
	return v
}

func newVerdict(facts pure.Facts, rules topicRules) (v verdictOfBoth, rule *pure.Rule) {
	d := pure.Decide(facts)
	if v.readsTopic = d.Rule == pure.ReadTopic; v.readsTopic {
		facts.Topic = &pure.Topic{Unclean: rules.unclean, MinISR: rules.minISR, Changed: rules.changed}
		d = pure.Decide(facts)
	}
	v.elects, v.stuck, v.expects = d.Rule.Elects, d.Rule == pure.WaitForAll || d.Rule == pure.RecordsMissing, pure.ExpectsAnswer(facts)
	v.next, v.loss, v.unanswered, v.uncommitted, v.preserved = d.Next, d.Loss, d.Unanswered, d.Uncommitted, d.Preserved
	return v, d.Rule
}

func TestOldAndNewInquiryAgree(t *testing.T) {
	used, failures := map[string]int{}, 0
	compare := func(c agreement, random *rand.Rand) {
		q, p, rules := c.build(random)
		if !q.needsInquiry(p) {
			return
		}
		facts := factsOfOld(q, p)
		got, rule := newVerdict(facts, rules)
		used[rule.Name]++
		if want := oldVerdict(q, p, rules); !reflect.DeepEqual(got, want) {
			logs := ""
			for _, r := range facts.Replicas {
				logs += fmt.Sprintf("\n%+v %+v", r, r.Log)
			}
			t.Errorf("%+v, rule %s:%s\nnew %+v\nold %+v", c, rule.Name, logs, got, want)
			if failures++; failures == 5 {
				t.FailNow()
			}
		}
	}
	var all []agreement
	for n := range replicaStates * replicaStates * replicaStates {
		for isr := 1; isr < 8; isr++ {
			c := agreement{states: [3]int{n % replicaStates, n / replicaStates % replicaStates, n / replicaStates / replicaStates}, isr: isr}
			all = append(all, c)
			for _, c.minEnd = range []cluster.Offset{cluster.NoOffset, 90, cluster.Outlasted} {
				if c.eligible = 7 &^ isr; c.eligible != 0 {
					all = append(all, c)
				}
			}
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	for _, c := range all {
		for _, c.waited = range []time.Duration{0, agreeWait, longWait * agreeWait} {
			for bits := range 16 {
				c.waitForAll, c.restored, c.unclean, c.minISR = bits&1 > 0, bits&2 > 0, bits&4 > 0, 1+bits>>3
				compare(c, nil)
				varied := c
				varied.waited += time.Duration(random.IntN(2)*random.IntN(10)) * time.Second
				compare(varied, random)
			}
		}
	}
	t.Log(used)
}
