// Package repair replaces damaged batches (commitlog.Damage) in place, with those of another replica. A
// committed batch has the same offsets, leader epoch and bytes in every replica. So no log is
// truncated, the ISR stays the same, and it does not matter which broker leads. The repairer reads
// like a consumer, from any replica, and so gets only committed batches. It replaces none that may be
// of another history: see State.agreed.
//
// Replicas of a compacted topic can differ, because each broker cleans its own log. If no replica
// has the damaged batches as they were, the repairer copies the whole log up to the active segment.
// A closed segment that has lost its end is copied whole, and so are missing ones.
package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
)

const (
	pollEvery  = time.Second      // to find the damage that the scrubber has reported, and to try again
	timeout    = 10 * time.Second // of connecting, and of each request
	fetchBytes = 8 << 20
)

// Config has what a Repairer uses.
type Config struct {
	Self      cluster.BrokerID
	Damaged   func() []*commitlog.Log
	ReplicaOf func(*commitlog.Log) Replica // nil if the broker does not host the log
	Alive     func(cluster.BrokerID) bool
	Connect   Connect
	Logger    *slog.Logger
}

// Replica is the owner of a damaged log.
type Replica interface {
	RepairState() State
	Repaired() // readers that wait can continue
}

// State is a snapshot of a replica.
type State struct {
	Leads     bool
	Leader    cluster.BrokerID
	Epoch     cluster.LeaderEpoch
	Replicas  []cluster.BrokerID
	Committed cluster.Offset
}

// Connect prepares requests to another broker.
type Connect func(ctx context.Context, source cluster.BrokerID) (ask peers.Asker, hangUp func(), err error)

// Dialer gives each repair a connection of its own, because the responses are large.
func Dialer(network peers.Network, self cluster.BrokerID) Connect {
	return func(ctx context.Context, source cluster.BrokerID) (peers.Asker, func(), error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		client, err := peers.DialBroker(ctx, network, source, fmt.Sprintf("broker-%d-repair", self))
		if err != nil {
			return nil, nil, err
		}
		return func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return client.Do(ctx, request)
		}, client.Close, nil
	}
}

// Repairer repairs the logs of one broker.
type Repairer struct {
	Config
	found queue.Signal // a reader has met damage
}

// New returns a repairer that does nothing before Run or Once.
func New(config Config) *Repairer { return &Repairer{config, queue.NewSignal()} }

// Wake makes Run look for damage immediately.
func (r *Repairer) Wake() { r.found.Wake() }

// Run works until ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	for reported := map[commitlog.Damage]bool{}; ctx.Err() == nil; {
		found := r.found.Ready()
		if !r.repairAll(ctx, reported) {
			found = nil // readers retry more often than a source restarts
		}
		select {
		case <-time.After(pollEvery):
		case <-found:
		case <-ctx.Done():
		}
	}
}

// Once tries to repair every damaged log. It reports whether no damage is left.
func (r *Repairer) Once(ctx context.Context) bool {
	return r.repairAll(ctx, map[commitlog.Damage]bool{})
}

// repairAll is Once, and logs only the failures that are not in reported.
func (r *Repairer) repairAll(ctx context.Context, reported map[commitlog.Damage]bool) (repaired bool) {
	repaired = true
	for _, log := range r.Damaged() {
		replica, tp := r.ReplicaOf(log), log.TopicPartition()
		if replica == nil {
			continue
		}
		for _, damage := range log.Damages() {
			err := r.repair(ctx, log, replica, damage)
			if err == nil {
				replica.Repaired()
				continue
			}
			repaired = false
			key := damage
			key.Cause = nil
			if !reported[key] && ctx.Err() == nil && !errors.Is(err, commitlog.ErrMayDiverge) {
				reported[key] = true
				r.Logger.Error("cannot repair damaged batches yet: no other replica has returned a copy",
					"topic", tp.Topic, "partition", tp.Partition,
					"path", damage.Path, "position", damage.From, "offset", damage.First, "next", damage.Next, "err", err)
			}
		}
	}
	return repaired
}

var errNoSource = errors.New("no other replica is alive")

// agreed returns up to which offset the log has the same history as the committed records of other
// replicas, and the leader epoch in which they must be for that. For a follower, these are the records that
// it knows to be committed: the others wait for that, or for a truncation. A leader cannot wait, because
// the followers may need the damaged batches first. Its whole log agrees, unless it has been replaced.
func (s State) agreed() (cluster.Offset, cluster.LeaderEpoch) {
	if s.Leads {
		return math.MaxInt64, s.Epoch
	}
	return s.Committed, cluster.NoLeaderEpoch
}

// repair uses the batches of the first replica that has matching ones.
func (r *Repairer) repair(ctx context.Context, log *commitlog.Log, replica Replica, damage commitlog.Damage) error {
	state := replica.RepairState()
	agreed, epoch := state.agreed()
	if damage.Next > agreed {
		return commitlog.ErrMayDiverge
	}
	other := peers.Partition{TP: log.TopicPartition(), Epoch: epoch}
	err := r.copy(ctx, state, other, func(source peers.Partition) error {
		data, err := readDamaged(ctx, source, log, damage)
		if err != nil {
			return err
		}
		return log.Repairer().Repair(damage, data)
	})
	if errors.Is(err, commitlog.ErrOtherBatches) && (log.Compacted() || log.Repairer().Shortened(damage)) {
		err = r.copy(ctx, state, other, func(source peers.Partition) error {
			read := func(from cluster.Offset) ([]byte, cluster.Offset, error) { return source.Fetch(ctx, from, fetchBytes) }
			if log.Compacted() {
				return log.Repairer().RepairCompacted(agreed, read)
			}
			return log.Repairer().RepairShortened(damage, agreed, read)
		})
	}
	if err != nil && state.Leads && log.Repairer().IsLostBeginning(damage) {
		if why := r.giveUpBeginning(ctx, log, replica.RepairState(), other, damage); why != nil {
			return errors.Join(err, why)
		}
		if log.StartOffset() >= damage.Next { // otherwise the next attempt copies the rest
			err = nil
		}
	}
	return err
}

// copy calls from with one replica at a time, until it succeeds.
func (r *Repairer) copy(ctx context.Context, state State, other peers.Partition, from func(peers.Partition) error) error {
	failures := errNoSource
	for _, id := range r.sources(state) {
		err := r.visit(ctx, id, other, from)
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, fmt.Errorf("broker %d: %w", id, err))
	}
	return failures
}

// visit connects other to a broker for the time of a call.
func (r *Repairer) visit(ctx context.Context, id cluster.BrokerID, other peers.Partition, use func(peers.Partition) error) error {
	ask, hangUp, err := r.Connect(ctx, id)
	if err != nil {
		return err
	}
	defer hangUp()
	other.Ask = ask
	return use(other)
}

// sources returns the live brokers with another replica, the leader first.
func (r *Repairer) sources(state State) (sources []cluster.BrokerID) {
	for _, id := range state.Replicas {
		switch {
		case id == r.Self || !r.Alive(id):
		case id == state.Leader:
			sources = slices.Insert(sources, 0, id)
		default:
			sources = append(sources, id)
		}
	}
	return sources
}

// readDamaged reads the damaged batches from another broker, except those below the log start.
func readDamaged(ctx context.Context, source peers.Partition, log *commitlog.Log, damage commitlog.Damage) ([]byte, error) {
	size := damage.To - damage.From
	var data []byte
	for next := max(damage.First, log.StartOffset()); next < damage.Next && int64(len(data)) < size; {
		records, committed, err := source.Fetch(ctx, next, int32(min(size-int64(len(data)), fetchBytes)))
		if err != nil {
			return nil, err
		}
		after, whole := commitlog.WholeBatches(records)
		if whole == 0 && committed >= damage.Next {
			break // compaction has removed the rest there
		}
		if whole == 0 {
			return nil, fmt.Errorf("it has no committed records at offset %d", next)
		}
		data, next = append(data, records[:whole]...), after
	}
	return data, nil
}
