package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
)

// orderTimeout bounds one order. A command waits longer for its answer.
const orderTimeout = 25 * time.Second

// defaultRate spares a source that serves clients: 100 MB/s.
const defaultRate = 100_000_000

// waiting is the error of an order that its sender repeats.
type waiting string

func (w waiting) Error() string { return string(w) }

// Perform carries out an order whose sender has the right to it. done runs on another goroutine, unless the broker stops.
func (s *Standby) Perform(order *plan.Order, done func(*plan.Answer)) {
	s.Runner.Do(func() {
		ctx, cancel := s.runner.WithTimeout(s.Running, orderTimeout)
		defer cancel()
		answer := &plan.Answer{}
		err := s.perform(ctx, order, answer)
		answer.State = s.state.Load().State
		if err == nil && order.WithCuts && answer.State.Failover() > 0 {
			answer.Cuts, err = s.readCuts(ctx, &answer.State)
		}
		if again, ok := errors.AsType[waiting](err); ok {
			answer.Waiting = string(again)
		} else if err != nil {
			answer.Error = err.Error()
		}
		done(answer)
	})
}

func (s *Standby) perform(ctx context.Context, order *plan.Order, answer *plan.Answer) (err error) {
	if order.Action.OfController() && (!s.Controls() || !s.Metadata.Image().Current()) {
		return waiting(fmt.Sprintf("broker %d is not the controller, or has only just become it", s.ID))
	}
	state := s.state.Load()
	if !slices.Contains([]plan.Action{plan.ShowStatus, plan.Describe, plan.Verify}, order.Action) || order.Version > state.version {
		if state, err = s.refresh(ctx); err != nil {
			return waiting(err.Error())
		}
	}
	switch order.Action {
	case plan.ShowState:
		return nil
	case plan.Reach:
		return s.reach(ctx, order, answer)
	case plan.Check:
		return s.check(ctx, state, order.Source, answer)
	case plan.Follow:
		return s.follow(ctx, state, order, answer)
	case plan.Hold, plan.Release:
		return s.lease(ctx, state, order, answer)
	case plan.Fence, plan.Unfence, plan.Reopen:
		return s.fence(ctx, order)
	}
	t := s.term.Load()
	switch {
	case t.serves(&state.State):
		return t.perform(ctx, state, order, answer)
	case state.Role.IsStandby():
		return waiting(fmt.Sprintf("broker %d is beginning to follow", s.ID))
	case order.Action == plan.ShowStatus, order.Action == plan.Describe, state.HasDone(order):
		return nil
	}
	return state.WrongRole()
}

func (t *term) perform(ctx context.Context, state *stored, order *plan.Order, answer *plan.Answer) (err error) {
	switch m := t.manager; order.Action {
	case plan.ShowStatus:
		answer.Status, err = m.status(ctx)
	case plan.Begin:
		err = m.begin(ctx, state, order.SelfFence)
	case plan.Advance:
		err = m.repeat(ctx, func(ctx context.Context, state *stored) error { return m.stepSwitch(ctx, state, order) }, order)
	case plan.Cancel:
		err = m.cancel(ctx, order.Switch)
	case plan.ShowLoss:
		answer.Status, answer.Loss, err = m.showLoss(ctx, state)
	case plan.Failover:
		err = m.repeat(ctx, m.stepFailover, order)
	case plan.Describe:
		answer.Partitions = t.copier.describe()
	case plan.Suspects:
		answer.Transactions = t.copier.suspects(time.Duration(min(order.WithinMs, 1<<40)) * time.Millisecond)
	case plan.Name:
		err = t.copier.lookUp(order, answer)
	case plan.Inspect:
		answer.Inspected, err = t.copier.inspect(ctx)
	case plan.Verify:
		if answer.Verified, err = t.copier.verify(ctx, order.Partition, order.From); err != nil {
			err = waiting(err.Error())
		}
	default:
		err = fmt.Errorf("this version does not know the order %q", order.Action)
	}
	return err
}

// check adds what only a cluster that follows can know.
func (s *Standby) check(ctx context.Context, state *stored, address string, answer *plan.Answer) error {
	if address == "" && !state.Role.IsStandby() {
		return fmt.Errorf("name a source: %w", state.WrongRole())
	}
	r, t := s.review(ctx, &state.State, cmp.Or(address, state.Source)), s.term.Load()
	if answer.Review = &r.Review; r.closes {
		r.warn("This cluster is active. It would refuse all writes and groups, so following needs --force.")
	}
	defer r.warnOfGroups()
	if !t.serves(&state.State) || r.SourceID != state.SourceID {
		return nil
	}
	found, err := s.inspectAll(ctx)
	r.deniedGroups = append(r.deniedGroups, found.Denied...)
	switch _, waits := errors.AsType[waiting](err); {
	case waits:
		return err
	case err != nil:
		r.hinder("The standby's coordinators may not understand the source's records: %v.", err)
	case found.Difference != "":
		r.hinder("The groups' offsets differ: %s.", found.Difference)
	case found.Unknown != "":
		r.warn("The groups' offsets could not be compared: %s.", found.Unknown)
	}
	problems, err := t.manager.mirrorNow(ctx)
	if err != nil {
		return err
	}
	if answer.Status, err = t.manager.status(ctx); err == nil {
		answer.Status.Problems = append([]string{}, problems...)
		r.Shortfalls = append(r.Shortfalls, answer.Status.Shortfalls()...)
		r.Obstacles = append(r.Obstacles, answer.Status.Obstacles()...)
	}
	return err
}

func (s *Standby) follow(ctx context.Context, state *stored, order *plan.Order, answer *plan.Answer) error {
	r := s.review(ctx, &state.State, order.Source)
	if answer.Review = &r.Review; r.closes && !order.Force {
		r.refuse("This cluster is active, and would refuse all writes and groups. If no client needs it, add --force.")
	}
	if len(r.Refusals) > 0 {
		return nil
	}
	next := state.State
	if !next.Role.IsStandby() {
		next.Role, next.SourceID, next.Returned, next.Rate = plan.Following, r.SourceID, r.returned, defaultRate
		next.SinceMs, next.Loss = max(s.runner.Now().UnixMilli(), next.SinceMs+1), nil
		if next.Floor = next.FloorAbove(r.view.Highest); !(2 * next.Floor).Plausible() {
			return errors.New("the leader epochs are too high for another standby")
		}
	}
	next.Source, next.Brokers = order.Source, nil
	if order.Rate != nil {
		next.Rate = max(*order.Rate, 0)
	}
	for _, b := range s.Metadata.Image().Brokers() {
		next.Brokers = append(next.Brokers, plan.Broker{ID: b.ID, Rack: b.Rack})
	}
	if r.returned { // the source has had all of them, so those that it lacks were removed there
		ours, err := s.ourRights(ctx)
		if err == nil {
			err = s.changeCopied(ctx, ours.addTo)
		}
		if err != nil {
			return err
		}
	}
	if err := s.replace(ctx, state, next); err != nil {
		return waiting(err.Error())
	}
	s.announce(ctx)
	return nil
}

// announce lets the other brokers act on the state before a command ends. They also watch it.
func (s *Standby) announce(ctx context.Context) {
	s.askAll(ctx, s.liveBrokers(), time.Second, &plan.Order{Action: plan.Describe, Version: s.state.Load().version})
}

// fence is the source's side of a switch.
func (s *Standby) fence(ctx context.Context, order *plan.Order) error {
	if order.Switch == 0 && order.Action != plan.Reopen {
		return nil
	}
	err := s.change(ctx, func(state plan.State) (plan.State, error) {
		switch {
		case order.Action == plan.Fence:
			return state.Fenced(order.Standby, order.Switch, s.runner.Now().UnixMilli())
		case order.Action == plan.Unfence:
			return state.Unfenced(order.Standby, order.Switch), nil
		case state.Role.IsStandby():
			return state, state.WrongRole()
		}
		return state.Unfenced(state.FencedBy, state.Fence), nil
	})
	if err == nil && order.Action != plan.Fence {
		s.announce(ctx)
	}
	return err
}

func (s *Standby) lease(ctx context.Context, state *stored, order *plan.Order, answer *plan.Answer) error {
	if state.version == registry.NoVersion {
		return state.WrongRole()
	}
	var lease plan.Lease
	err := s.Registry.UpdateStandbyLease(ctx, func(data []byte) ([]byte, error) {
		var old plan.Lease
		_ = json.Unmarshal(data, &old) // one that is missing or unreadable is free
		lease = old.After(order)
		return json.Marshal(lease)
	})
	if err != nil {
		return waiting(err.Error())
	}
	answer.Lease = &lease
	return nil
}
