package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/patience"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// TakeoverCommand replaces the servers of an ensemble of Apache ZooKeeper with ours. The two cannot
// be members of one ensemble, so all change at the same time.
func TakeoverCommand() *cobra.Command {
	var t takeover
	var file string
	cmd := &cobra.Command{
		Use:   "takeover HOST:PORT,… --config zoo.cfg [--stop COMMAND --start COMMAND --undo COMMAND]",
		Short: "Replace a running ensemble of Apache ZooKeeper, with the shortest possible stop", Args: cobra.ExactArgs(1),
		Long: `Run it on the machine of one member, with the client addresses of all, or with a profile that has them. It checks zoo.cfg, reads
the member's data on trial, and says what it would do. With the three commands, it does that:

    understudy coordinator takeover host1:2181,host2:2181,host3:2181 --config zoo.cfg \
        --stop  'ssh "$COORDINATOR_HOST" systemctl disable --now zookeeper' \
        --start 'ssh "$COORDINATOR_HOST" systemctl enable --now understudy-coordinator' \
        --undo  'ssh "$COORDINATOR_HOST" systemctl enable --now zookeeper'

Each command runs for every member, with $COORDINATOR_HOST and $COORDINATOR_PORT. If a server does not stop, or you
interrupt before all have, --undo runs instead of --start. After --start nothing is undone: clients may have written.

At a terminal, the members take turns, so that each command can ask for a password. Without one, as under "setsid -w",
a command runs for all members at the same time, and the outage is shorter.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			ctx, stop := signal.NotifyContext(cmd.Context(), tools.StopSignals()...)
			defer stop()
			t.out, t.progress = cmd.OutOrStdout(), cmd.ErrOrStderr()
			t.inTurns = hasTerminal()
			if t.ensemble, err = admin.FindEnsemble(ctx, args[0]); err != nil {
				return err
			}
			t.ensemble.Servers, _, _ = strings.Cut(t.ensemble.Servers, "/")
			settings, warnings, err := config.LoadZoo(file, nil, false)
			if err != nil {
				return err
			}
			for _, warning := range warnings {
				fmt.Fprintln(t.progress, "Warning:", warning)
			}
			if err = t.checkMembers(ctx, settings); err == nil {
				t.beginLog(ctx, settings)
			}
			if err := errors.Join(err, t.checkData(settings)); err != nil {
				return err
			}
			t.checkWords(ctx, settings)
			fmt.Fprintf(t.out, "Plan: stop %s, wait until all refuse connections, and start understudy on each.\n", strings.Join(t.members, ", "))
			if t.stop == "" {
				fmt.Fprintln(t.out, "Nothing was changed. To do it, add --stop, --start and --undo.")
				return nil
			}
			return t.run(ctx)
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "the zoo.cfg of the member on this machine")
	cmd.Flags().StringVar(&t.stop, "stop", "", "the command that stops one server of Apache ZooKeeper")
	cmd.Flags().StringVar(&t.start, "start", "", "the command that starts a coordinator in its place")
	cmd.Flags().StringVar(&t.undo, "undo", "", "the command that starts Apache's server again")
	cmd.Flags().DurationVar(&t.limit, "timeout", time.Minute, "how long each step may take")
	_ = cmd.MarkFlagRequired("config") // it exists
	cmd.MarkFlagsRequiredTogether("stop", "start", "undo")
	return cmd
}

type takeover struct {
	pace
	ensemble          zkclient.Config
	members           []string
	stop, start, undo string
	inTurns           bool // the commands can ask at a terminal, which only one may use at a time
	out               io.Writer
}

// checkMembers makes sure that no server is left out: it could continue with the old ensemble.
func (t *takeover) checkMembers(ctx context.Context, settings *config.Zoo) error {
	t.members = slices.Compact(slices.Sorted(strings.SplitSeq(t.ensemble.Servers, ",")))
	if want := max(len(settings.Members), 1); len(t.members) != want {
		return fmt.Errorf("zoo.cfg has %d members, and %d are named: name each once", want, len(t.members))
	}
	for _, address := range t.members {
		answer, err := t.ensemble.FourLetterWord(ctx, address, "srvr")
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", address, err)
		case strings.Contains(answer, "understudy"):
			return fmt.Errorf("%s runs understudy already", address)
		case !strings.Contains(answer, "Mode: ") || strings.Contains(answer, "Mode: read-only"):
			return fmt.Errorf("%s does not serve: repair the ensemble first", address)
		}
	}
	return nil
}

// watchingWords are the four-letter words of health checks and monitoring. They change nothing.
var watchingWords = []string{"conf", "cons", "dump", "envi", "isro", "mntr", "ruok", "stat", "wchs"}

// checkWords warns of words that a server answers now, and a coordinator would not. ZooKeeper 3.4 needs no
// whitelist, and later versions can have theirs among the options of Java.
func (t *takeover) checkWords(ctx context.Context, settings *config.Zoo) {
	listed := settings.FourLetterWhitelist
	lost := slices.DeleteFunc(slices.Clone(watchingWords), func(word string) bool {
		if slices.Contains(listed, "*") || slices.Contains(listed, word) || word == "isro" && settings.ReadOnlyMode {
			return true
		}
		answer, err := t.ensemble.FourLetterWord(ctx, t.members[0], word)
		return err != nil || answer == "" || strings.Contains(answer, "not in the whitelist")
	})
	if len(lost) > 0 {
		fmt.Fprintf(t.progress, "Warning: %s answers %s, and a coordinator with this zoo.cfg does not. "+
			"If health checks or monitoring ask, first write into each zoo.cfg: 4lw.commands.whitelist=%s\n",
			t.members[0], strings.Join(lost, ", "), strings.Join(slices.Concat(listed, lost), ","))
	}
}

// beginLog opens a session if the member has no transaction. Without any log, the files of an unused ensemble look
// like those of one whose log is lost.
func (t *takeover) beginLog(ctx context.Context, settings *config.Zoo) {
	if last, err := apache.Last(vfs.OS(), settings.DataDir, settings.DataLogDir); err == nil && uint32(last) == 0 {
		_ = t.onAll(func(address string) error { // checkData reports the consequence
			_, err := t.root(ctx, address)
			return err
		})
	}
}

func (t *takeover) checkData(settings *config.Zoo) error {
	if wal.IsDirectory(vfs.OS(), settings.DataDir) {
		return fmt.Errorf("%s has older data of understudy; run on each member: understudy coordinator new-ensemble import", settings.DataDir)
	}
	began := time.Now()
	state, err := apache.Load(vfs.OS(), settings.DataDir, settings.DataLogDir, settings.TrustEmpty)
	if err != nil {
		return fmt.Errorf("cannot read the data of this member: %w", err)
	}
	fmt.Fprintf(t.out, "Read %d znodes and %d sessions in %.1f s. Each coordinator does that when it starts, so the outage will be longer.\n", state.NodeCount(), state.SessionCount(), time.Since(began).Seconds())
	var timeouts []int32
	state.Sessions(func(s znode.SessionInfo) bool { timeouts = append(timeouts, s.TimeoutMs); return true })
	if len(timeouts) > 0 {
		fmt.Fprintf(t.out, "The shortest session timeout is %d ms. Clients may give up their session after that.\n", slices.Min(timeouts))
	}
	return nil
}

func (t *takeover) run(ctx context.Context) error {
	before, err := t.root(ctx, t.ensemble.Servers)
	if err != nil {
		return err
	}
	began, finally := time.Now(), context.WithoutCancel(ctx)
	if err := t.stopAll(ctx); err != nil {
		return t.undoAll(finally, err)
	}
	if err := t.startAll(finally); err != nil {
		return fmt.Errorf("%w; start the missing coordinators by hand", err)
	}
	err = t.onAll(func(address string) error {
		after, err := t.root(ctx, address)
		if err == nil && (after.Zxid < before.Zxid || after.Stat.Pzxid < before.Stat.Pzxid) {
			return errors.New("it serves without the data: stop it, and check its dataDir")
		}
		return err
	})
	if err == nil {
		fmt.Fprintf(t.out, "All members serve again, after %.1f s.\n", time.Since(began).Seconds())
	}
	return err
}

func (t *takeover) stopAll(ctx context.Context) error {
	var failed atomic.Bool
	err := t.inTurn(func(address string, _ func()) error {
		if t.inTurns && failed.Load() {
			return nil // an earlier member has failed, so this one keeps serving
		}
		err := t.execute(ctx, t.stop, address)
		if err != nil {
			failed.Store(true)
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.poll(ctx, 0, func() string {
		for _, address := range t.members {
			if !t.refuses(ctx, address) {
				return address + " has not stopped"
			}
		}
		return ""
	})
}

// startAll ends a member's turn as soon as it listens. Its command has then asked its questions, and may wait for
// a majority, as systemctl does.
func (t *takeover) startAll(ctx context.Context) error {
	return t.inTurn(func(address string, endTurn func()) error {
		running, ended := context.WithCancel(ctx)
		var watch sync.WaitGroup
		defer watch.Wait()
		defer ended()
		watch.Go(func() {
			for t.inTurns && t.refuses(running, address) {
				select {
				case <-time.After(listenCheck):
				case <-running.Done():
					return
				}
			}
			endTurn()
		})
		return t.execute(ctx, t.start, address)
	})
}

// listenCheck is how often startAll looks whether a member listens.
const listenCheck = 100 * time.Millisecond

// undoAll returns the cause together with the outcome.
func (t *takeover) undoAll(ctx context.Context, cause error) error {
	if err := t.inTurn(func(address string, _ func()) error { return t.execute(ctx, t.undo, address) }); err != nil {
		return fmt.Errorf("the takeover was given up: %w; --undo failed, so start Apache ZooKeeper by hand: %w", cause, err)
	}
	return fmt.Errorf("the takeover was given up: %w; --undo succeeded on all members", cause)
}

func (t *takeover) refuses(ctx context.Context, address string) bool {
	_, err := t.ensemble.FourLetterWord(ctx, address, "srvr")
	return errors.Is(err, syscall.ECONNREFUSED)
}

// root waits until a server serves, and reads the root. Without the right to, only the Zxid is known.
func (t *takeover) root(ctx context.Context, servers string) (zkclient.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, t.limit)
	defer cancel()
	client := t.ensemble
	client.Servers = servers
	session, err := zkclient.Connect(ctx, client)
	if err != nil {
		return zkclient.Result{}, err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	for {
		switch result := session.Do(ctx, zkclient.Exists("/", false)); {
		case errors.Is(result.Err, jute.NoAuth):
			return result, nil
		case !errors.Is(result.Err, zkclient.ErrConnectionLoss):
			return result, result.Err
		}
	}
}

func (t *takeover) execute(ctx context.Context, command, address string) error {
	ctx, cancel := patience.WithTimeout(ctx, t.limit)
	defer cancel()
	host, port, _ := net.SplitHostPort(address) // it was reached
	if err := runAtTerminal(ctx, os.Stderr, command, "COORDINATOR_HOST="+host, "COORDINATOR_PORT="+port); err != nil {
		return fmt.Errorf("%s: %w", command, cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// inTurn is onAll, but with inTurns a member begins only when the one before it has returned or called endTurn.
func (t *takeover) inTurn(do func(address string, endTurn func()) error) error {
	over := make([]chan struct{}, len(t.members))
	for i := range over {
		over[i] = make(chan struct{})
	}
	return t.onAll(func(address string) error {
		i := slices.Index(t.members, address)
		if t.inTurns && i > 0 {
			<-over[i-1]
		}
		endTurn := sync.OnceFunc(func() { close(over[i]) })
		defer endTurn()
		return do(address, endTurn)
	})
}

func (t *takeover) onAll(do func(address string) error) error {
	problems := make([]error, len(t.members))
	var all sync.WaitGroup
	for i, address := range t.members {
		all.Go(func() {
			if err := do(address); err != nil {
				problems[i] = fmt.Errorf("%s: %w", address, err)
			}
		})
	}
	all.Wait()
	return errors.Join(problems...)
}
