package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/statemachine"
	"understudy/internal/streaming/txn/lifecycle"
)

// What a leader does with its logs besides the copy.

const (
	readBytes = 1 << 20
	// workTime bounds what one order reads. Its sender asks for the rest.
	workTime = 2 * time.Second
)

// eachLed visits the replicas that this broker leads at this moment. The copier may not have found all of them yet.
func (c *copier) eachLed(visit func(r *replica, epoch cluster.LeaderEpoch)) {
	for _, log := range c.Logs.All() {
		tp := log.TopicPartition()
		if epoch, leads := c.Replicas.LedEpoch(log); leads && cluster.RulesOf(tp.Topic).Copied() {
			r := c.replicaOf(log)
			if r == nil {
				r = &replica{copier: c, log: log, tp: tp}
				c.wake.Wake()
			}
			visit(r, epoch)
		}
	}
}

func (c *copier) describe() (reports []plan.Partition) {
	following, view := c.follows(), c.source.View()
	c.eachLed(func(r *replica, epoch cluster.LeaderEpoch) {
		report := r.report(epoch)
		if !following {
			if known := r.log.Producers().List(); len(known) > 0 {
				report.Producer = known[len(known)-1].ProducerID
			}
		} else if view != nil {
			if _, led := view.Leader(r.tp); !led {
				report.Failure = "it has no leader at the source"
			}
		}
		reports = append(reports, report)
	})
	return reports
}

// suspects returns an entry for each partition and transaction that is open, or has ended within a time.
func (c *copier) suspects(within time.Duration) (found []plan.Transaction) {
	since := c.runner.Now().Add(-within).UnixMilli()
	c.eachLed(func(r *replica, _ cluster.LeaderEpoch) {
		for _, p := range r.log.Producers().List() {
			switch here := []string{r.tp.String()}; {
			case p.TxnFirstOffset != cluster.NoOffset:
				found = append(found, plan.Transaction{ProducerID: p.ProducerID, Open: here})
			case p.CoordinatorEpoch >= 0 && p.SeenMs >= since:
				found = append(found, plan.Transaction{ProducerID: p.ProducerID, Ended: here})
			}
		}
	})
	return found
}

// lookUp adds what this broker's partitions of __transaction_state know of some producers.
func (c *copier) lookUp(order *plan.Order, answer *plan.Answer) (err error) {
	c.eachLed(func(r *replica, _ cluster.LeaderEpoch) {
		if r.tp.Topic != cluster.TransactionsTopic {
			return
		}
		stored, commits := newReading(), plan.NewCommits(r.tp.Partition, order.Aborted)
		stored.transactions.Observe = commits.Record
		err = errors.Join(err, r.readOn(stored, r.log.EndOffset(), time.Time{}))
		answer.Commits = append(answer.Commits, commits.Within(order.WithinMs)...)
		for _, id := range stored.transactions.IDs() {
			if producer := stored.transactions.ProducerID(id); slices.Contains(order.Producers, producer) {
				answer.Transactions = append(answer.Transactions, plan.Transaction{ID: id, ProducerID: producer})
			}
		}
	})
	return err
}

// seal appends what the logs lack after a failover.
func (c *copier) seal(ctx context.Context, state *plan.State, led []*replica) {
	const sealers = 16
	cuts, err := c.readCuts(ctx, state)
	if err == nil { // otherwise the next step tries again
		c.runner.Each(len(led), sealers, func(i int) { led[i].seal(state, cuts) })
	}
}

func (r *replica) seal(state *plan.State, cuts plan.Cuts) {
	var sealed bool
	r.update(func() { sealed = r.sealedIn == r.epoch })
	if sealed || !r.permitted || r.epoch.Behind(state.Floor) {
		return
	}
	err := r.appendEnding(cuts)
	r.update(func() {
		if err != nil {
			r.failure = err.Error()
		} else {
			r.failure, r.sealedIn = "", r.epoch
		}
	})
}

func (r *replica) appendEnding(cuts plan.Cuts) error {
	stored, err := r.readAll()
	if err != nil {
		return err
	}
	nowMs := r.runner.Now().UnixMilli()
	changes := stored.groups.Limit(cuts.Of, nowMs)
	for _, id := range stored.transactions.IDs() {
		changes = append(changes, statemachine.Record{Key: lifecycle.EncodeKey(id)})
	}
	batches, err := plan.Seal(r.log.EndOffset(), r.log.Producers().List(), changes, nowMs)
	if err != nil || len(batches) == 0 {
		return err
	}
	return r.append(batches, r.epoch)
}

// verify compares the committed records on this broker's disk with the source's, from an offset on.
func (c *copier) verify(ctx context.Context, tp cluster.TopicPartition, from cluster.Offset) (*plan.Verified, error) {
	log, view := c.Logs.Get(tp), c.source.View()
	if log == nil || !c.Replicas.Leads(log) || view == nil {
		return nil, fmt.Errorf("%v has no leader, or the source has not answered yet", tp)
	}
	theirs, err := c.source.Partition(view, tp)
	if err != nil {
		return nil, err
	}
	r, end, until := &replica{copier: c, log: log, tp: tp}, log.HighWatermark(), c.runner.Now().Add(workTime)
	v := &plan.Verified{Next: from}
	for v.Difference == "" && c.runner.Now().Before(until) {
		start, local := max(v.Next, log.StartOffset()), log.LocalStartOffset()
		if v.Next, v.Tiered = max(start, local), v.Tiered+int64(max(local-start, 0)); v.Next >= end {
			v.Done = true
			break
		}
		if err := r.verifySome(ctx, theirs, end, v); err != nil {
			c.source.Outdated.Wake()
			return v, err
		}
	}
	return v, nil
}

func (r *replica) verifySome(ctx context.Context, leader peers.Partition, end cluster.Offset, v *plan.Verified) error {
	fetched, _, err := leader.Fetch(ctx, v.Next, readBytes)
	if errors.Is(err, kerr.OffsetOutOfRange) || err == nil && len(fetched) == 0 {
		return r.verifyRange(ctx, leader, v)
	}
	if err != nil {
		return err
	}
	r.pace(len(fetched), unreplicatedMax)
	theirs, _, err := plan.Batches(fetched)
	if err != nil {
		return err
	}
	ours, err := r.read(v.Next, readBytes, end)
	if err != nil {
		return err
	}
	if end = min(end, plan.End(theirs)); len(ours) > 0 {
		end = min(end, plan.End(ours))
	}
	if end <= v.Next {
		return fmt.Errorf("the source gives no batch at offset %d", v.Next)
	}
	compared, err := plan.Compare(ours, theirs, v.Next, end, r.log.Compacted())
	if err == nil {
		v.Next, v.Records, v.Difference = end, v.Records+compared.Records, compared.Difference
	}
	return err
}

// verifyRange finds out why the source has no records at an offset.
func (r *replica) verifyRange(ctx context.Context, leader peers.Partition, v *plan.Verified) error {
	start, _, err := leader.Offset(ctx, peers.Earliest)
	if err != nil || start > v.Next {
		v.Next = max(v.Next, start)
		return err
	}
	end, _, err := leader.Offset(ctx, peers.Latest)
	if err == nil && end > v.Next {
		return fmt.Errorf("the source does not serve offset %d of %v yet", v.Next, r.tp)
	}
	if err == nil {
		v.Difference = fmt.Sprintf("the source ends at offset %d, and the standby at %d", end, r.log.HighWatermark())
	}
	return err
}
