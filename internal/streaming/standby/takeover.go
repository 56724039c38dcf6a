package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// The steps of a switch and of a failover. A command drives them, and repeats its order until the cluster is active. All
// that must outlast a crash is in the state.

const (
	// quietTime is for how long a source with an operator's fence must not have written. It shows a fence that leaks.
	quietTime = 500 * time.Millisecond
	stepPause = 10 * time.Millisecond
)

// attempt is what one controller has learned in a switch.
type attempt struct {
	number   int64
	fenced   []cluster.BrokerID // those of the source that have fenced themselves
	mirrored map[string]int     // the source's topics when its settings and rights were read
	compared bool               // the groups' offsets
	ends     plan.Ends
	endsAt   time.Time // when they were first read
}

// mirrorNow returns what does not follow the source at this moment.
func (m *manager) mirrorNow(ctx context.Context) ([]string, error) {
	if !m.mirroring.Take(ctx, m.runner) {
		return nil, waiting("the standby is reading the source's metadata")
	}
	defer m.mirroring.Pass()
	state, err := m.refresh(ctx)
	if err != nil || !m.serves(&state.State) || state.Loss != nil {
		return nil, err
	}
	view, err := m.source.Refresh(ctx)
	if err != nil {
		return []string{fmt.Sprintf("The source does not answer: %v.", err)}, nil
	}
	return m.mirror(ctx, state, view, true), nil
}

// begin does not wait for a small lag in a switch that was interrupted: the source may be fenced already.
func (m *manager) begin(ctx context.Context, state *stored, selfFence bool) error {
	if !state.Switching && state.Loss == nil {
		status, err := m.status(ctx)
		if err != nil {
			return err
		}
		if why := status.Delay(); why != "" {
			return waiting(why)
		}
	}
	return m.change(ctx, func(now plan.State) (plan.State, error) {
		return now.BeginSwitch(selfFence, m.runner.Now().UnixMilli())
	})
}

// repeat takes steps until the cluster is active, or its sender should hear what they wait for.
func (m *manager) repeat(ctx context.Context, step func(context.Context, *stored) error, order *plan.Order) error {
	if !m.mirroring.Take(ctx, m.runner) {
		return waiting("the standby is reading the source's metadata")
	}
	defer m.mirroring.Pass()
	for until := m.runner.Now().Add(workTime); ; {
		state, err := m.refresh(ctx)
		switch {
		case err != nil:
			return waiting(err.Error())
		case state.HasDone(order):
			m.announce(ctx)
			return nil
		case !m.serves(&state.State):
			return cmp.Or(state.WrongRole(), plan.ErrReplaced)
		}
		err = step(ctx, state)
		switch _, waits := errors.AsType[waiting](err); {
		case err == nil, errors.Is(err, registry.ErrBadVersion):
		case !waits || m.runner.Now().After(until) || !background.Sleep(ctx, m.runner, stepPause):
			return err
		}
	}
}

// store writes the result of a step. Before clients come, no producer id of the source may be left to give out.
func (m *manager) store(ctx context.Context, state *stored, survey *plan.Survey, next plan.State, why string) (err error) {
	if next.Role == plan.Active {
		var highest int64
		for _, p := range survey.Partitions {
			if p.Report.Producer < 1<<62 { // a client can claim any
				highest = max(highest, p.Report.Producer)
			}
		}
		_, err = m.Registry.SkipProducerIDs(ctx, m.ID, highest, false)
	}
	if err == nil {
		err = m.replace(ctx, state, next)
	}
	switch {
	case err != nil && !errors.Is(err, registry.ErrBadVersion):
		return waiting(err.Error())
	case err == nil && why != "":
		return waiting(why)
	}
	return err
}

func (m *manager) stepSwitch(ctx context.Context, state *stored, order *plan.Order) error {
	if !state.Switching || state.Switch != order.Switch {
		return plan.ErrReplaced
	}
	a := &m.attempt
	if a.number != order.Switch {
		*a = attempt{number: order.Switch}
	}
	view, err := m.source.Refresh(ctx)
	if err != nil {
		return waiting(fmt.Sprintf("the source does not answer the standby; the fence must leave its address open: %v", err))
	}
	if state.SelfFence && !slices.Equal(a.fenced, view.BrokerIDs()) {
		if err := m.orderSource(ctx, view, plan.Fence, order.Switch); err != nil {
			return waiting(err.Error())
		}
		a.fenced = view.BrokerIDs()
		return nil // with a view from after the fence
	}
	began := m.runner.Now()
	ends := m.source.Ends(ctx, view.Leaders())
	same := a.ends != nil && maps.Equal(ends, a.ends)
	if !same {
		a.ends, a.endsAt = ends, m.runner.Now()
	}
	m.copier.wake.Wake()
	if !maps.Equal(a.mirrored, view.Sizes()) || a.mirrored == nil {
		if problems := m.mirror(ctx, state, view, true); len(problems) > 0 {
			return waiting(problems[0])
		}
		a.mirrored = view.Sizes()
	} else if problems := m.mirrorTopics(ctx, &state.State, view); len(problems) > 0 {
		return waiting(problems[0])
	}
	survey := m.survey(ctx, state, view.Sizes())
	survey.Highest = max(survey.Highest, state.FloorAbove(view.Highest))
	next, why := state.StepSwitch(survey, ends, same && (state.SelfFence || began.Sub(a.endsAt) >= quietTime))
	if why != "" && !same && !state.SelfFence {
		why += "; the source may still be written to"
	}
	// A source that has fenced itself shows no groups. The check before the switch has compared them.
	if next.Role != plan.Following && !a.compared && !state.SelfFence {
		if err := m.confirmGroups(ctx); err != nil {
			return err
		}
		a.compared = true
		return nil // with a later reading of the ends
	}
	if next.Role == plan.Active {
		if err := m.source.Confirm(ctx, view); err != nil {
			return waiting(err.Error())
		}
	}
	return m.store(ctx, state, survey, next, why)
}

func (m *manager) confirmGroups(ctx context.Context) error {
	switch found, err := m.inspectAll(ctx); {
	case err != nil:
		return waiting(err.Error())
	case found.Difference != "":
		return errors.New(found.Difference)
	case found.Unknown != "":
		return waiting("the groups' offsets cannot be compared: " + found.Unknown)
	}
	return nil
}

// orderSource returns nil when every broker of the source has acted on an order.
func (m *manager) orderSource(ctx context.Context, view *source.View, action plan.Action, number int64) error {
	brokers := view.BrokerIDs()
	errs := make([]error, len(brokers))
	m.runner.Each(len(brokers), len(brokers), func(i int) {
		answer, err := m.source.Order(ctx, brokers[i], &plan.Order{Action: action, Standby: m.ClusterID, Switch: number})
		if errs[i] = err; err == nil && answer.Waiting != "" {
			errs[i] = fmt.Errorf("the source's broker %d: %s", brokers[i], answer.Waiting)
		}
	})
	if action == plan.Unfence && slices.Contains(errs, nil) { // the others read the same znode
		return nil
	}
	return cmp.Or(errs...)
}

// cancel with the number 0 takes the latest attempt.
func (m *manager) cancel(ctx context.Context, number int64) error {
	var cancelled plan.State
	err := m.change(ctx, func(now plan.State) (_ plan.State, err error) {
		cancelled, err = now.CancelSwitch(cmp.Or(number, now.Switch))
		return cancelled, err
	})
	if err != nil || !cancelled.SelfFence {
		return err
	}
	view, err := m.source.Refresh(ctx)
	if err == nil {
		err = m.orderSource(ctx, view, plan.Unfence, cancelled.Switch)
	}
	if err != nil {
		return waiting(fmt.Sprintf("the source may still be fenced: %v", err))
	}
	return nil
}

// lastStatus is the status for a failover. It waits for the leaders of all our partitions, because a log may have lost records.
func (m *manager) lastStatus(ctx context.Context) (*plan.Status, *plan.Survey, error) {
	status, survey, err := m.summarise(ctx)
	if err != nil {
		return nil, nil, waiting(err.Error())
	}
	image := m.Metadata.Image()
	survey.Partitions = slices.DeleteFunc(survey.Partitions, func(p plan.Surveyed) bool {
		_, ours := image.Partition(p.TP)
		return !ours
	})
	if why := survey.Leaderless(); why != "" {
		return nil, nil, waiting(why)
	}
	return status, survey, nil
}

func (m *manager) showLoss(ctx context.Context, state *stored) (*plan.Status, *plan.Loss, error) {
	status, _, err := m.lastStatus(ctx)
	if err != nil || state.Role == plan.Sealing {
		return status, state.Loss, err
	}
	loss := *cmp.Or(state.Loss, &plan.Loss{CompleteMs: status.CompleteMs})
	return status, &loss, m.listTorn(ctx, &loss)
}

func (m *manager) stepFailover(ctx context.Context, state *stored) error {
	if state.Loss == nil {
		status, survey, err := m.lastStatus(ctx)
		if err != nil {
			return err
		}
		loss := plan.Loss{CompleteMs: status.CompleteMs}
		for _, t := range status.Topics {
			loss.Behind = max(loss.Behind, t.Behind)
		}
		next, err := state.BeginFailover(survey, loss)
		if err != nil {
			return err
		}
		return m.store(ctx, state, survey, next, "")
	}
	survey := m.survey(ctx, state, nil)
	next, why := state.StepFailover(survey)
	if next.Role == plan.Active {
		if err := m.checkSurveyed(ctx, survey); err != nil {
			return waiting(err.Error())
		}
	}
	if state.Role == plan.Halted && next.Role == plan.Sealing {
		if err := m.storeCuts(ctx, survey); err != nil {
			return waiting(err.Error())
		}
		next.Loss = new(*state.Loss)
		if err := m.listTorn(ctx, next.Loss); err != nil {
			return err
		}
	}
	return m.store(ctx, state, survey, next, why)
}

// checkSurveyed looks for partitions that were created, but not announced yet. They would open without being sealed.
func (m *manager) checkSurveyed(ctx context.Context, survey *plan.Survey) error {
	names, deleted, err := zkmode.Store{Registry: m.Registry}.TopicNames(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(deleted, name) || !cluster.RulesOf(name).Copied() })
	assignments, err := m.Registry.TopicAssignments(ctx, names, false)
	surveyed := map[string]int{}
	for _, p := range survey.Partitions {
		surveyed[p.TP.Topic]++
	}
	for _, name := range names {
		if surveyed[name] < len(assignments[name].Partitions) {
			return fmt.Errorf("topic %s is being created", name)
		}
	}
	return err
}

// listTorn finds the transactions of which a part may be missing. Those with a marker from before the standby was last
// complete are whole, or still open somewhere. It moves the time of the loss before each commit that the failover may tear.
func (m *manager) listTorn(ctx context.Context, loss *plan.Loss) error {
	const listedMax, nameMax, slackMs = 5, 200, 1000
	within := m.runner.Now().UnixMilli() - loss.CompleteMs + slackMs
	suspects, err := m.askOfTransactions(ctx, &plan.Order{Action: plan.Suspects, WithinMs: within}, reachTimeout)
	if err != nil {
		return err
	}
	byProducer := map[int64]*plan.Transaction{}
	for _, found := range suspects.Transactions {
		x := cmp.Or(byProducer[found.ProducerID], &plan.Transaction{ProducerID: found.ProducerID})
		x.Open, x.Ended = append(x.Open, found.Open...), append(x.Ended, found.Ended...)
		x.More += max(len(x.Open)-listedMax, 0) + max(len(x.Ended)-listedMax, 0)
		x.Open, x.Ended = x.Open[:min(len(x.Open), listedMax)], x.Ended[:min(len(x.Ended), listedMax)]
		byProducer[found.ProducerID] = x
	}
	producers := slices.Sorted(maps.Keys(byProducer))
	loss.Torn, loss.TornCount = nil, len(producers)
	if len(producers) == 0 {
		return nil
	}
	listed := producers[:min(len(producers), plan.TornMax)]
	aborted := slices.DeleteFunc(slices.Clone(producers), func(id int64) bool { return len(byProducer[id].Open) == 0 })
	known, err := m.askOfTransactions(ctx, &plan.Order{Action: plan.Name, Producers: listed, Aborted: aborted, WithinMs: within}, orderTimeout)
	if err != nil {
		return err
	}
	for _, named := range known.Transactions {
		if x := byProducer[named.ProducerID]; x != nil {
			x.ID = named.ID[:min(len(named.ID), nameMax)]
		}
	}
	for _, id := range listed {
		loss.Torn = append(loss.Torn, *byProducer[id])
	}
	return m.precede(ctx, loss, known.Commits)
}

// askOfTransactions joins the answers of all leaders.
func (m *manager) askOfTransactions(ctx context.Context, order *plan.Order, timeout time.Duration) (all plan.Answer, _ error) {
	answers, errs := m.askAll(ctx, m.leaders(), timeout, order)
	for i, answer := range answers {
		if errs[i] != nil || answer.Waiting != "" {
			return all, waiting(fmt.Sprintf("the transactions cannot be listed: %v", cmp.Or(errs[i], error(waiting(answer.Waiting)))))
		}
		all.Transactions = append(all.Transactions, answer.Transactions...)
		all.Commits = append(all.Commits, answer.Commits...)
	}
	return all, nil
}

// precede moves the time of a loss before some commits. A new controller has only the proof in the note.
func (m *manager) precede(ctx context.Context, loss *plan.Loss, commits []plan.Commit) error {
	notes, err := m.knownNotes(ctx)
	if err != nil {
		return waiting(err.Error())
	}
	var timeline plan.Timeline
	m.locked(func() { timeline = slices.Clone(m.timeline) })
	if note := notes[cluster.TransactionsTopic]; note != nil {
		timeline = append(timeline, note.Proof)
	}
	loss.CompleteMs = timeline.Before(commits, loss.CompleteMs)
	return nil
}
