package controller

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// isrChanges commits the ISR changes that leaders ask for.
type isrChanges struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
}

// isrRequest is the change of one partition in an AlterPartition request of any version.
type isrRequest struct {
	p        *partition // nil if it does not exist
	topic    int        // index into the response's topics
	answer   int
	number   int32
	next     cluster.PartitionState
	expected cluster.PartitionEpoch
	eligible *cluster.Eligible     // the list that the leader wants, if it says so
	epochs   []cluster.BrokerEpoch // of the members in next.ISR; nil if the request's version has none
}

// onRequest answers AlterPartition (Kafka: KafkaController.tryProcessAlterPartition). The leader
// epoch stays the same. The other brokers learn the new ISR from UpdateMetadata.
func (c *isrChanges) onRequest(request *kmsg.AlterPartitionRequest) {
	response := request.ResponseKind().(*kmsg.AlterPartitionResponse)
	sender := c.brokers[cluster.BrokerID(request.BrokerID)]
	if sender == nil || int64(sender.Epoch) != request.BrokerEpoch {
		response.ErrorCode = kerr.StaleBrokerEpoch.Code
		c.reply(response)
		return
	}
	if hasUnknownRecovery(request) {
		response.ErrorCode = kerr.UnknownServerError.Code // as from Apache's controller
		c.reply(response)
		return
	}
	requests := map[*partition]*isrRequest{}
	var parts []*partition
	for _, r := range c.parse(request, response) {
		if r.p == nil || requests[r.p] != nil {
			response.Topics[r.topic].Partitions[r.answer].ErrorCode = kerr.UnknownTopicOrPartition.Code
			continue
		}
		requests[r.p] = r
		parts = append(parts, r.p)
	}
	cancelled := map[*partition][]cluster.BrokerID{}
	decide := func(p *partition) (cluster.PartitionState, bool, error) {
		r := requests[p]
		err := c.check(r, request.Version)
		if errors.Is(err, errUnchanged) {
			return p.state, false, nil
		}
		r.next.Eligible = r.nextEligible()
		return r.next, err == nil, err
	}
	c.states.change(parts, decide, func(o outcome) {
		r := requests[o.p]
		answer := &response.Topics[r.topic].Partitions[r.answer]
		if o.err != nil {
			answer.ErrorCode = refusal.Code(o.err)
		}
		if o.err == nil || errors.Is(o.err, kerr.InvalidUpdateVersion) { // to try again, the leader needs the newer state
			answerState(answer, &o.p.state)
		}
		if !sender.Ours && request.Version < alterPartitionRefusals {
			answerOldLeader(response, answer, o)
		}
		if errors.Is(o.err, errUnassigned) {
			cancelled[o.p] = r.unassigned()
		}
		// A late request may have made the log in another directory. Then the broker's answer says so.
		if doubted := filter(r.next.ISR, func(id cluster.BrokerID) bool { return c.joinsFromFailedDirectory(o.p, id) }); len(doubted) > 0 {
			c.tellLeader(doubted, o.p, false)
		}
		if o.written {
			c.noteLeavers(o.before.ISR, o.p.state.ISR, c.now)
			c.log(slog.LevelDebug, "isr changed", "topic", o.p.tp.Topic, "partition", o.p.tp.Partition,
				"isr", o.p.state.ISR, "partitionEpoch", o.p.state.PartitionEpoch)
		}
		if !errors.Is(o.err, kerr.IneligibleReplica) && !errors.Is(o.err, kerr.OperationNotAttempted) {
			c.tellAllBrokers(o.p) // those two repeat, and would fill the queue of a broker that is silent
		}
	}, func() {
		c.reply(response)
		c.reassignments.announceWithout(sortedPartitions(cancelled), cancelled, func() {
			c.reassignments.complete(parts, func() { c.relieve(parts) })
		})
	})
}

// hasUnknownRecovery reports whether a request has a leader recovery state that does not exist. Apache's
// controller could not read a znode with it.
func hasUnknownRecovery(request *kmsg.AlterPartitionRequest) bool {
	for _, topic := range request.Topics {
		for _, part := range topic.Partitions {
			state := cluster.LeaderRecoveryState(part.LeaderRecoveryState)
			if state != cluster.Recovered && state != cluster.Recovering {
				return true
			}
		}
	}
	return false
}

// relieve adjusts the partitions in which a replica with room or with better links has joined the ISR, or whose
// unresponsive leader is no longer ahead.
func (c *isrChanges) relieve(parts []*partition) {
	parts = filterPartitions(parts, func(p *partition) bool {
		leader := c.brokers[p.state.Leader]
		unresponsive := leader != nil && leader.unresponsive != nil
		replaceable := unresponsive && len(p.state.ISR) > 1 && !c.leaderOnline(p)
		spared := func(id cluster.BrokerID) bool { return c.spared(p, id) }
		return replaceable || c.hasBetterLinkedMember(p) || slices.ContainsFunc(p.state.ISR, spared)
	})
	if len(parts) > 0 {
		c.elections.adjust(parts, "a better replica is in sync", func(map[cluster.BrokerID]int) { c.reassignments.complete(parts, nothing) })
	}
}

func (c *isrChanges) parse(request *kmsg.AlterPartitionRequest, response *kmsg.AlterPartitionResponse) []*isrRequest {
	var out []*isrRequest
	for i, asked := range request.Topics {
		t := c.topics[asked.Topic]
		answered := kmsg.AlterPartitionResponseTopic{Topic: asked.Topic, TopidID: asked.TopicID}
		if request.Version > 1 {
			t = c.byTopicID[asked.TopicID]
		}
		for _, part := range asked.Partitions {
			answer := kmsg.NewAlterPartitionResponseTopicPartition()
			answer.Partition = part.Partition
			if t == nil && request.Version > 1 {
				answer.ErrorCode = kerr.UnknownTopicID.Code
				answered.Partitions = append(answered.Partitions, answer)
				continue
			}
			r := &isrRequest{topic: i, answer: len(answered.Partitions), number: part.Partition, expected: cluster.PartitionEpoch(part.PartitionEpoch)}
			if t != nil {
				r.p = t.partition(part.Partition)
			}
			r.next = cluster.PartitionState{
				Leader: cluster.BrokerID(request.BrokerID), LeaderEpoch: cluster.LeaderEpoch(part.LeaderEpoch),
				Recovery: cluster.LeaderRecoveryState(part.LeaderRecoveryState),
			}
			if wanted, found := cluster.EligibleIn(&part.UnknownTags); found {
				r.eligible = &wanted
			}
			if value, found := cluster.Tagged(&part.UnknownTags, cluster.AheadTag); found && r.p != nil {
				named := cluster.DecodeIDs(value)
				r.next.AheadOf = filter(r.p.assignment.Replicas, func(id cluster.BrokerID) bool { return slices.Contains(named, id) })
			}
			for _, id := range part.NewISR {
				r.next.ISR = append(r.next.ISR, cluster.BrokerID(id))
			}
			for _, member := range part.NewEpochISR {
				r.next.ISR = append(r.next.ISR, cluster.BrokerID(member.BrokerID))
				r.epochs = append(r.epochs, cluster.BrokerEpoch(member.BrokerEpoch))
			}
			answered.Partitions = append(answered.Partitions, answer)
			out = append(out, r)
		}
		response.Topics = append(response.Topics, answered)
	}
	return out
}

// nextEligible returns the present list of eligible replicas with the leader's change.
func (r *isrRequest) nextEligible() cluster.Eligible {
	list := r.p.state.Eligible
	switch {
	case r.eligible == nil:
	case r.eligible.Any():
		list.MinEnd = r.eligible.MinEnd
	default:
		list = cluster.Eligible{}
	}
	return list
}

// errUnchanged means that the state is already as requested: the leader has repeated its request.
var errUnchanged = errors.New("the state is as requested")

// errUnassigned means that the leader has an old list of replicas. A controller has cancelled a
// reassignment, and was replaced before it could tell the leader. A new leader epoch does that.
var errUnassigned = fmt.Errorf("a new member of the ISR is not assigned: %w", kerr.FencedLeaderEpoch)

// unassigned returns the new members of the ISR that are no replicas of the partition.
func (r *isrRequest) unassigned() []cluster.BrokerID {
	return filter(r.next.ISR, func(id cluster.BrokerID) bool { return !r.p.has(id) && !slices.Contains(r.p.state.ISR, id) })
}

// check refuses changes for the same reasons as Kafka, in the same order. Two more checks follow.
// If the request has a member's epoch, it must be that of its registration. Otherwise a replica
// that has restarted since the leader saw its fetch could count as in sync. And a new member must be
// assigned, and not on a failed log directory: it would hold up producers until it lags.
func (c *isrChanges) check(r *isrRequest, version int16) error {
	if r.p == nil || !r.p.known || r.p.topic.deletion != nil {
		return kerr.UnknownTopicOrPartition
	}
	cached := &r.p.state
	switch {
	case r.expected > cached.PartitionEpoch || r.next.LeaderEpoch > cached.LeaderEpoch:
		return kerr.NotController // this controller may be the one that was replaced
	case r.next.LeaderEpoch < cached.LeaderEpoch:
		return kerr.FencedLeaderEpoch
	case sameRoles(&r.next, cached):
		if r.expected == cached.PartitionEpoch {
			return nil // the leader withdraws a request that may still arrive: the write fences it
		}
		return errUnchanged
	case r.expected < cached.PartitionEpoch:
		return kerr.InvalidUpdateVersion
	case r.next.Recovery == cluster.Recovering && len(r.next.ISR) > 1:
		return kerr.InvalidRequest
	case r.next.Recovery == cluster.Recovering && cached.Recovery == cluster.Recovered:
		return kerr.InvalidRequest
	case len(r.next.ISR) == 0, r.next.Leader != cached.Leader: // the sender may have led an earlier topic of that name
		return kerr.InvalidRequest
	}
	for i := range r.next.ISR {
		if c.mayBeInISR(r, i) {
			continue
		}
		if version < alterPartitionRefusals {
			return kerr.OperationNotAttempted
		}
		return kerr.IneligibleReplica
	}
	if len(r.unassigned()) > 0 {
		return errUnassigned
	}
	if c.expelsTheHealthy(r.p, r.next.ISR) {
		return kerr.OperationNotAttempted
	}
	return nil
}

// mayBeInISR checks the replica at a place in the requested ISR.
func (c *isrChanges) mayBeInISR(r *isrRequest, place int) bool {
	id := r.next.ISR[place]
	epochGiven := r.epochs != nil && r.epochs[place] != cluster.UnknownBrokerEpoch
	switch {
	case epochGiven && c.registered(id) && r.epochs[place] != c.brokers[id].Epoch: // it has restarted since its fetch
		return false
	case c.spared(r.p, id) && !slices.Contains(r.p.state.ISR, id), c.joinsFromFailedDirectory(r.p, id):
		return false
	}
	return c.live(id) || c.keepsLeading(r.p, id)
}

func (c *isrChanges) joinsFromFailedDirectory(p *partition, id cluster.BrokerID) bool {
	return c.logFailed(id, p.tp) && !slices.Contains(p.state.ISR, id)
}

func answerState(answer *kmsg.AlterPartitionResponseTopicPartition, state *cluster.PartitionState) {
	answer.LeaderID = int32(state.Leader)
	answer.LeaderEpoch = int32(state.LeaderEpoch)
	answer.ISR = cluster.Int32s(state.ISR)
	answer.LeaderRecoveryState = int8(state.Recovery)
	answer.PartitionEpoch = int32(state.PartitionEpoch)
	state.Eligible.Tell(&answer.UnknownTags)
}

// readNotifications reads the states that leaders with a protocol before 2.7 have written
// themselves.
func (c *isrChanges) readNotifications() {
	c.readNotes(registry.PathISRChanges, func(data [][]byte) {
		changed := map[*partition]struct{}{}
		for _, note := range data {
			tps, err := registry.DecodePartitionList(registry.PathISRChanges, note)
			if err != nil {
				continue
			}
			for _, tp := range tps {
				if p := c.partition(tp); p != nil {
					changed[p] = struct{}{}
				}
			}
		}
		c.states.reread(sortedPartitions(changed), nil, func(fresh []*partition) {
			if len(fresh) > 0 {
				c.tellAllBrokers(fresh...)
			}
		})
	})
}
