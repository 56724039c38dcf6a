// Package repair replaces damaged batches (commitlog.Damage) in place, with those of another replica. A
// committed batch has the same offsets, leader epoch and bytes in every replica. So no log is
// truncated, the ISR stays the same, and it does not matter which broker leads. The repairer reads
// like a consumer, from any replica, and so gets only committed batches. It replaces none that may be
// of another history: see State.agreed.
//
// If no replica has the damaged batches as they were, or a segment is missing or has lost its end, a salvage writes
// the segment again. Replicas of a compacted topic differ, because each broker cleans its own log, so there it writes
// all closed segments. It waits until the disk can spare the room.
package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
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
	roomPause  = time.Hour // until a copy that did not fit is measured again, unless there is room earlier
)

// Config has what a Repairer uses.
type Config struct {
	Self      cluster.BrokerID
	Damaged   func() []*commitlog.Log
	ReplicaOf func(*commitlog.Log) Replica // nil if the broker does not host the log
	Alive     func(cluster.BrokerID) bool
	Assigned  func(cluster.TopicPartition) []cluster.BrokerID // the replicas, also of a partition without a leader
	Connect   Connect
	Logger    *slog.Logger
	Now       func() time.Time
	// ReplicaWait is how long a leader with a hole waits for a replica that is not alive; 0: without a limit.
	ReplicaWait time.Duration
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
	found   queue.Signal                             // a reader has met damage
	cramped atomic.Pointer[map[*commitlog.Log]int64] // see RoomNeeded
}

// attempts is what Run remembers of a damage that it could not repair.
type attempts struct {
	reported    bool
	absent      []cluster.BrokerID // see noteAbsent
	absentSince time.Time
	noRoom      *commitlog.NoRoomError // of the last attempt
	noRoomAt    time.Time
}

// history has the attempts by damage, without its Cause.
type history map[commitlog.Damage]*attempts

// New returns a repairer that does nothing before Run or Once.
func New(config Config) *Repairer { return &Repairer{Config: config, found: queue.NewSignal()} }

// RoomNeeded returns the bytes for which the repair of a log waits, or 0.
func (r *Repairer) RoomNeeded(log *commitlog.Log) int64 {
	if cramped := r.cramped.Load(); cramped != nil {
		return (*cramped)[log]
	}
	return 0
}

// Wake makes Run look for damage immediately.
func (r *Repairer) Wake() { r.found.Wake() }

// Run works until ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	for failed := (history{}); ctx.Err() == nil; {
		found := r.found.Ready()
		if failed = r.repairAll(ctx, failed); len(failed) > 0 {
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
func (r *Repairer) Once(ctx context.Context) bool { return len(r.repairAll(ctx, nil)) == 0 }

// repairAll is Once after earlier failures. It returns those that remain.
func (r *Repairer) repairAll(ctx context.Context, earlier history) history {
	failed, cramped := history{}, map[*commitlog.Log]int64{}
	for _, log := range r.Damaged() {
		replica := r.ReplicaOf(log)
		if replica == nil {
			continue
		}
		for _, damage := range log.Damages() {
			key := damage
			key.Cause = nil
			tried := cmp.Or(earlier[key], &attempts{})
			err := r.repair(ctx, log, replica, damage, tried)
			if err == nil {
				replica.Repaired()
				continue
			}
			failed[key] = tried
			if ctx.Err() == nil {
				r.noteFailure(log, damage, tried, err)
			}
			if tried.noRoom != nil {
				cramped[log] += tried.noRoom.Needs
			}
		}
	}
	r.cramped.Store(&cramped)
	return failed
}

// noteFailure logs each kind of failure once.
func (r *Repairer) noteFailure(log *commitlog.Log, damage commitlog.Damage, tried *attempts, err error) {
	tp := log.TopicPartition()
	about := []any{
		"topic", tp.Topic, "partition", tp.Partition,
		"path", damage.Path, "position", damage.From, "offset", damage.First, "next", damage.Next, "err", err,
	}
	noRoom, _ := errors.AsType[*commitlog.NoRoomError](err)
	switch {
	case noRoom != nil && tried.noRoom == nil:
		r.Logger.Error("a repair waits for room on the disk", about...)
	case noRoom == nil && !tried.reported && !errors.Is(err, commitlog.ErrMayDiverge):
		tried.reported = true
		r.Logger.Error("cannot repair damaged batches yet: no other replica has returned a copy", about...)
	}
	if noRoom != tried.noRoom {
		tried.noRoom, tried.noRoomAt = noRoom, r.Now()
	}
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
func (r *Repairer) repair(ctx context.Context, log *commitlog.Log, replica Replica, damage commitlog.Damage, tried *attempts) error {
	state, repairer := replica.RepairState(), log.Repairer()
	repairer.Modest = !state.Leads && repairer.IsLostBeginning(damage) // no consumer waits for it
	r.noteAbsent(log, state, tried)
	if tried.noRoom != nil && repairer.Room() < tried.noRoom.Needs && r.Now().Sub(tried.noRoomAt) < roomPause {
		return tried.noRoom
	}
	agreed, epoch := state.agreed()
	if damage.Next > agreed {
		return commitlog.ErrMayDiverge
	}
	other := peers.Partition{TP: log.TopicPartition(), Epoch: epoch}
	if !damage.IsHole() {
		err := r.copy(ctx, r.sources(state, tried.absent), other, func(source peers.Partition) error {
			data, err := readDamaged(ctx, source, log, damage)
			if err != nil {
				return err
			}
			return repairer.Repair(damage, data)
		})
		mayDiffer := log.Compacted() || repairer.Shortened(damage)
		if !mayDiffer || !errors.Is(err, commitlog.ErrOtherBatches) {
			return err
		}
	}
	return r.salvage(ctx, &salvage{log: log, repairer: repairer, state: state}, other, damage, tried)
}

// copy calls from with one replica at a time, until it succeeds.
func (r *Repairer) copy(ctx context.Context, sources []cluster.BrokerID, other peers.Partition, from func(peers.Partition) error) error {
	var failures error
	for _, id := range sources {
		err := r.visit(ctx, id, other, from)
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, fmt.Errorf("broker %d: %w", id, err))
	}
	return cmp.Or(failures, errNoSource)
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
func (r *Repairer) sources(state State, absent []cluster.BrokerID) (sources []cluster.BrokerID) {
	for _, id := range state.Replicas {
		switch {
		case id == r.Self || slices.Contains(absent, id):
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
