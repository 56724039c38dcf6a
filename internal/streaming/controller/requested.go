package controller

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// requestedElections elects leaders at the request of tools, and returns leadership to preferred
// replicas.
type requestedElections struct {
	shared
	elections        *elections
	inquiries        *inquiries
	imbalancePercent int // leader.imbalance.per.broker.percentage
}

// electionUnclean is the type of unclean elections in ElectLeaders. Type 0 elects preferred
// replicas.
const electionUnclean = 1

// onRequest answers ElectLeaders (Kafka: KafkaController.processReplicaLeaderElection).
func (r *requestedElections) onRequest(request *kmsg.ElectLeadersRequest) {
	response := request.ResponseKind().(*kmsg.ElectLeadersResponse)
	unclean := request.Version >= 1 && request.ElectionType == electionUnclean
	codes := map[cluster.TopicPartition]error{}
	var order []cluster.TopicPartition
	var parts []*partition
	consider := func(tp cluster.TopicPartition) {
		if _, twice := codes[tp]; twice {
			return
		}
		p := r.partition(tp)
		codes[tp] = r.check(p, unclean)
		order = append(order, tp)
		if codes[tp] == nil {
			parts = append(parts, p)
		}
	}
	everything := request.Topics == nil
	if everything {
		r.eachPartition(func(p *partition) {
			if p.topic.deletion == nil { // for clients, that topic is gone
				consider(p.tp)
			}
		})
	}
	for _, t := range request.Topics {
		for _, number := range t.Partitions {
			consider(cluster.TopicPartition{Topic: t.Topic, Partition: number})
		}
	}
	each := func(o outcome) { codes[o.p.tp] = o.err }
	answer := func() {
		for _, tp := range order {
			if err := codes[tp]; !everything || !errors.Is(err, kerr.ElectionNotNeeded) {
				addElectionResult(response, tp, err)
			}
		}
		r.reply(response)
	}
	if unclean {
		r.elect(parts, true, each, answer)
	} else {
		r.electPreferred(parts, true, each, answer)
	}
}

// standsAsideMax outlasts the time for which a broker refuses clients after its verdict, if a witness has failed before it
// could withdraw its report. No automatic election chooses the broker in that time.
const standsAsideMax = 4 * time.Second

// electPreferred may call each and done in a later step. replies says that done answers a request.
func (r *requestedElections) electPreferred(parts []*partition, replies bool, each func(outcome), done func()) {
	left := func() []*partition { return r.existing(parts) }
	r.afterDrain(left, preferred, &Drain{limit: drainMax, replies: replies, then: func() {
		r.elect(filterPartitions(parts, func(p *partition) bool {
			err := r.check(r.partition(p.tp), false)
			if err != nil {
				each(outcome{p: p, err: err})
			}
			return err == nil && r.partition(p.tp) == p
		}), false, each, done)
	}})
}

func (r *requestedElections) check(p *partition, unclean bool) error {
	switch {
	case p == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "The partition does not exist.")
	case p.topic.deletion != nil:
		return kerr.InvalidTopicException
	case unclean && p.known && r.leaderOnline(p):
		return kerr.ElectionNotNeeded
	case unclean && p.inquiry != nil && inquiry.ExpectsAnswer(r.inquiries.facts(p)): // that replica may have the only copy
		return refusal.New(kerr.EligibleLeadersNotAvailable, "A running replica of %v has not yet said where its log ends. Try again.", p.tp)
	case !unclean && p.hasPreferredLeader():
		return kerr.ElectionNotNeeded
	case !p.known && unclean:
		return kerr.EligibleLeadersNotAvailable
	case !p.known:
		return kerr.PreferredLeaderNotAvailable
	}
	return nil
}

func (p *partition) hasPreferredLeader() bool {
	return p.known && len(p.assignment.Replicas) > 0 && p.state.Leader == p.assignment.Replicas[0]
}

func (r *requestedElections) elect(parts []*partition, unclean bool, each func(outcome), done func()) {
	why := preferred
	reason := "preferred leader"
	code := kerr.PreferredLeaderNotAvailable
	then := done
	if unclean {
		why = forced
		reason = "unclean election requested"
		code = kerr.EligibleLeadersNotAvailable
		then = func() { r.inquiries.reassignments.complete(parts, done) } // as in inquiries.elect
	}
	decide := func(p *partition) (next cluster.PartitionState, ok bool, err error) {
		if unclean && p.inquiry != nil {
			next, ok = r.inquiries.insist(p)
			if ok {
				return next, true, nil
			}
		}
		next, ok = r.place(p, why)
		switch {
		case ok:
		case !unclean && slices.IndexFunc(p.assignment.Replicas, r.sick) == 0:
			err = refusal.New(code, "Broker %d, the preferred leader of %v, is sick. Run understudy doctor.", p.assignment.Replicas[0], p.tp)
		default:
			err = noLeader(p, code)
		}
		return next, ok, err
	}
	r.elections.states.change(parts, decide, func(o outcome) {
		if o.err == nil {
			r.elections.adjusted(o, reason)
		}
		each(o)
	}, then)
}

func addElectionResult(response *kmsg.ElectLeadersResponse, tp cluster.TopicPartition, err error) {
	last := len(response.Topics) - 1
	if last < 0 || response.Topics[last].Topic != tp.Topic {
		response.Topics = append(response.Topics, kmsg.ElectLeadersResponseTopic{Topic: tp.Topic})
		last++
	}
	result := kmsg.NewElectLeadersResponseTopicPartition()
	result.Partition = tp.Partition
	result.ErrorCode = refusal.Code(err)
	result.ErrorMessage = refusal.Message(err)
	response.Topics[last].Partitions = append(response.Topics[last].Partitions, result)
}

// readPreferred serves old tools, which write a list of partitions to a znode. The controller
// deletes it after the elections.
func (r *requestedElections) readPreferred(then func()) {
	r.execute([]registry.Op{{Kind: registry.OpGet, Path: registry.PathPreferredElection}}, func(results []registry.OpResult) {
		if results[0].Err != nil {
			then()
			return
		}
		tps, err := registry.DecodePartitionList(registry.PathPreferredElection, results[0].Data)
		if err != nil {
			r.log(slog.LevelWarn, "ignoring an unreadable preferred replica election", "error", err)
		}
		var parts []*partition
		named := map[*partition]bool{}
		for _, tp := range tps {
			if p := r.partition(tp); r.check(p, false) == nil && !named[p] {
				named[p] = true
				parts = append(parts, p)
			}
		}
		postponed := slices.ContainsFunc(parts, func(p *partition) bool { return r.mustDrain(p, preferred) })
		rest := then
		if postponed { // a new controller's work must not wait for a drain
			rest = nothing
		}
		r.electPreferred(parts, false, func(outcome) {}, func() {
			r.executeIgnoring([]registry.Op{
				{Kind: registry.OpDelete, Path: registry.PathPreferredElection, Version: registry.AnyVersion},
				{Kind: registry.OpExists, Path: registry.PathPreferredElection, Watch: true},
			}, rest)
		})
		if postponed {
			then()
		}
	})
}

// rebalance returns leadership to preferred replicas that lead too few of their partitions
// (auto.leader.rebalance.enable).
func (r *requestedElections) rebalance() {
	misplaced := map[cluster.BrokerID][]*partition{}
	for _, p := range r.misplacedPartitions() {
		if id := p.assignment.Replicas[0]; r.registered(id) {
			misplaced[id] = append(misplaced[id], p)
		}
	}
	total := map[cluster.BrokerID]int{}
	for _, p := range r.partitionsOn(slices.Collect(maps.Keys(misplaced))...) {
		if p.known {
			total[p.assignment.Replicas[0]]++
		}
	}
	var parts []*partition
	for _, id := range r.brokerIDs() {
		if len(misplaced[id])*100 <= total[id]*r.imbalancePercent || r.now.Before(r.brokers[id].recoveredAt.Add(standsAsideMax)) {
			continue
		}
		for _, p := range misplaced[id] {
			if _, ok := r.place(p, preferred); ok {
				parts = append(parts, p)
			}
		}
	}
	if len(parts) == 0 {
		return
	}
	r.log(slog.LevelInfo, "giving leadership back to preferred replicas", "partitions", len(parts))
	r.electPreferred(parts, false, func(outcome) {}, nothing)
}
