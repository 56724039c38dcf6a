// Package balancer moves replicas by itself, on the broker that is the controller, while
// understudy.auto.balance.enable is set. It replaces the replicas that stay offline, and evens out the rest. Its
// Placer applies the same measures to new partitions.
//
// It is a client of the controller, as "cluster balance" is: package balance plans, and the moves are ordinary
// reassignments. A new controller begins with a new plan, and counts the time of a broker that is down from its start.
// Only the list of the limits that are to be removed is stored.
package balancer

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

const (
	// stepEvery is how often the balancer looks whether there is something to do.
	stepEvery = time.Second
	// stepTimeout bounds the requests of one step.
	stepTimeout = time.Minute
	// calm is how long the brokers must have been the same before a plan, so that new ones can start together. It is also
	// the pause after an error. A shorter Interval replaces it.
	calm = 30 * time.Second
)

// Balancer has the parts of a broker that it uses.
type Balancer struct {
	Settings   func() config.AutoBalance
	Interval   time.Duration // between two plans while the brokers stay the same
	Metadata   *metadata.Cache
	Controller *controller.Controller
	Peers      peers.Network
	Logger     *slog.Logger

	term
}

// term is what the balancer knows while one controller is in charge.
type term struct {
	epoch     cluster.ControllerEpoch
	registry  *registry.Registry // of the present step
	running   []cluster.BrokerID
	downSince map[cluster.BrokerID]time.Time // of the brokers with offline replicas
	due       time.Time                      // of the next plan
	plan      plan                           // what has not begun yet
	cordoned  []cluster.BrokerID             // when the plan was made
	begun     []balance.Move                 // the moves that have not ended yet
	rate      int64                          // of the limits that were set last; -1: none yet
	unlimited bool                           // no limit of the balancer is left

	awaited      string    // what the balancer has last said that it waits for
	laggingSince time.Time // zero: no replica catches up
	watched      time.Time
	left         map[cluster.TopicPartition]int64 // see progress
	blocked      map[cluster.TopicPartition]string
}

// Run works until ctx ends.
func (b *Balancer) Run(ctx context.Context) {
	ticker := time.NewTicker(stepEvery)
	defer ticker.Stop()
	for resume := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if time.Now().Before(resume) {
			continue
		}
		stepping, cancel := context.WithTimeout(ctx, stepTimeout)
		err := b.step(stepping, time.Now())
		if cancel(); err != nil && ctx.Err() == nil && b.Controller.Active() {
			b.Logger.Warn("cannot balance the cluster; trying again", "error", err)
			b.plan, resume = plan{}, time.Now().Add(min(calm, b.Interval))
		}
	}
}

func (b *Balancer) step(ctx context.Context, now time.Time) error {
	image := b.Metadata.Image()
	if !b.Controller.Active() || !image.Current() {
		return nil
	}
	if b.epoch != b.Controller.Epoch() {
		b.term = term{epoch: b.Controller.Epoch(), rate: -1}
	}
	b.registry = b.Controller.Registry().Synced()
	settings := b.Settings()
	if settings.Enabled {
		b.noteBrokers(image, now)
	} else {
		b.running, b.downSince, b.plan = nil, nil, plan{}
	}
	if err := b.follow(ctx, settings.BytesPerSecond); err != nil || !settings.Enabled {
		return err
	}
	if err := b.watch(ctx, image, now, settings.BytesPerSecond); err != nil {
		return err
	}
	if len(b.plan.moves)+len(b.begun) == 0 && !now.Before(b.due) {
		return b.makePlan(ctx, image, now, settings.DeadAfter) // in a large cluster, this can use up the time of a step
	}
	return b.startMoves(ctx, image, settings.BytesPerSecond)
}

// noteBrokers drops the plan when a broker has come or gone, or has lost a disk. The moves that run may then never end,
// so nothing waits for them.
func (b *Balancer) noteBrokers(image *metadata.Image, now time.Time) {
	var running []cluster.BrokerID
	for _, broker := range image.Brokers() {
		running = append(running, broker.ID)
	}
	changed, down := !slices.Equal(running, b.running), map[cluster.BrokerID]time.Time{}
	for id, share := range image.Hosts() { // any order: each is independent
		if image.Alive(id) && share.Offline == 0 {
			continue
		}
		since, known := b.downSince[id]
		// A broker that has long had a failed disk may still only restart.
		if !known || !image.Alive(id) && slices.Contains(b.running, id) {
			since, changed = now, true
		}
		down[id] = since
	}
	if b.running, b.downSince = running, down; changed {
		b.plan, b.begun, b.due, b.laggingSince = plan{}, nil, now.Add(min(calm, b.Interval)), time.Time{}
	}
}

// allLost reports whether no broker is down that may only be restarting.
func (b *Balancer) allLost(now time.Time, after time.Duration) bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(b.downSince)), func(since time.Time) bool { return now.Sub(since) < after })
}

// makePlan waits with some patience for replicas that are offline or lag.
func (b *Balancer) makePlan(ctx context.Context, image *metadata.Image, now time.Time, patience time.Duration) error {
	down := slices.Sorted(maps.Keys(b.downSince))
	if !b.allLost(now, patience) {
		b.await(fmt.Sprintf("the offline replicas of the brokers %v, at most %s", down, patience))
		return nil
	}
	seen, err := b.look(ctx, image)
	if err != nil {
		return err
	}
	switch {
	case !slices.ContainsFunc(seen.partitions, func(p partition) bool { return p.catchesUp }):
		b.laggingSince = time.Time{}
	case b.laggingSince.IsZero():
		b.laggingSince = now
	default:
		seen.impatient = now.Sub(b.laggingSince) >= patience
	}
	if b.plan, err = seen.choose(); err != nil {
		return err
	}
	b.await(b.plan.awaited)
	switch b.cordoned = seen.cordoned; {
	case len(b.plan.moves) > 0:
		b.Logger.Info("balancing the cluster", "partitions", len(b.plan.moves), "down", down)
		fallthrough
	case b.plan.awaited != "" || seen.unmeasured != nil:
		b.due = now.Add(min(calm, b.Interval))
	default:
		b.due = now.Add(b.Interval)
	}
	for _, why := range b.plan.obstacles {
		b.Logger.Warn("some replicas cannot move", "why", why)
	}
	return nil
}

// await logs once what the balancer waits for, if anything.
func (b *Balancer) await(what string) {
	if what != "" && what != b.awaited {
		b.Logger.Info("balancing waits", "for", what)
	}
	b.awaited = what
}

// startMoves begins the next moves of the plan, as others end. It drops a plan that an operator has outdated.
func (b *Balancer) startMoves(ctx context.Context, image *metadata.Image, rate int64) error {
	next := b.plan.moves[:min(len(b.plan.moves), balance.MovesTogether-len(b.begun))]
	if len(next) == 0 {
		return nil
	}
	moving, err := b.moving(ctx)
	if err != nil {
		return err
	}
	cordoned, err := b.registry.Cordoned(ctx)
	if err != nil {
		return err
	}
	outdated := slices.ContainsFunc(next, func(move balance.Move) bool {
		p, found := image.Partition(move.Of())
		return !found || !slices.Equal(move.From, targetOf(move.Of(), &p, moving))
	})
	others := maps.Clone(moving)
	maps.DeleteFunc(others, func(tp cluster.TopicPartition, _ balance.Move) bool { return b.blocked[tp] != "" })
	for _, move := range b.begun {
		delete(others, move.Of())
	}
	if outdated || !slices.Equal(cordoned, b.cordoned) || len(others) > 0 && !b.plan.repairs {
		b.plan = plan{}
		return nil
	}
	b.plan.moves = b.plan.moves[len(next):]
	if err := b.limit(ctx, slices.Concat(next, slices.Collect(maps.Values(moving))), rate); err != nil {
		return fmt.Errorf("limit the moves: %w", err)
	}
	b.begun = append(b.begun, next...)
	return b.reassign(ctx, next)
}

// follow lets the first replicas lead where moves have ended. The limits follow the setting, and end with the last move.
func (b *Balancer) follow(ctx context.Context, rate int64) error {
	if len(b.begun) == 0 && b.unlimited {
		return nil
	}
	moving, err := b.moving(ctx)
	if err != nil {
		return err
	}
	runs := func(move balance.Move) bool { return moving[move.Of()].To != nil }
	if err := b.electLeaders(ctx, slices.DeleteFunc(slices.Clone(b.begun), runs)); err != nil {
		return err
	}
	if b.begun = slices.DeleteFunc(b.begun, func(move balance.Move) bool { return !runs(move) }); len(moving) == 0 {
		return b.limit(ctx, nil, rate)
	}
	if len(b.begun) == 0 { // these may be the moves of an earlier plan or controller, or only those of an operator
		limits, err := b.registry.BalancerLimits(ctx)
		if b.unlimited = err == nil && len(limits) == 0; b.unlimited || err != nil {
			return err
		}
	}
	if rate == b.rate {
		return nil
	}
	return b.limit(ctx, slices.Collect(maps.Values(moving)), rate)
}
