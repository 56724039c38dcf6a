package streaming

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/sim/engine"
)

// operator is a model of "understudy standby", without its checks before a switch. It runs one command at a time. An order of
// a command that was killed can still arrive.
type operator struct {
	stop     context.CancelFunc // kills the command; nil: none runs
	fenced   bool               // the operator's fence keeps clients from the source
	waitsFor string
	cuts     plan.Cuts // that a failover has named
}

const operatorNode = firstMember

func (s *sites) start(command func(context.Context)) {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.loops.Go(func() {
		command(ctx)
		s.stop = nil
	})
	s.pump()
}

func (s *sites) command(a engine.Action) {
	if s.stop != nil || s.serving == s.standby {
		return
	}
	timeout := a.For
	if a.Flag {
		timeout = 5 * time.Second
	}
	s.start(func(ctx context.Context) {
		switch {
		case a.Other == 0:
			s.cancelSwitch(ctx)
		case a.Other == 1:
			s.recopy(ctx, timeout)
		case s.failsOver && (a.Other > 3 || s.state.Loss != nil):
			s.failOver(ctx, timeout)
		default:
			s.switchOver(ctx, timeout)
		}
	})
	if stop := s.stop; a.Flag && stop != nil {
		s.After(a.For, func() { stop(); s.pump() })
	}
}

// order repeats an order until it is done or refused. ok is false then, and after a timeout or a kill.
func (s *sites) order(ctx context.Context, timeout time.Duration, order plan.Order) (answer *plan.Answer, ok bool) {
	for until := s.Now() + timeout; ctx.Err() == nil; s.sleep(ctx, 100*time.Millisecond) {
		to := s.standby.brokers[s.Rand.IntN(len(s.standby.brokers))]
		if to.registered && to.meta.Image().ControllerID() > 0 {
			to = s.standby.brokers[to.meta.Image().ControllerID()-1]
		}
		answer, err := source.Order(ctx, func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
			return s.call(ctx, operatorNode, to, max(until-s.Now(), 200*time.Millisecond), request, nil)
		}, &order)
		if s.Trace("operator", "%s %d at broker %d: %v", order.Action, order.Switch, to.id, err); answer != nil {
			if answer.Waiting == "" {
				return answer, err == nil && ctx.Err() == nil
			}
			s.waitsFor = answer.Waiting
			s.Trace("operator", "waits: %s", s.waitsFor)
		}
		if s.Now() >= until {
			break
		}
	}
	return &plan.Answer{}, false
}

func (s *sites) follow(ctx context.Context) {
	for s.sleep(ctx, 800*time.Millisecond) {
		if answer, _ := s.order(ctx, 3*time.Second, plan.Order{Action: plan.Follow, Source: "source"}); answer.State.Role.IsStandby() {
			return
		}
	}
}

// watchStatus is the operator's monitoring.
func (s *sites) watchStatus() {
	for ctx := context.Background(); s.sleep(ctx, 500*time.Millisecond) && s.openedIn == 0; {
		if answer, _ := s.order(ctx, 0, plan.Order{Action: plan.ShowStatus}); answer.Status != nil {
			s.checkStatus(answer.Status)
		}
	}
}

func (s *sites) switchOver(ctx context.Context, timeout time.Duration) {
	answer, ok := s.order(ctx, timeout, plan.Order{Action: plan.ShowState})
	if answer.State.HasDone(&plan.Order{Action: plan.Advance, Switch: answer.State.Switch}) {
		s.redirect(ctx)
		return
	}
	if ok {
		answer, ok = s.order(ctx, timeout, plan.Order{Action: plan.Begin, SelfFence: s.kind == ownSource})
	}
	if !ok {
		return
	}
	advance := plan.Order{Action: plan.Advance, Switch: answer.State.Switch}
	s.setFence(ctx, true)
	_, ok = s.order(ctx, timeout, advance)
	if ok && !s.OneIn(3) || s.sleep(ctx, 300*time.Millisecond) && s.giveUp(ctx, advance.Switch).HasDone(&advance) { // or its answer is lost
		s.redirect(ctx)
	}
}

func (s *sites) cancelSwitch(ctx context.Context) {
	if answer, ok := s.order(ctx, time.Second, plan.Order{Action: plan.ShowState}); ok && answer.State.Role.IsStandby() && answer.State.Loss == nil {
		s.giveUp(ctx, answer.State.Switch)
	}
}

func (s *sites) giveUp(ctx context.Context, number int64) *plan.State {
	answer, ok := s.order(ctx, 2*time.Second, plan.Order{Action: plan.Cancel, Switch: number})
	if ok {
		s.Counts["switches cancelled"]++
		s.setFence(ctx, false)
	}
	return &answer.State
}

func (s *sites) setFence(ctx context.Context, fenced bool) {
	if s.kind != ownSource && s.sleep(ctx, 20*time.Millisecond) {
		s.Trace("operator", "fence %v", fenced)
		s.fenced = fenced
		s.checkFence()
	}
}

func (s *sites) failOver(ctx context.Context, timeout time.Duration) {
	if answer, ok := s.order(ctx, timeout, plan.Order{Action: plan.Failover, WithCuts: true}); ok {
		s.cuts = answer.Cuts
		s.redirect(ctx)
	}
}

func (s *sites) redirect(ctx context.Context) {
	if s.sleep(ctx, 100*time.Millisecond) {
		s.Trace("operator", "leads the clients to the standby")
		s.serving = s.standby
	}
}

// recopy deletes the topics that are stopped or gone, but only if the simulator has given a reason for that.
func (s *sites) recopy(ctx context.Context, timeout time.Duration) {
	answer, ok := s.order(ctx, timeout, plan.Order{Action: plan.ShowStatus})
	if !ok || answer.Status == nil || s.state.Role != plan.Following {
		return
	}
	for _, t := range answer.Status.Topics {
		p := s.standby.check.live[cluster.TopicPartition{Topic: t.Name}]
		changed := slices.ContainsFunc(s.source.check.parts, func(p *partitionTruth) bool {
			return p.tp.Topic == t.Name && (p.deleting || len(s.histories[p.tp]) > 1)
		})
		mayStop := changed || t.Name == transactional && s.deleteRetention == shortRetention
		if (t.Gone || len(t.Stopped) > 0) && mayStop && p != nil && !p.deleting {
			s.Trace("operator", "deletes %s: gone %v, %v", t.Name, t.Gone, t.Stopped)
			s.Counts["topics copied again"]++
			s.standby.ensemble.as(s.standby.admin).MarkTopicsDeleted(ctx, []string{t.Name}) // the next command tries again
		}
	}
}

// takeOver is the last command.
func (s *sites) takeOver(ctx context.Context) {
	for s.serving != s.standby && s.sleep(ctx, 300*time.Millisecond) {
		if s.state.Loss != nil || s.failsOver && s.openedIn == 0 {
			s.failOver(ctx, 5*time.Second)
		} else {
			s.recopy(ctx, time.Second)
			s.switchOver(ctx, 3*time.Second)
		}
	}
}
