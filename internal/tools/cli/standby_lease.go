package cli

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

// The times of a plan.Lease.
const (
	renewEvery = 500 * time.Millisecond
	// leaseLife is for how long after a renewal the operator's commands may run. They have ended by leaseOver.
	leaseLife = 5 * time.Second
	leaseOver = leaseLife + endGrace + time.Second
)

var (
	errOtherCommand = errors.New(`another "understudy standby" is changing this cluster; wait for it, or end it`)
	errLeaseLost    = errors.New("the standby has not confirmed that no other command runs")
)

// alone does work that no other command may overlap.
func (s *standby) alone(ctx context.Context, work func() error) error {
	order := &plan.Order{Action: plan.Hold, Command: rand.Int64() | 1, Replaces: &plan.Lease{}}
	var seen plan.Lease
	for since := time.Now(); ; {
		until := time.Now().Add(leaseLife)
		answer, err := s.order(ctx, order)
		switch {
		case answer.Error != "" && answer.State.Source != "":
			s.note("WARN: the brokers are of an earlier version, so make sure that no other command runs")
			return work()
		case err != nil:
			return err
		case answer.Lease.Command == order.Command:
			s.command = order.Command
			s.leasedUntil.Store(&until)
			defer s.release(context.WithoutCancel(ctx))
			defer s.keepLease(context.WithoutCancel(ctx))()
			return work()
		case seen == plan.Lease{}:
			seen, since = *answer.Lease, time.Now()
			s.note("Waiting: an earlier command may still run")
		case seen != *answer.Lease:
			return errOtherCommand
		case time.Since(since) > leaseOver:
			order.Replaces = &seen
		}
		if err := untilNextPoll(ctx); err != nil {
			return err
		}
	}
}

// release tries once. Otherwise the next command waits for leaseOver.
func (s *standby) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaseLife)
	defer cancel()
	_, _ = admin.Order(ctx, s.Client, &plan.Order{Action: plan.Release, Command: s.command})
	s.command = 0
}

// renew returns until when the lease holds, or zero.
func (s *standby) renew(ctx context.Context) (until time.Time) {
	ctx, cancel := context.WithTimeout(ctx, leaseLife/2)
	defer cancel()
	asked := time.Now()
	answer, _ := admin.Order(ctx, s.Client, &plan.Order{Action: plan.Hold, Command: s.command}) // a failure has no lease
	if answer.Lease != nil && answer.Lease.Command == s.command {
		until = asked.Add(leaseLife)
	}
	return until
}

// keepLease renews the lease in the background.
func (s *standby) keepLease(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for ctx.Err() == nil {
			if until := s.renew(ctx); !until.IsZero() {
				s.leasedUntil.Store(&until)
			}
			select {
			case <-ctx.Done():
			case <-time.After(renewEvery):
			}
		}
	})
	return func() { cancel(); renewing.Wait() }
}

// whileLeased waits for a recent renewal, and ends work if no further one comes in time.
func (s *standby) whileLeased(ctx context.Context, work func(context.Context) error) error {
	if s.command == 0 {
		return work(ctx)
	}
	left := func() time.Duration { return time.Until(*s.leasedUntil.Load()) }
	for left() < leaseLife/2 {
		if untilNextPoll(ctx) != nil {
			return errLeaseLost
		}
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() {
		for left() > 0 && ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(left()):
			}
		}
		end(errLeaseLost)
	}()
	if err := work(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
