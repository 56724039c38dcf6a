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

// startDrain is the shell's part of handover.go. request is the item of the present step.
func (c *Controller) startDrain(drain *Drain, request *item) {
	if drain.id == cluster.FinalDrain {
		c.drains++
		drain.id = cluster.NewDrainID(c.fence.Epoch, c.drains)
	}
	next := item{event: drain, epoch: c.fence.Epoch}
	if drain.replies {
		next.reply = request.reply
		next.refuse = request.refuse
		request.reply = nil
	}
	session := c.context()
	drain.handled = make(chan struct{})
	c.runner.Do(func() {
		c.awaitEnsemble(session, drain)
		c.drainAll(session, drain, next.epoch)
		if c.awaitEnsemble(session, drain) > drainRenewal { // the leases may have ended
			c.drainAll(session, drain, next.epoch)
		}
		if !c.inbox.push(next) {
			next.answer(next.refuse)
		} else if drain.leased {
			c.renewLeases(session, drain, next.epoch)
		}
		for _, leader := range drain.leaders {
			if leader.client != nil {
				leader.client.Close()
			}
		}
	})
}

func (c *Controller) drainAll(ctx context.Context, drain *Drain, term cluster.ControllerEpoch) {
	ctx, cancel := c.runner.WithTimeout(ctx, drain.limit)
	defer cancel()
	// Leaders that are ahead can take seconds. Until they are ready, the other partitions take records.
	c.drain(ctx, drain, term, func(leader *drainedLeader) []*partition { return leader.ahead })
	unflushed := c.flush(ctx, drain.flushes)
	c.drain(ctx, drain, term, func(leader *drainedLeader) []*partition {
		return filterPartitions(leader.all, func(p *partition) bool { return !unflushed[p] })
	})
}

// awaitEnsemble lets producers continue while no election can be written. A leader that stops cannot wait for that.
func (c *Controller) awaitEnsemble(ctx context.Context, drain *Drain) (waited time.Duration) {
	if !drain.leased {
		return 0
	}
	began := c.runner.Now()
	_ = c.config.Registry.Sync(ctx) // it fails only with the session, which ends the term
	waited = c.runner.Now().Sub(began)
	drain.outage += waited
	return waited
}

// renewLeases keeps the leaders drained until the core has handled the drain. The core reads their confirmations meanwhile.
func (c *Controller) renewLeases(ctx context.Context, drain *Drain, term cluster.ControllerEpoch) {
	for c.runner.Wait(ctx, c.runner.Now().Add(drainRenewal), drain.handled) && c.Active() && c.Epoch() == term {
		select {
		case <-drain.handled:
			return
		default:
		}
		c.runner.Each(len(drain.leaders), len(drain.leaders), func(i int) {
			if leader := drain.leaders[i]; !leader.fails {
				_, _, leader.fails = c.askToDrain(ctx, leader, drain.id, askLogs(leader.all, cluster.DrainTimestamp))
			}
		})
	}
}

// drain asks all leaders again until none lags, which also renews their leases.
func (c *Controller) drain(ctx context.Context, drain *Drain, term cluster.ControllerEpoch, of func(*drainedLeader) []*partition) {
	retry := background.Retry{First: time.Millisecond, Last: 50 * time.Millisecond}
	for ctx.Err() == nil && c.Active() && c.Epoch() == term {
		c.runner.Each(len(drain.leaders), len(drain.leaders), func(i int) {
			leader := drain.leaders[i]
			leader.lags = false
			if !leader.fails && len(of(leader)) > 0 {
				leader.confirmed, leader.lags, leader.fails = c.askToDrain(ctx, leader, drain.id, askLogs(of(leader), cluster.DrainTimestamp))
			}
		})
		if !slices.ContainsFunc(drain.leaders, func(leader *drainedLeader) bool { return leader.lags }) {
			return
		}
		background.Sleep(ctx, c.runner, retry.Next())
	}
}

// callOff asks once. If that fails, the lease ends the drain.
func (c *Controller) callOff(ctx context.Context, off CallOff) {
	leader := &drainedLeader{broker: off.leader}
	c.askToDrain(ctx, leader, off.drain, askLogs(off.parts, cluster.CallOffTimestamp))
	if leader.client != nil {
		leader.client.Close()
	}
}

// dial opens a connection next to the broker's channel, so that its requests delay no LeaderAndIsr.
func (c *Controller) dial(ctx context.Context, broker *cluster.Broker) (peers.Connection, error) {
	endpoint, _ := broker.Endpoint(c.config.Listener)
	return c.config.Peers.Dial(ctx, endpoint, wire.ClientOptions{Broker: new(int32(broker.ID))})
}

func (c *Controller) askToDrain(
	ctx context.Context, leader *drainedLeader, id cluster.DrainID, request *kmsg.ListOffsetsRequest,
) (_ confirmation, lags, fails bool) {
	id.AddTo(&request.UnknownTags)
	ctx, cancel := c.runner.WithTimeout(ctx, drainAnswerMax)
	defer cancel()
	if leader.client == nil {
		client, err := c.dial(ctx, &leader.broker)
		if err != nil {
			return leader.confirmed, false, true
		}
		leader.client = client
	}
	asked := c.runner.Now()
	response, err := leader.client.Do(ctx, request)
	if err != nil {
		return leader.confirmed, false, true
	}
	for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
		for i := range topic.Partitions {
			lags = lags || topic.Partitions[i].ErrorCode == kerr.OffsetNotAvailable.Code
		}
	}
	return confirmationOf(response.(*kmsg.ListOffsetsResponse), asked), lags, false
}
