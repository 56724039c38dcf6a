// Package standby lets a whole cluster follow another one with the same offsets, and take over when an operator says so.
// Package plan decides, and package source reads. This one has the loops around them, on every broker:
//
//	standby.go   the cluster's role, from one znode; it closes the broker for writes
//	copier.go    the partitions that this broker leads fetch from the source; sink.go appends
//	manager.go   the controller's broker surveys all partitions, and mirrors the metadata (topics.go, rights.go)
//	orders.go    the requests of "understudy standby", of the manager, and of a standby to its source
//
// # Invariants
//
//  1. A copied record has the source's offset, content and producer, and the epoch of our leader.
//  2. Only the copy writes while the cluster follows. A leader reads the role again before it copies or seals in an
//     epoch, so it does neither after clients may have written.
//  3. After an interruption, a copy continues only if the source has its last batch, or nothing is left to compare. A
//     difference is stored, stops the partition, and deletes nothing.
//  4. A compacted log that may have missed a tombstone or a marker stops, too.
//  5. Our leader epochs and new producer ids exceed the source's before a client writes.
//  6. A fence is lifted only after a write that keeps its switch from opening the standby.
//  7. Nothing is written to the source, except the fence of a switch.
//  8. A time at which the copy is called complete has a proof: see plan/progress.go.
package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// Config has the parts of a broker that a Standby uses.
type Config struct {
	*zkmode.Broker
	ClusterID string
	Dynamic   *zkmode.DynamicConfig
	Logs      *commitlog.Manager
	Replicas  *replication.Manager
	Peers     peers.Network
	NewRunner func() background.Runner
	Open      func(source string) source.Network

	// These are not called before Start.
	Controls func() bool               // whether this broker is the controller
	SetFloor func(cluster.LeaderEpoch) // of the controller
	// Controlling is Controller.Registry. The manager writes with it, so that a replaced one changes nothing.
	Controlling func() *registry.Registry
	// Lacks reports whether this broker has certificates, and none for a host.
	Lacks func(host string) bool
}

// ensembleTimeout bounds the reads and writes of one step.
const ensembleTimeout = 10 * time.Second

// Standby is one broker's part of a standby, or of a source that is fenced. In other clusters it only watches a znode.
// A nil Standby is always active.
type Standby struct {
	Config
	runner  background.Runner
	state   atomic.Pointer[stored]
	started atomic.Bool
	reading *background.Turn // so that states are applied in their order
	watched queue.Signal     // the znode may have changed
	changed queue.Signal
	term    atomic.Pointer[term] // nil unless the cluster has a source

	coordinators []*coordinator
}

type stored struct {
	plan.State
	version int32
}

// New reads the cluster's role. The broker must not have served a request.
func New(ctx context.Context, config Config) (*Standby, error) {
	s := &Standby{Config: config, runner: config.NewRunner(), reading: background.NewTurn(), watched: queue.NewSignal(), changed: queue.NewSignal()}
	s.state.Store(&stored{State: plan.State{Role: plan.Active}, version: registry.NoVersion})
	return s, s.load(ctx)
}

// Start begins the loops. The broker's controller exists, and OnEvent is called from now on.
func (s *Standby) Start() {
	if s == nil {
		return
	}
	s.started.Store(true)
	s.SetFloor(s.state.Load().Floor)
	s.watched.Wake() // for events before
	s.runner.Go(s.watch)
	s.runner.Go(s.runTerms)
}

// Close ends the loops, and waits for them.
func (s *Standby) Close() {
	if s != nil {
		s.runner.Stop()
		s.runner.Join()
	}
}

// Role returns the role that this broker acts on.
func (s *Standby) Role() plan.Role {
	if s == nil {
		return plan.Active
	}
	return s.state.Load().Role
}

// Mirrors returns plan.State.Mirrors.
func (s *Standby) Mirrors() bool { return s != nil && s.state.Load().Mirrors() }

// TakingOver reports whether a standby has begun a switch or a failover.
func (s *Standby) TakingOver() bool {
	state := s.state.Load()
	return state.Switching || state.Role != plan.Following
}

// Promotion returns plan.State.Promotion.
func (s *Standby) Promotion() cluster.LeaderEpoch {
	if s == nil {
		return 0
	}
	return s.state.Load().Promotion
}

// OnEvent handles a watch event, or a new session if the event has no path. It does not block.
func (s *Standby) OnEvent(event zkclient.Event) {
	if s != nil && (event.Path == "" || event.Path == registry.PathStandby) {
		s.watched.Wake()
	}
}

func (s *Standby) watch(ctx context.Context) {
	for s.runner.Wait(ctx, time.Time{}, s.watched.Ready()) {
		retry := registry.Retry()
		for _, err := s.refresh(ctx); err != nil && ctx.Err() == nil; _, err = s.refresh(ctx) {
			if !retry.Failing() {
				s.Logger.Warn("cannot read whether the cluster is a standby; its last role holds", "role", s.Role(), "error", err)
			}
			background.Sleep(ctx, s.runner, retry.Next())
		}
	}
}

// refresh returns a state that is no older than the call, and acts on it.
func (s *Standby) refresh(ctx context.Context) (*stored, error) {
	ctx, cancel := s.runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	if !s.reading.Take(ctx, s.runner) {
		return nil, fmt.Errorf("read %s: %w", registry.PathStandby, ctx.Err())
	}
	defer s.reading.Pass()
	next, err := readStored(ctx, s.Registry)
	if err != nil {
		return nil, err
	}
	s.apply(s.state.Load(), next)
	return next, nil
}

func readStored(ctx context.Context, ensemble *registry.Registry) (*stored, error) {
	data, version, err := ensemble.Standby(ctx)
	if err != nil {
		return nil, err
	}
	state, err := plan.DecodeState(data)
	if err != nil {
		return nil, fmt.Errorf("%s says whether this cluster may take writes, and cannot be read: %w", registry.PathStandby, err)
	}
	return &stored{state, version}, nil
}

// Check returns the error of New if the cluster's role cannot be read.
func Check(ctx context.Context, ensemble *registry.Registry) error {
	_, err := readStored(ctx, ensemble)
	return err
}

// apply publishes a state after it has taken effect: a broker that calls itself fenced appends nothing more.
func (s *Standby) apply(old, next *stored) {
	if s.started.Load() {
		s.SetFloor(next.Floor)
	}
	if next.Role != old.Role || next.Promotion != old.Promotion {
		s.noteOpened(&next.State)
	}
	s.Logs.SetRole(next.Mirrors(), next.Failover())
	if open := next.Role == plan.Active; open != (old.Role == plan.Active) {
		s.Replicas.SetClosed(!open)
		for _, c := range s.coordinators {
			c.setOpen(open)
		}
	}
	s.state.Store(next)
	if next.Role != old.Role {
		s.Logger.Info("the cluster's role has changed", "from", old.Role, "to", next.Role, "source", next.Source, "fencedBy", next.FencedBy)
	}
	if next.version != old.version {
		s.changed.Wake()
	}
}

// replace stores a state, unless the znode has changed since old was read. Then the error is registry.ErrBadVersion.
func (s *Standby) replace(ctx context.Context, old *stored, next plan.State) error {
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if before, _ := json.Marshal(old.State); string(before) == string(data) && old.version != registry.NoVersion {
		return nil
	}
	err = s.Registry.SetStandby(ctx, data, old.version)
	_, unread := s.refresh(ctx)
	return errors.Join(err, unread)
}

// change replaces the latest state.
func (s *Standby) change(ctx context.Context, next func(plan.State) (plan.State, error)) error {
	for {
		old, err := s.refresh(ctx)
		if err != nil {
			return err
		}
		state, err := next(old.State)
		if err == nil {
			err = s.replace(ctx, old, state)
		}
		if !errors.Is(err, registry.ErrBadVersion) {
			return err
		}
	}
}
