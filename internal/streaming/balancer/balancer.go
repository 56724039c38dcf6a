// Package balancer moves replicas by itself, on the broker that is the controller, while
// understudy.auto.balance.enable is set. It replaces the replicas of brokers that stay down, and evens out the rest.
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
	Registry   *registry.Registry
	Peers      peers.Network
	Logger     *slog.Logger

	term
}

// term is what the balancer knows while one controller is in charge.
type term struct {
	epoch     cluster.ControllerEpoch
	running   []cluster.BrokerID
	downSince map[cluster.BrokerID]time.Time // of the brokers with replicas
	due       time.Time                      // of the next plan
	plan      plan                           // what has not begun yet
	cordoned  []cluster.BrokerID             // when the plan was made
	begun     []balance.Move                 // the moves that have not ended yet
	rate      int64                          // of the limits that were set last; -1: none yet
	unlimited bool                           // no limit of the balancer is left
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
	settings := b.Settings()
	if settings.Enabled {
		b.noteBrokers(image, now)
	} else {
		b.running, b.downSince, b.plan = nil, nil, plan{}
	}
	if err := b.follow(ctx, settings.BytesPerSecond); err != nil || !settings.Enabled {
		return err
	}
	if len(b.plan.moves)+len(b.begun) == 0 && !now.Before(b.due) && b.allLost(now, settings.DeadAfter) {
		if err := b.makePlan(ctx, image, now); err != nil {
			return err
		}
	}
	return b.startMoves(ctx, image, settings.BytesPerSecond)
}

// noteBrokers drops the plan when a broker has come or gone. The moves that run may then never end, so nothing waits for them.
func (b *Balancer) noteBrokers(image *metadata.Image, now time.Time) {
	var running []cluster.BrokerID
	for _, broker := range image.Brokers() {
		running = append(running, broker.ID)
	}
	if !slices.Equal(running, b.running) {
		b.running, b.plan, b.begun, b.due = running, plan{}, nil, now.Add(min(calm, b.Interval))
	} else if now.Before(b.due) {
		return
	}
	down := map[cluster.BrokerID]time.Time{}
	for topic := range image.Topics() {
		for _, p := range topic.Partitions {
			for i := 0; p != nil && i < len(p.Replicas); i++ {
				if id := p.Replicas[i]; !image.Alive(id) {
					down[id] = now
					if since, known := b.downSince[id]; known {
						down[id] = since
					}
				}
			}
		}
	}
	b.downSince = down
}

// allLost reports whether no broker is down that may only be restarting.
func (b *Balancer) allLost(now time.Time, after time.Duration) bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(b.downSince)), func(since time.Time) bool { return now.Sub(since) < after })
}

func (b *Balancer) makePlan(ctx context.Context, image *metadata.Image, now time.Time) error {
	seen, err := b.look(ctx, image)
	if err != nil {
		return err
	}
	if b.plan, err = seen.choose(); err != nil {
		return err
	}
	switch b.cordoned = seen.cordoned; {
	case len(b.plan.moves) > 0:
		b.Logger.Info("balancing the cluster", "partitions", len(b.plan.moves), "down", slices.Sorted(maps.Keys(b.downSince)))
	case b.plan.unsettled:
		b.due = now.Add(min(calm, b.Interval))
	default:
		b.due = now.Add(b.Interval)
	}
	if b.plan.obstacle != nil {
		b.Logger.Warn("some replicas cannot move", "why", b.plan.obstacle)
	}
	return nil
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
	cordoned, err := b.Registry.Cordoned(ctx)
	if err != nil {
		return err
	}
	outdated := slices.ContainsFunc(next, func(move balance.Move) bool {
		p, found := image.Partition(move.Of())
		return !found || !slices.Equal(move.From, targetOf(move.Of(), &p, moving))
	})
	others := maps.Clone(moving)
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
		limits, err := b.Registry.BalancerLimits(ctx)
		if b.unlimited = err == nil && len(limits) == 0; b.unlimited || err != nil {
			return err
		}
	}
	if rate == b.rate {
		return nil
	}
	return b.limit(ctx, slices.Collect(maps.Values(moving)), rate)
}
