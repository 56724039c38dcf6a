package controller

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// An election loses the records with acks=1 that the next leader lacks. So before a planned one, the leader drains
// (cluster.DrainTimestamp). The controller handles other events in that time. A leader that does not answer is replaced
// as in Kafka.

const (
	// drainMax is a guard: a follower that does not catch up leaves the ISR sooner.
	drainMax = time.Minute
	// stoppingDrainMax leaves a process time for the rest of its stop.
	stoppingDrainMax = 20 * time.Second
	// drainAnswerMax must not let the lease of another leader end.
	drainAnswerMax = cluster.DrainLease * 2 / 3
)

// Drain asks the shell to drain leaders, and then to pass it to the core as an event.
type Drain struct {
	leaders []*drainedLeader
	limit   time.Duration
	replies bool // the reply to the request of the Step comes with that event
	then    func()
}

func (*Drain) event() {}

type drainedLeader struct {
	broker      cluster.Broker
	all, ahead  []cluster.TopicPartition
	client      peers.Connection
	lags, fails bool
}

// isAhead reports whether a partition's leader is replaced no sooner than in Kafka.
func (p *partition) isAhead() bool {
	return cluster.AheadOfAll(p.state.Leader, p.state.ISR, p.state.AheadOf)
}

// mustDrain reports whether a partition has a leader that can drain, and that an election would replace. With usual, the
// leader is about to stop.
func (m *model) mustDrain(p *partition, why intent) bool {
	leader := p.state.Leader
	if !p.known || !m.online(p.tp)(leader) || !m.brokers[leader].Ours {
		return false
	}
	if why == usual {
		return slices.ContainsFunc(without(p.state.ISR, leader), m.eligible(p))
	}
	next, write := m.place(p, why)
	return write && next.Leader != leader
}

// afterDrain calls drain.then when the leaders are ready for an election: in a later step, or immediately if none has to drain.
func (s shared) afterDrain(parts []*partition, why intent, drain *Drain) {
	byID := map[cluster.BrokerID]*drainedLeader{}
	for _, p := range parts {
		if !s.mustDrain(p, why) {
			continue
		}
		leader := byID[p.state.Leader]
		if leader == nil {
			leader = &drainedLeader{broker: s.brokers[p.state.Leader].Broker}
			byID[p.state.Leader], drain.leaders = leader, append(drain.leaders, leader)
		}
		if leader.all = append(leader.all, p.tp); len(p.state.AheadOf) > 0 {
			leader.ahead = append(leader.ahead, p.tp)
		}
	}
	if len(drain.leaders) == 0 {
		drain.then()
		return
	}
	s.effects.Drains = append(s.effects.Drains, drain)
}

// existing leaves out the partitions whose deletion has begun during a drain.
func (m *model) existing(parts []*partition) []*partition {
	return filterPartitions(parts, func(p *partition) bool { return m.partition(p.tp) == p && p.topic.deletion == nil })
}

// startDrain is the shell's part. request is the item of the present step.
func (c *Controller) startDrain(drain *Drain, request *item) {
	next := item{event: drain, epoch: c.fence.Epoch}
	if drain.replies {
		next.reply, next.refuse, request.reply = request.reply, request.refuse, nil
	}
	session := c.context()
	c.runner.Do(func() {
		ctx, cancel := c.runner.WithTimeout(session, drain.limit)
		defer cancel()
		// Leaders that are ahead can take seconds. Until they are ready, the other partitions take records.
		c.drain(ctx, drain, next.epoch, func(leader *drainedLeader) []cluster.TopicPartition { return leader.ahead })
		c.drain(ctx, drain, next.epoch, func(leader *drainedLeader) []cluster.TopicPartition { return leader.all })
		if !c.inbox.push(next) {
			next.answer(next.refuse)
		}
		for _, leader := range drain.leaders {
			if leader.client != nil {
				leader.client.Close()
			}
		}
	})
}

// drain asks all leaders again until none lags, which also renews their leases.
func (c *Controller) drain(ctx context.Context, drain *Drain, term cluster.ControllerEpoch, of func(*drainedLeader) []cluster.TopicPartition) {
	retry := background.Retry{First: time.Millisecond, Last: 50 * time.Millisecond}
	for ctx.Err() == nil && c.Active() && c.Epoch() == term {
		c.runner.Each(len(drain.leaders), len(drain.leaders), func(i int) {
			leader := drain.leaders[i]
			if leader.lags = false; !leader.fails && len(of(leader)) > 0 {
				leader.lags, leader.fails = c.askToDrain(ctx, leader, of(leader))
			}
		})
		if !slices.ContainsFunc(drain.leaders, func(leader *drainedLeader) bool { return leader.lags }) {
			return
		}
		background.Sleep(ctx, c.runner, retry.Next())
	}
}

// askToDrain has a connection of its own, so that it delays no LeaderAndIsr.
func (c *Controller) askToDrain(ctx context.Context, leader *drainedLeader, tps []cluster.TopicPartition) (lags, fails bool) {
	ctx, cancel := c.runner.WithTimeout(ctx, drainAnswerMax)
	defer cancel()
	if leader.client == nil {
		endpoint, _ := leader.broker.Endpoint(c.config.Listener)
		client, err := c.config.Peers.Dial(ctx, endpoint, wire.ClientOptions{Broker: new(int32(leader.broker.ID))})
		if err != nil {
			return false, true
		}
		leader.client = client
	}
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: int32(cluster.DebugReplica)}
	for i, tp := range tps {
		if i == 0 || tps[i-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: tp.Partition, CurrentLeaderEpoch: int32(cluster.NoLeaderEpoch), Timestamp: cluster.DrainTimestamp,
		})
	}
	response, err := leader.client.Do(ctx, request)
	if err != nil {
		return false, true
	}
	for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
		for i := range topic.Partitions {
			lags = lags || topic.Partitions[i].ErrorCode == kerr.OffsetNotAvailable.Code
		}
	}
	return lags, false
}
