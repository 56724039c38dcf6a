package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

func switchCommand(t *standbyTarget) *cobra.Command {
	var w switching
	var cancel bool
	cmd := &cobra.Command{
		Use: "switch", Short: "Take over from a source that runs, and lose nothing", Args: cobra.NoArgs,
		Long: `It waits for a small lag, fences the source, copies the rest, opens the standby, and redirects the clients:

    understudy standby switch --fence './close-clients-port' --undo './open-clients-port' --redirect './move-addresses'

An understudy source fences itself. Each command runs once, in sh, and must be safe to repeat. If the standby does not open
within --timeout, or you interrupt, it runs --undo, and waits until the source answers. If this command is killed, run it
again. At a terminal, it asks first.`,
		RunE: t.do(func(s *standby, ctx context.Context, _ []string) error {
			ctx, stop := signal.NotifyContext(ctx, tools.StopSignals()...)
			defer stop()
			if w.standby = s; cancel {
				return w.alone(ctx, func() error { return w.cancel(ctx) })
			}
			if (w.fence == "") != (w.undo == "") {
				return errors.New("give both --fence and --undo")
			}
			return w.run(ctx)
		}),
	}
	cmd.Flags().StringVar(&w.fence, "fence", "", "the command that keeps all clients from the source, but not the standby")
	cmd.Flags().StringVar(&w.undo, "undo", "", "the command that lifts that fence")
	cmd.Flags().StringVar(&w.redirect, "redirect", "", "the command that leads clients to the standby, once it is open")
	cmd.Flags().StringSliceVar(&w.clients, "clients", nil,
		`the addresses that must not answer after --fence, and must answer after --undo, or "none"; by default those of the source's listeners that neither its brokers nor the standby use`)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end a switch that was killed, and run --undo")
	cmd.Flags().BoolVar(&w.dry, "dry-run", false, "only check, and show the plan")
	cmd.Flags().BoolVar(&w.yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&w.force, "force", false, "also if the standby plainly cannot replace its source")
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return cmd
}

// switching runs the operator's commands around the steps of plan.State.StepSwitch.
type switching struct {
	*standby
	fence, undo, redirect string
	clients               []string // where the fence is tested
	silent                []string // those of them that did not answer before any fence
	dry, yes, force       bool
}

func (w *switching) run(ctx context.Context) error {
	answer, err := w.order(ctx, &plan.Order{Action: plan.ShowState})
	if err != nil {
		return err
	}
	if answer.State.HasDone(&plan.Order{Action: plan.Advance, Switch: answer.State.Switch}) {
		return w.conclude(ctx, &answer.State, "This cluster has taken over already.")
	}
	if !answer.State.Role.IsStandby() || answer.State.Loss != nil {
		return answer.State.WrongRole()
	}
	resumed := answer.State.Switching
	review, err := w.prepare(ctx, resumed)
	switch {
	case err != nil:
	case w.dry:
		return w.done(review, "%s\nNothing was changed.", w.planText(&answer.State, review))
	case !w.yes && w.atTerminal():
		err = w.confirm(ctx, false, w.planText(&answer.State, review))
	}
	if err != nil && resumed {
		return fmt.Errorf("%w; an earlier switch may have left the source fenced, and --cancel with --undo lifts that", err)
	} else if err != nil {
		return err
	}
	var took time.Duration
	if err := w.alone(ctx, func() (err error) { answer, took, err = w.open(ctx, review.SelfFence); return err }); err != nil {
		return err
	}
	return w.conclude(ctx, &answer.State, fmt.Sprintf("This cluster has taken over, %.1f s after the fence.", took.Seconds()))
}

func (w *switching) planText(state *plan.State, review *plan.Review) string {
	fence, redirect := "--fence closes the source", "--redirect leads the clients to it"
	if review.SelfFence {
		fence = "The source fences itself, also beyond a restart"
	}
	if w.redirect == "" {
		redirect = "Clients wait until you lead them to it"
	}
	return fmt.Sprintf("1. %s: the cluster at %s, with %d broker%s, then serves no client.\n2. The standby at %s copies the rest, and opens.\n3. %s.",
		fence, tools.Printable(state.Source), review.Brokers, admin.Plural(review.Brokers), w.seeds(), redirect)
}

// open fences the source, and opens the standby or lifts the fence. It returns the time since the fence.
func (w *switching) open(ctx context.Context, selfFence bool) (*plan.Answer, time.Duration, error) {
	answer, err := w.order(ctx, &plan.Order{Action: plan.Begin, SelfFence: selfFence})
	if err != nil {
		return nil, 0, err
	}
	began, advance := time.Now(), &plan.Order{Action: plan.Advance, Switch: answer.State.Switch}
	if err = w.closeSource(ctx, selfFence); err == nil {
		began = time.Now()
		answer, err = w.order(ctx, advance)
	}
	if err != nil {
		var failed error
		if answer, failed = w.giveUp(context.WithoutCancel(ctx), advance.Switch); !answer.State.HasDone(advance) {
			return nil, 0, errors.Join(fmt.Errorf("the switch has failed: %w", err), failed)
		}
	}
	return answer, time.Since(began), nil
}

// prepare checks the standby, and chooses where to test the fence.
func (w *switching) prepare(ctx context.Context, resumed bool) (*plan.Review, error) {
	answer, err := w.order(ctx, &plan.Order{Action: plan.Check})
	if err != nil {
		return nil, err
	}
	review := answer.Review
	w.showReview(review)
	switch {
	case len(review.Refusals)+len(review.Obstacles) > 0:
		return nil, fmt.Errorf("the switch is refused: %s", tools.Printable(slices.Concat(review.Refusals, review.Obstacles)[0]))
	case len(review.Shortfalls) > 0 && !w.force && !resumed:
		return nil, fmt.Errorf("the switch is refused without --force: %s", tools.Printable(review.Shortfalls[0]))
	case w.fence == "" && review.SelfFence:
		return review, nil
	case w.fence == "":
		return nil, errors.New("the source cannot fence itself: give --fence and --undo")
	case len(w.clients)+len(review.Clients) == 0 && !review.SelfFence:
		return nil, errors.New(`the source has no listener only for clients, so the fence cannot be tested: give their addresses with --clients, or "none"`)
	}
	w.chooseClients(&answer.State, review)
	if !resumed {
		w.silent = closedOf(w.clients)
	}
	if len(w.silent) > 0 {
		w.note("WARN: the fence cannot be tested at %s, which does not answer this machine even now", tools.Printable(admin.Some(w.silent)))
	}
	return review, nil
}

// chooseClients resolves --clients. A source that fences itself may serve its clients where it serves the standby.
func (w *switching) chooseClients(state *plan.State, review *plan.Review) {
	switch {
	case slices.Equal(w.clients, []string{"none"}):
		w.clients = nil
	case len(w.clients) > 0:
	case len(review.Clients) > 0:
		w.clients = review.Clients
	case review.SelfFence && !filepath.IsAbs(state.Source):
		w.clients = strings.Split(state.Source, ",")
	}
}

// closedOf returns the addresses that do not answer.
func closedOf(addresses []string) []string {
	return without(addresses, admin.DialLines(addresses).Answering())
}

func without(addresses, others []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return slices.Contains(others, a) })
}

func (w *switching) closeSource(ctx context.Context, selfFence bool) error {
	if selfFence { // its addresses stay open
		return w.execute(ctx, "--fence", w.fence, awaitOrEnd)
	}
	earlier := admin.DialLines(w.clients)
	defer earlier.Close()
	if err := w.execute(ctx, "--fence", w.fence, awaitOrEnd); err != nil {
		return err
	}
	err := w.poll(ctx, 0, func() string {
		if open := admin.DialLines(w.clients).Answering(); len(open) > 0 {
			return "the fence has left open " + tools.Printable(admin.Some(open))
		}
		return ""
	})
	if open := earlier.Answering(); err == nil && len(open) > 0 {
		return fmt.Errorf("the fence stops only new connections, and earlier ones to %s still work", tools.Printable(admin.Some(open)))
	}
	return err
}

// giveUp lifts the fence only with the proof that this attempt will never open the standby, and that no later one has begun.
func (w *switching) giveUp(ctx context.Context, number int64) (*plan.Answer, error) {
	answer, err := w.order(ctx, &plan.Order{Action: plan.Cancel, Switch: number})
	if err != nil {
		return answer, fmt.Errorf("the source stays as it is, and may be fenced: %w. Run this command again, or with --cancel", err)
	}
	if err := w.execute(ctx, "--undo", w.undo, awaitOrLeave); err != nil {
		return answer, fmt.Errorf("the standby follows again, but the source may be fenced: %w", err)
	}
	switch {
	case w.undo != "":
		return answer, w.confirmUndo(ctx)
	case answer.State.SelfFence:
		w.note("The source has lifted its own fence, and the standby follows again. If you have added a fence, lift that now.")
	default:
		w.note("The standby follows again. If you have fenced the source, lift that now.")
	}
	return answer, nil
}

// confirmUndo waits until the source answers where it should. --undo can succeed, and leave a second copy of a firewall's rule.
func (w *switching) confirmUndo(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, tools.StopSignals()...) // a signal does not end --undo, but it may end this wait
	defer stop()
	tested, problem := without(w.clients, w.silent), ""
	err := w.poll(ctx, 0, func() string {
		problem = ""
		if closed := closedOf(tested); len(closed) > 0 {
			problem = "the source is still closed at " + tools.Printable(admin.Some(closed))
		}
		return problem
	})
	switch {
	case err != nil:
		return fmt.Errorf("the standby follows again, and --undo has run, but %s. Repair --undo, and run this command with --cancel", problem)
	case len(tested) == 0:
		w.note("The standby follows again, and --undo has run. No address shows whether the source is open: check that with a client.")
	case len(w.silent) > 0:
		w.note("The standby follows again, and the source answers at %s. Check %s with a client.", tools.Printable(admin.Some(tested)), tools.Printable(admin.Some(w.silent)))
	default:
		w.note("The fence is lifted, and the standby follows again.")
	}
	return nil
}

func (w *switching) cancel(ctx context.Context) error {
	answer, err := w.order(ctx, &plan.Order{Action: plan.ShowState})
	switch {
	case err != nil:
		return err
	case !answer.State.Role.IsStandby() || answer.State.Loss != nil:
		return answer.State.WrongRole()
	}
	if w.undo != "" {
		w.chooseClients(&answer.State, w.reviewIfPossible(ctx))
	}
	if answer, err = w.giveUp(context.WithoutCancel(ctx), answer.State.Switch); err != nil || !w.json {
		return err
	}
	return PrintJSON(w.out, standbyReport{State: answer.State})
}

// reviewIfPossible asks only once, and only if --clients is missing: clients wait for the end of the fence.
func (w *switching) reviewIfPossible(ctx context.Context) *plan.Review {
	if len(w.clients) == 0 {
		if answer, err := admin.Order(ctx, w.Client, &plan.Order{Action: plan.Check}); err == nil && answer.Review != nil {
			return answer.Review
		}
	}
	return &plan.Review{}
}

func (w *switching) conclude(ctx context.Context, state *plan.State, sentence string) error {
	if err := w.execute(context.WithoutCancel(ctx), "--redirect", w.redirect, leaveRunning); err != nil {
		return fmt.Errorf("this cluster has taken over, but clients may not reach it: %w. Keep the source fenced, and run this command again", err)
	}
	if w.redirect == "" {
		sentence += " Lead the clients to it now."
	}
	return w.done(standbyReport{State: *state}, "%s", sentence)
}

// execute runs an operator's command, if there is one.
func (w *switching) execute(ctx context.Context, flag, command string, rest leftovers) error {
	if command == "" || w.dry {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.limit)
	defer cancel()
	if err := w.whileLeased(ctx, func(ctx context.Context) error { return runInShell(ctx, os.Stderr, command, rest) }); err != nil {
		return fmt.Errorf("the command of %s has failed: %w", flag, err) // its text may have a password
	}
	return nil
}

func failoverCommand(t *standbyTarget) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "failover", Short: "Take over from a source that is lost; show what is missing, and ask", Args: cobra.NoArgs,
		Long: `It never touches the source. Keep clients from returning there. Open transactions are aborted. New records get the offsets
of the lost ones, and groups that were further go back to that cut. If this command is killed, run it again.`,
		RunE: t.do(func(s *standby, ctx context.Context, _ []string) error { return s.failover(ctx, yes) }),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

func (s *standby) failover(ctx context.Context, yes bool) error {
	order := &plan.Order{Action: plan.Failover, WithCuts: true}
	answer, err := s.order(ctx, &plan.Order{Action: plan.ShowLoss})
	if err != nil && !answer.State.HasDone(order) {
		return err
	}
	if answer.State.Loss == nil {
		status := answer.Status
		s.showLags(status, func(t *plan.TopicStatus) bool { return t.Behind > 0 || len(admin.Remarks(t)) > 0 })
		s.sayEach("Problem: ", status.Obstacles())
		s.showLoss(answer.Loss)
		consequence := "A failover cannot be undone."
		if len(status.Obstacles()) == 0 {
			consequence += ` The source seems to run, and stays open; "understudy standby switch" would close it, and lose nothing.`
		}
		if err := s.confirm(ctx, yes, consequence); err != nil {
			return err
		}
	}
	err = s.alone(ctx, func() error {
		if answer, err = s.order(ctx, order); err != nil {
			return fmt.Errorf("%w; the failover may have begun, and this command continues it", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.say("This cluster has taken over. Lead the clients to it, and restart those with transactions.")
	s.showLoss(answer.State.Loss)
	s.showCuts(answer.Cuts)
	if s.json {
		return PrintJSON(s.out, standbyReport{State: answer.State, Cuts: answer.Cuts})
	}
	return nil
}
