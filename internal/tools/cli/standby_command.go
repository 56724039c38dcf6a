package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

func standbyCommand() *cobra.Command {
	t := &standbyTarget{}
	cmd := &cobra.Command{
		Use:   "standby",
		Short: "Follow another cluster with the same offsets, and take over from it",
		Long: `--cluster always names the standby. A SOURCE is HOST:PORT,HOST:PORT, or a file with client properties for TLS and logins.
The standby's brokers read that file, so each needs it at the same path.

A topic that is stopped, or gone at the source, may have records that only the standby has. "failover" opens the standby with
them, and "understudy consume" saves them. "recopy" gives them up, and for a topic that is gone, "understudy topic delete".`,
	}
	t.register(cmd)
	cmd.PersistentFlags().DurationVar(&t.limit, "timeout", time.Minute, "how long each step may take")
	cmd.AddCommand(&cobra.Command{
		Use: "check [SOURCE]", Short: "Name what prevents following or a switch", Args: cobra.MaximumNArgs(1), RunE: t.do((*standby).check),
	}, followCommand(t), &cobra.Command{
		Use: "status", Short: "Show the cluster's role, and how far each topic lags", Args: cobra.NoArgs, RunE: t.do((*standby).status),
	}, &cobra.Command{
		Use: "verify [TOPIC…]", Short: "Compare all records on the standby's disks with the source's", RunE: t.do((*standby).verify),
	}, switchCommand(t), failoverCommand(t), recopyCommand(t), unfenceCommand(t))
	return cmd
}

type standbyTarget struct {
	target
	limit time.Duration
}

// standby is a command at work.
type standby struct {
	*session
	pace
	in io.Reader

	command     int64 // of the plan.Lease that it holds, or 0
	leasedUntil atomic.Pointer[time.Time]
}

var awaitOrders = kgo.RequestTimeoutOverhead(admin.OrderTimeout)

func (t *standbyTarget) do(work func(s *standby, ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return t.with(cmd, []kgo.Opt{awaitOrders}, func(ctx context.Context, s *session) error {
			return work(&standby{session: s, pace: pace{limit: t.limit, progress: s.err}, in: cmd.InOrStdin()}, ctx, args)
		})
	}
}

// order repeats an order until it is done or refused. The answer is never nil.
func (s *standby) order(ctx context.Context, order *plan.Order) (*plan.Answer, error) {
	return s.repeat(ctx, func() (*plan.Answer, error) { return admin.Order(ctx, s.Client, order) })
}

func (s *standby) repeat(ctx context.Context, send func() (*plan.Answer, error)) (answer *plan.Answer, refused error) {
	err := s.poll(ctx, 0, func() string {
		answer, refused = send()
		return tools.Printable(answer.Waiting)
	})
	if errors.Is(refused, admin.ErrNoStandbys) {
		refused = fmt.Errorf("%w; name the standby with --cluster", refused)
	}
	return answer, errors.Join(refused, err)
}

// sourceOf returns a SOURCE as the brokers take it.
func sourceOf(argument string) (string, error) {
	if filepath.IsAbs(argument) { // it may exist only on the brokers
		return argument, nil
	}
	if argument == "" || strings.ContainsAny(argument, "@=") {
		return "", errors.New("give the source as HOST:PORT, or as a file with client properties; a login belongs into that file")
	}
	to, err := admin.ConnectionTo(argument)
	if to.Profile != "" {
		return to.Profile, err
	}
	return to.Servers, err
}

func (s *standby) check(ctx context.Context, args []string) (err error) {
	order := &plan.Order{Action: plan.Check}
	if len(args) > 0 {
		if order.Source, err = sourceOf(args[0]); err != nil {
			return err
		}
	}
	answer, err := s.order(ctx, order)
	if err != nil {
		return err
	}
	s.showReview(answer.Review)
	if s.json {
		err = PrintJSON(s.out, answer.Review)
	}
	switch r := answer.Review; {
	case len(r.Refusals) > 0:
		return errCannotFollow
	case len(r.Obstacles) > 0:
		return errCannotSwitch
	case answer.Status == nil:
		s.say("This cluster can follow it.")
	case len(r.Shortfalls) > 0:
		return errCannotSwitch
	case answer.Status.Delay() != "":
		s.say("Nothing prevents a switch, but it would wait: %s.", tools.Printable(answer.Status.Delay()))
	default:
		s.say("Nothing prevents a switch. %s", admin.LagText(answer.Status))
	}
	return err
}

var (
	errCannotFollow = errors.New("this cluster cannot follow that source")
	errCannotSwitch = errors.New("this cluster can follow, but a switch would be refused")
)

func (s *standby) showReview(r *plan.Review) {
	if r.SourceID != "" {
		s.say("The source is the cluster %s, with %d broker%s, %d topic%s and %d partition%s.", tools.Printable(r.SourceID),
			r.Brokers, admin.Plural(r.Brokers), r.Topics, admin.Plural(r.Topics), r.Partitions, admin.Plural(r.Partitions))
	}
	switch {
	case r.SelfFence || len(r.Refusals) > 0:
	case len(r.Clients) == 0:
		s.say("The source has no listener only for clients. A switch needs a fence that tells them from brokers and the standby, and --clients.")
	default:
		s.say("A switch tests its fence at %s. No application may use the listeners of the source's brokers or of the standby.", tools.Printable(admin.Some(r.Clients)))
	}
	s.sayEach("Prevents following: ", r.Refusals)
	s.sayEach("Prevents a switch: ", r.Obstacles)
	s.sayEach("Prevents a switch without --force: ", r.Shortfalls)
	s.sayEach("Warning: ", r.Warnings)
}

// sayEach prints sentences that may have a user's text.
func (s *standby) sayEach(prefix string, sentences []string) {
	for _, sentence := range sentences {
		s.say("%s%s", prefix, tools.Printable(sentence))
	}
}

func followCommand(t *standbyTarget) *cobra.Command {
	var rate string
	var yes bool
	order := &plan.Order{Action: plan.Follow}
	cmd := &cobra.Command{
		Use: "follow SOURCE", Short: "Make this cluster a standby, or change its source's address or its rate", Args: cobra.ExactArgs(1),
	}
	cmd.RunE = t.do(func(s *standby, ctx context.Context, args []string) (err error) {
		if cmd.Flags().Changed("rate") {
			bytes, err := humanize.ParseBytes(strings.TrimSuffix(rate, "/s"))
			if err != nil || bytes > math.MaxInt64 {
				return fmt.Errorf("--rate %s: give bytes per second, such as 50MB, or 0 for no limit", rate)
			}
			order.Rate = new(int64(bytes))
		}
		if order.Source, err = sourceOf(args[0]); err != nil {
			return err
		}
		if order.Force && !yes && s.atTerminal() {
			if err := s.confirmClosing(ctx, order.Source); err != nil {
				return err
			}
		}
		return s.follow(ctx, order)
	})
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().StringVar(&rate, "rate", "100MB", "bytes per second from the source, for all brokers together; 0: no limit")
	cmd.Flags().BoolVar(&order.Force, "force", false, "also if this cluster is active, as the former source is after a failover")
	return cmd
}

// atTerminal reports whether a person can see a question, and answer it.
func (s *standby) atTerminal() bool { return tools.IsTerminal(s.in) }

// confirmClosing asks before an active cluster becomes a standby.
func (s *standby) confirmClosing(ctx context.Context, source string) error {
	answer, err := s.order(ctx, &plan.Order{Action: plan.Check, Source: source})
	if err != nil || answer.State.Role != plan.Active || len(answer.Review.Refusals) > 0 {
		return err
	}
	return s.confirm(ctx, false, fmt.Sprintf("The cluster at %s is active. It will refuse all writes and groups, and follow %s (%s). "+
		"Its topics get that cluster's settings and log starts; those whose records differ stop.", s.seeds(), source, tools.Printable(answer.Review.SourceID)))
}

func (s *standby) seeds() string { return cmp.Or(s.to.Servers, s.to.Profile) }

func (s *standby) follow(ctx context.Context, order *plan.Order) error {
	answer, err := s.order(ctx, order)
	if err != nil {
		return err
	}
	s.showReview(answer.Review)
	if len(answer.Review.Refusals) > 0 {
		return errors.Join(fmt.Errorf("%w: %s", errCannotFollow, tools.Printable(answer.Review.Refusals[0])), s.done(answer.Review, "Nothing was changed."))
	}
	return s.done(answer.Review, `This cluster follows it, %s. "understudy standby status" shows how far it is.`, admin.RateText(answer.State.Rate))
}

// Follow is for "understudy start --follow". A restart with the same flag needs no source, and undoes no switch.
func Follow(ctx context.Context, cluster, source string, out io.Writer) error {
	source, err := sourceOf(source)
	if err != nil {
		return err
	}
	to := admin.Connection{Servers: cluster}
	client, err := to.Connect(out, awaitOrders)
	if err != nil {
		return err
	}
	defer client.Close()
	s := &standby{session: &session{Client: client, to: to, out: out, err: out}, pace: pace{limit: time.Minute, progress: io.Discard}}
	answer, err := s.order(ctx, &plan.Order{Action: plan.ShowState})
	switch state := &answer.State; {
	case err != nil:
		return err
	case state.Source != source:
		return s.follow(ctx, &plan.Order{Action: plan.Follow, Source: source})
	case !state.Role.IsStandby():
		s.say("This cluster has taken over from %s, so --follow has no effect.", source)
	}
	return nil
}

func recopyCommand(t *standbyTarget) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "recopy [TOPIC…]", Short: "Delete topics on the standby, so that they are copied again; by default those with stopped partitions",
		RunE: t.do(func(s *standby, ctx context.Context, names []string) error { return s.recopy(ctx, names, yes) }),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

func (s *standby) recopy(ctx context.Context, names []string, yes bool) error {
	answer, err := s.order(ctx, &plan.Order{Action: plan.Check})
	if err != nil {
		return err
	}
	if answer.State.Role != plan.Following || answer.Status == nil || len(answer.Review.Refusals) > 0 { // the copy here may be the last one
		s.showReview(answer.Review)
		return errors.New("the source cannot be copied now, so nothing was deleted")
	}
	if names, err = chooseTopics(answer.Status, names, func(t *plan.TopicStatus) bool { return len(t.Stopped) > 0 }); err != nil {
		return err
	}
	deletions := make([]*admin.Deletion, len(names))
	for i, name := range names {
		if deletions[i], err = admin.PlanDeletion(ctx, s.Client, name); err != nil {
			return aboutTopic(name, err)
		}
	}
	if len(names) == 0 {
		return s.done(map[string][]string{"recopied": names}, "No partition is stopped.")
	}
	if err := s.confirm(ctx, yes, "This deletes on the standby: "+strings.Join(names, ", ")+". Records that the source lacks are then lost."); err != nil {
		return err
	}
	err = s.alone(ctx, func() error {
		if answer, err := s.order(ctx, &plan.Order{Action: plan.ShowState}); err != nil || answer.State.Role != plan.Following {
			return errors.Join(errors.New("the cluster may no longer follow, so nothing was deleted"), err)
		}
		for _, d := range deletions {
			if err := d.Begin(ctx, s.Client); err != nil {
				return aboutTopic(d.Name, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.done(map[string][]string{"recopied": names}, `Copying again: %s. "understudy standby status" shows how far it is.`, strings.Join(names, ", "))
}

func unfenceCommand(t *standbyTarget) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "unfence", Short: "Open a fenced cluster whose standby is lost", Args: cobra.NoArgs,
		Long: `--cluster names the fenced cluster. If the standby still runs, use "understudy standby switch --cancel" there: that proves that it
has not opened.`,
		RunE: t.do(func(s *standby, ctx context.Context, _ []string) error {
			answer, err := s.order(ctx, &plan.Order{Action: plan.ShowState})
			if err != nil {
				return err
			}
			if answer.State.Role != plan.Fenced {
				return errors.New("this cluster is not fenced")
			}
			warning := fmt.Sprintf("If the cluster %s has taken over, both take writes from now on, and their records differ.", answer.State.FencedBy)
			if err := s.confirm(ctx, yes, warning); err != nil {
				return err
			}
			if answer, err = s.order(ctx, &plan.Order{Action: plan.Reopen}); err != nil {
				return err
			}
			return s.done(answer.State, "This cluster is active.")
		}),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

// checkActive refuses what would wait for ever, or find nothing, in a standby or a fenced cluster.
func (s *session) checkActive(ctx context.Context) error { return admin.CheckActive(ctx, s.Client) }

// onActive is do for the commands that need checkActive.
func (t *target) onActive(work func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return t.do(func(ctx context.Context, s *session, args []string) error {
		if err := s.checkActive(ctx); err != nil {
			return err
		}
		return work(ctx, s, args)
	})
}

// confirm returns nil if the user has given --yes, or types that word.
func (s *standby) confirm(ctx context.Context, yes bool, consequence string) error {
	const question = `Type "yes" to continue: `
	for line := range strings.SplitSeq(consequence, "\n") {
		s.note("%s", line)
	}
	if yes {
		return nil
	}
	if terminal, writable := s.in.(io.Writer); writable && s.atTerminal() && !tools.IsTerminal(s.err) {
		fmt.Fprintf(terminal, "%s\n%s", consequence, question) // the output may go only into a file
	} else {
		fmt.Fprint(s.err, question)
	}
	typed := make(chan string, 1)
	go func() { // it reads no further line: the operator's commands may ask for passwords
		line, _ := bufio.NewReader(s.in).ReadSlice('\n')
		typed <- strings.TrimSpace(string(line))
	}()
	select {
	case word := <-typed:
		if strings.EqualFold(word, "yes") {
			return nil
		}
	case <-ctx.Done():
	}
	fmt.Fprintln(s.err)
	return errors.New("nothing was changed; a script can confirm with --yes")
}
