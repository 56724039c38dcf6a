package controller

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A replica joins the ISR as soon as it has copied the records, and fsyncs them within the next second. If a move
// deleted the old copy in that second, a power failure of the new machine would lose records of any age.
//
// So before a move deletes a replica, the in-sync replicas that remain fsync their logs (cluster.FlushTimestamp). That
// is a step of the move's drain. Producers do not wait for it. Apache's brokers cannot be asked.

// flushMax is how long a broker may take for the fsyncs. The move then tries again.
const flushMax = 20 * time.Second

// flushProof says whose logs must be on disk before a move deletes a replica, and whose are. nil demands nothing.
type flushProof struct {
	parts []*partition
	// remaining returns the replicas of one of them that stay, or none if its move deletes no replica.
	remaining func(*partition) []cluster.BrokerID
	flushed   map[flushedLog]bool
}

// flushedLog names the broker by its registration, because a later one may have another disk.
type flushedLog struct {
	p      *partition
	broker cluster.BrokerEpoch
}

// flushRequest asks one broker to fsync some logs.
type flushRequest struct {
	broker cluster.Broker
	parts  []*partition // the shell reads only their names
	failed []*partition // all of parts, until the shell has the broker's answer
}

// proofForEnd returns the proof that moves need before they end. The caller sets its partitions.
func proofForEnd() *flushProof {
	remaining := func(p *partition) []cluster.BrokerID {
		if len(p.assignment.Removing) == 0 {
			return nil
		}
		return p.assignment.Target()
	}
	return &flushProof{remaining: remaining, flushed: map[flushedLog]bool{}}
}

// proofForStart returns the proof that moves need before they cancel or replace one whose added replica is in sync.
func proofForStart(moves []move) *flushProof {
	proof := &flushProof{flushed: map[flushedLog]bool{}}
	targets := map[*partition][]cluster.BrokerID{}
	for _, m := range moves {
		proof.parts = append(proof.parts, m.p)
		targets[m.p] = m.target
	}
	proof.remaining = func(p *partition) []cluster.BrokerID {
		next := p.reassigned(targets[p]).Replicas
		dropped := func(id cluster.BrokerID) bool { return p.has(id) && !slices.Contains(next, id) }
		if !slices.ContainsFunc(p.state.ISR, dropped) {
			return nil
		}
		return next
	}
	return proof
}

// add notes the answers of a round.
func (f *flushProof) add(requests []*flushRequest) {
	for _, request := range requests {
		for _, p := range request.parts {
			f.flushed[flushedLog{p, request.broker.Epoch}] = true
		}
		for _, p := range request.failed {
			delete(f.flushed, flushedLog{p, request.broker.Epoch})
		}
	}
}

// unflushed returns the replicas of a partition that have yet to confirm an fsync.
func (m *model) unflushed(p *partition, proof *flushProof) []cluster.BrokerID {
	if proof == nil || !p.known {
		return nil
	}
	return filter(proof.remaining(p), func(id cluster.BrokerID) bool {
		mustFlush := slices.Contains(p.state.ISR, id) && m.canBeAsked(p, id)
		return mustFlush && !proof.flushed[flushedLog{p, m.brokers[id].Epoch}]
	})
}

// flushRequests returns a request for each broker that has yet to confirm an fsync.
func (m *model) flushRequests(proof *flushProof) (requests []*flushRequest) {
	if proof == nil {
		return nil
	}
	byID := map[cluster.BrokerID]*flushRequest{}
	for _, p := range m.existing(proof.parts) {
		for _, id := range m.unflushed(p, proof) {
			request := byID[id]
			if request == nil {
				request = &flushRequest{broker: m.brokers[id].Broker}
				byID[id] = request
				requests = append(requests, request)
			}
			request.parts = append(request.parts, p)
			request.failed = request.parts
		}
	}
	return requests
}

// missesAFlush reports whether a partition needs an fsync that a drain has not asked for: its ISR has grown in that time.
func (m *model) missesAFlush(drain *Drain) bool {
	asked := map[*partition]bool{}
	for _, request := range drain.flushes {
		for _, p := range request.parts {
			asked[p] = true
		}
	}
	isMissed := func(p *partition) bool { return !asked[p] && len(m.unflushed(p, drain.proof)) > 0 }
	return drain.proof != nil && slices.ContainsFunc(m.existing(drain.proof.parts), isMissed)
}

// flush is the shell's part. It returns the partitions of which some log is not confirmed.
func (c *Controller) flush(ctx context.Context, requests []*flushRequest) (failed map[*partition]bool) {
	c.runner.Each(len(requests), len(requests), func(i int) { c.askToFlush(ctx, requests[i]) })
	failed = map[*partition]bool{}
	for _, request := range requests {
		for _, p := range request.failed {
			failed[p] = true
		}
	}
	if len(failed) > 0 { // the core asks again immediately
		background.Sleep(ctx, c.runner, health.Recheck)
	}
	return failed
}

func (c *Controller) askToFlush(ctx context.Context, request *flushRequest) {
	ctx, cancel := c.runner.WithTimeout(ctx, flushMax)
	defer cancel()
	client, err := c.dial(ctx, &request.broker)
	if err != nil {
		return
	}
	defer client.Close()
	response, err := client.Do(ctx, askLogs(request.parts, cluster.FlushTimestamp))
	if err != nil {
		return
	}
	done := map[cluster.TopicPartition]bool{}
	for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
		for i := range topic.Partitions {
			answer := &topic.Partitions[i]
			tooOld := answer.ErrorCode == kerr.UnsupportedVersion.Code // a broker of 0.1.0, in a rolling upgrade
			done[cluster.TopicPartition{Topic: topic.Topic, Partition: answer.Partition}] = answer.ErrorCode == 0 || tooOld
		}
	}
	request.failed = filterPartitions(request.parts, func(p *partition) bool { return !done[p.tp] })
}
