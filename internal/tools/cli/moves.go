package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// mover carries out plans. It has the flags that all commands for moves share.
type mover struct {
	limiter  admin.Limiter
	fill     int // percent of a disk
	dry      bool
	save     string
	together uint // how many partitions move at a time
	cmd      *cobra.Command
	measured time.Time // when the room for the next moves was last checked
	absent   []int32   // the brokers for which the rest of the plan is known to wait
}

func (m *mover) register(cmd *cobra.Command, rate int64) {
	m.cmd = cmd
	cmd.Flags().Int64Var(&m.limiter.Rate, "limit", rate, "the traffic for this of each broker, in bytes per second; 0: no limit")
	cmd.Flags().IntVar(&m.fill, "fill", balance.DefaultFillPercent, "how far moves may fill a disk, in percent")
	cmd.Flags().BoolVar(&m.dry, "dry-run", false, "only show what would move")
	cmd.Flags().StringVar(&m.save, "save", "", "also write the plan to this file; with --dry-run, kafka-reassign-partitions can carry it out")
	cmd.Flags().UintVar(&m.together, "together", balance.MovesTogether, "for tests")
	_ = cmd.Flags().MarkHidden("together") // it exists
}

func (m *mover) checkFlags() error {
	if m.limiter.Rate < 0 {
		return fmt.Errorf("--limit %d: give a number of bytes per second, or 0", m.limiter.Rate)
	}
	if m.fill < 1 || m.fill > 100 {
		return fmt.Errorf("--fill %d: give a percentage from 1 to 100", m.fill)
	}
	return nil
}

// run shows a plan, carries it out, and waits for it. It also waits for the partitions of the placement that move already.
func (m *mover) run(ctx context.Context, s *session, from *placement, plan []balance.Move) error {
	if err := from.checkKeptCopies(ctx, s, plan); err != nil {
		return err
	}
	if err := from.checkTiers(ctx, s, plan); err != nil {
		return err
	}
	saved, err := m.savePlan(s, plan)
	if err != nil {
		return err
	}
	if err := showPlan(s, plan); err != nil {
		return err
	}
	if narrowed := from.onFewerRacks(plan); len(narrowed) > 0 {
		s.note("WARN: these partitions will be on fewer racks than now: %s", admin.Some(narrowed))
	}
	if m.dry {
		if len(from.moving) > 0 {
			s.note("Partitions that move already: %d", len(from.moving))
		}
		return nil
	}
	if saved {
		s.note("The plan is in %s, and is carried out now. With --dry-run, it is only saved.", m.save)
	}
	if m.limiter.Rate == 0 && m.cmd.Flags().Changed("limit") && len(from.moving) > 0 {
		s.note("Removing the limits of replication that commands have set, also for other moves.")
		if err := m.limiter.Lift(ctx, s.Client, from.Brokers); err != nil {
			return err
		}
	}
	// Moves that run continue with the limit of this call, unless the plan replaces them.
	all := slices.Concat(slices.DeleteFunc(slices.Clone(from.moving), func(move balance.Move) bool {
		return slices.ContainsFunc(plan, func(other balance.Move) bool { return other.Of() == move.Of() })
	}), plan)
	sortForRoom(all, from.storage)
	err = m.carryOut(ctx, s, from, slices.Clone(all))
	if ctx.Err() != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), admin.BrokerTimeout)
		defer cancel()
		return errors.Join(errors.New(`interrupted; moves that have begun continue: repeat the command, or use "understudy partition cancel"`),
			m.limiter.PutBack(ctx, s.Client))
	}
	if m.limiter.Rate > 0 || len(from.moving) > 0 {
		err = errors.Join(err, endLimits(ctx, s, &m.limiter, all, nil))
	}
	return err
}

// sortForRoom puts the moves first that make room on a full disk, and those last that wait for this room.
func sortForRoom(moves []balance.Move, storage *admin.Storage) {
	ranks := map[cluster.TopicPartition]int{}
	for _, move := range moves {
		relieved, awaited := storage.FullDisks(&move)
		ranks[move.Of()] = 2*min(len(awaited), 1) - min(len(relieved), 1)
	}
	slices.SortStableFunc(moves, func(a, b balance.Move) int { return cmp.Compare(ranks[a.Of()], ranks[b.Of()]) })
}

// carryOut begins moves in their order, the next ones as others end. After an error it begins no more, but waits for
// those that run, so that their limits can be removed.
func (m *mover) carryOut(ctx context.Context, s *session, from *placement, pending []balance.Move) (failure error) {
	shown := newProgress(s, pending)
	defer shown.end()
	fail := func(err error) {
		if pending = nil; failure == nil || errors.As(failure, new(outdatedError)) { // a cancellation must not lead to a new plan
			failure = err
		}
	}
	var running []balance.Move
	origins := admin.Assignment{}
	for m.measured = time.Now(); len(pending)+len(running) > 0; {
		var begun []balance.Move
		err := s.outlast(ctx, func() (err error) {
			begun, err = m.beginNext(ctx, s, from, pending, running, origins)
			return err
		})
		if err != nil {
			fail(err)
			continue
		}
		_, started := assignments(begun)
		running = append(running, begun...)
		pending = slices.DeleteFunc(pending, func(move balance.Move) bool { return started[move.Of()] != nil })
		left := 0
		if len(pending) > 0 {
			left = m.places() - 1
		}
		ended, rest, err := shown.awaitAllBut(ctx, running, left)
		if err == nil && len(ended) == 0 { // the rest of the plan waits for a broker
			err = untilNextPoll(ctx)
		}
		if err != nil {
			return err
		}
		if err := s.outlast(ctx, func() error { return finish(ctx, s, ended, origins) }); err != nil {
			fail(err)
		}
		running = rest
	}
	return failure
}

func (m *mover) places() int { return max(int(m.together), 1) }

// beginNext fills the free places with the first pending moves whose brokers run, and adds their origins.
func (m *mover) beginNext(ctx context.Context, s *session, from *placement, pending, running []balance.Move, origins admin.Assignment) ([]balance.Move, error) {
	if len(pending) == 0 {
		return nil, nil
	}
	free, ready := m.places()-len(running), m.ready(ctx, s, pending)
	if len(ready) == 0 { // an operator may give the broker up, and move these partitions elsewhere
		_, err := from.checkUnchanged(ctx, s, pending[:min(len(pending), free)])
		return nil, err
	}
	next := ready[:min(len(ready), free)]
	found, err := from.checkUnchanged(ctx, s, next) // the plan may be hours old, or another command has just begun
	if err == nil {
		err = m.checkRoom(ctx, s, next)
	}
	if err == nil {
		err = m.start(ctx, s, next, running, found)
	}
	if errors.Is(err, kerr.InvalidReplicaAssignment) && untilNextPoll(ctx) == nil && len(m.ready(ctx, s, next)) < len(next) {
		return nil, nil // the controller was the first to know that a broker has stopped
	}
	for _, move := range next {
		origins[move.Of()] = found[move.Of()]
	}
	return next, err
}

// ready returns the moves whose targets all run, and names the brokers for which the others wait.
func (m *mover) ready(ctx context.Context, s *session, moves []balance.Move) []balance.Move {
	targets := map[int32]bool{}
	for _, move := range moves {
		for _, id := range move.To {
			targets[id] = true
		}
	}
	absent, _ := s.stopped(ctx, slices.Sorted(maps.Keys(targets)))
	if len(absent) > 0 && !slices.Equal(absent, m.absent) {
		s.note("WARN: further moves wait for the start of %s. For a plan without it, interrupt and repeat the command.", admin.BrokerList(absent))
	}
	m.absent = absent
	return slices.DeleteFunc(slices.Clone(moves), func(move balance.Move) bool {
		return slices.ContainsFunc(move.To, func(id int32) bool { return slices.Contains(absent, id) })
	})
}

// checkRoom returns an error if producers have taken the room of some moves since they were planned.
func (m *mover) checkRoom(ctx context.Context, s *session, moves []balance.Move) error {
	if time.Since(m.measured) < measureInterval {
		return nil
	}
	running, err := admin.ListMoves(ctx, s.Client)
	storage, _ := admin.ReadStorage(ctx, s.Client, nil) // as far as the brokers answer
	storage.ClaimForMoves(running)
	moves = slices.DeleteFunc(slices.Clone(moves), func(move balance.Move) bool {
		return running[move.Of()].Replicas != nil || storage.Moves(move.Of())
	})
	if m.measured = time.Now(); err == nil && !balance.Fits(storage.Directories, moves, m.fill) {
		return outdated(fmt.Errorf("a disk has failed, or would get over %d %% full", m.fill))
	}
	return err
}

// outdatedError says that another command or operator has changed what a plan relies on. Nothing was cancelled.
type outdatedError struct{ error }

func (e outdatedError) Unwrap() error { return e.error }

func outdated(why error) error {
	return outdatedError{fmt.Errorf("the rest of the plan is out of date, so repeat the command: %w", why)}
}

// checkUnchanged returns an error if a partition has other replicas than when its move was planned, or if its target has
// been cordoned since. The move would undo an operator's later change. It returns the replicas to which a cancellation
// would take the partitions back.
func (p *placement) checkUnchanged(ctx context.Context, s *session, moves []balance.Move) (origins admin.Assignment, err error) {
	absent, _ := s.stopped(ctx, brokersOf(moves))
	cordons := admin.ReadCordons(ctx, s.Client, slices.DeleteFunc(brokersOf(moves), func(id int32) bool { return !p.Runs(id) || slices.Contains(absent, id) }))
	origins, targets, err := readEnds(ctx, s, moves)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, outdated(err)
	} else if err != nil {
		return nil, err
	}
	var changed []string
	for _, move := range moves {
		replicas := targets[move.Of()]
		if slices.Equal(replicas, move.To) {
			continue
		}
		if !slices.Equal(replicas, move.From) {
			changed = append(changed, move.Of().String())
		}
		for _, id := range move.Added() {
			if cordons.Has(id, "") && !p.cordons.Has(id, "") {
				return nil, outdated(fmt.Errorf("broker %d takes no new replicas any more", id))
			}
		}
	}
	if len(changed) > 0 {
		return nil, outdated(fmt.Errorf("%s got other replicas", admin.Some(changed)))
	}
	return origins, nil
}

// readEnds returns where the partitions of some moves come from and go to now. Both are the same for one that rests.
// It waits for a broker that still lists the surplus replicas of a move which the controller has ended.
func readEnds(ctx context.Context, s *session, moves []balance.Move) (origins, targets admin.Assignment, _ error) {
	planned, _ := assignments(moves)
	for began := time.Now(); ; {
		running, err := admin.ListMoves(ctx, s.Client)
		if err != nil {
			return nil, nil, err
		}
		if origins, err = admin.CurrentAssignment(ctx, s.Client, planned.Topics()); err != nil {
			return nil, nil, err
		}
		targets = maps.Clone(origins)
		surplus := false
		for _, move := range moves {
			if other, runs := running[move.Of()]; runs {
				origins[move.Of()], targets[move.Of()] = other.Origin(), other.Target()
			} else if is := origins[move.Of()]; !slices.Equal(is, move.From) && !slices.Equal(is, move.To) {
				surplus = surplus || len(is) > min(len(move.From), len(move.To))
			}
		}
		if !surplus || time.Since(began) > learning {
			return origins, targets, nil
		}
		if err := untilNextPoll(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// brokersOf returns the brokers that take part in some moves, sorted.
func brokersOf(moves []balance.Move) (ids []int32) {
	for _, move := range moves {
		ids = append(append(ids, move.From...), move.To...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// stopped returns those of some brokers that are known to be down or unresponsive, and whether one is the latter.
func (s *session) stopped(ctx context.Context, ids []int32) (absent []int32, unresponsive bool) {
	state, err := admin.ReadTopicMetadata(ctx, s.Client)
	if err != nil {
		return nil, false
	}
	state.DropReplaced()
	return state.NotRunning(ids), slices.ContainsFunc(ids, func(id int32) bool { return state.Replaced(id) != nil })
}

// savePlan writes the file of --save, and reports whether it has. An empty plan replaces no other text: a command that is
// repeated finds nothing more to begin. In a dry run that is an error, or a script would carry out the old plan.
func (m *mover) savePlan(s *session, plan []balance.Move) (bool, error) {
	if m.save == "" {
		return false, nil
	}
	text := tools.PlanJSON(plan) + "\n"
	if len(plan) > 0 || !hasOtherText(m.save, text) {
		return true, os.WriteFile(m.save, []byte(text), 0o644)
	}
	if m.dry {
		return false, fmt.Errorf("there is no move to begin, so %s is not replaced, and is out of date: remove it, or name another file", m.save)
	}
	s.note("There is no move to begin, so %s is not replaced.", m.save)
	return false, nil
}

// hasOtherText reports whether a regular file is neither empty nor known to have this text.
func hasOtherText(path, text string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	found, err := os.ReadFile(path)
	return err != nil || string(found) != text
}

func showPlan(s *session, plan []balance.Move) error {
	if err := showMoves(s, plan); err != nil {
		return err
	}
	bytes, fewer := int64(0), 0
	for _, move := range plan {
		bytes, fewer = bytes+move.Bytes, fewer+max(0, len(move.From)-len(move.To))
	}
	if fewer > 0 {
		s.note("Replicas to delete without a replacement: %d", fewer)
	}
	s.note("Partitions to move: %d, to copy: %s", len(plan), bytesText(bytes))
	return nil
}

func showMoves(s *session, moves []balance.Move) error {
	var rows [][]string
	for _, move := range moves {
		to := strings.Split(admin.Join(move.To, ","), ",")
		for i, dir := range move.Directories {
			if dir != balance.AnyDirectory {
				to[i] += ":" + dir
			}
		}
		rows = append(rows, []string{move.Topic, strconv.Itoa(int(move.Partition)), admin.Join(move.From, ","), strings.Join(to, ",")})
	}
	return s.show(moves, "TOPIC PARTITION FROM TO", rows)
}

func assignments(moves []balance.Move) (current, target admin.Assignment) {
	current, target = admin.Assignment{}, admin.Assignment{}
	for _, move := range moves {
		current[move.Of()], target[move.Of()] = move.From, move.To
	}
	return current, target
}

// start begins moves. It can be repeated. The earlier ones of this command have their limits already.
func (m *mover) start(ctx context.Context, s *session, moves, earlier []balance.Move, origins admin.Assignment) error {
	copies := slices.Clone(moves)
	for i := range copies { // a move that replaces another one copies from that one's origin
		copies[i].From = origins[copies[i].Of()]
	}
	if err := m.limit(ctx, s, copies); err != nil {
		return err
	}
	if err := admin.MoveDirectories(ctx, s.Client, moves); err != nil {
		return err
	}
	_, target := assignments(betweenBrokers(moves))
	if err := alterMoves(ctx, s, target); err != nil || m.limiter.Rate == 0 {
		return err
	}
	return m.limitAgain(ctx, s, moves, earlier)
}

// betweenBrokers returns the moves that change more than log directories.
func betweenBrokers(moves []balance.Move) []balance.Move {
	return slices.DeleteFunc(slices.Clone(moves), func(move balance.Move) bool { return slices.Equal(move.From, move.To) })
}

func alterMoves(ctx context.Context, s *session, target admin.Assignment) error {
	return joinRefusals(admin.Move(ctx, s.Client, target))
}

// joinRefusals makes one error of the results of admin.Move.
func joinRefusals(failed map[cluster.TopicPartition]error, err error) error {
	for _, p := range slices.SortedFunc(maps.Keys(failed), cluster.TopicPartition.Compare) {
		err = errors.Join(err, fmt.Errorf("partition %s: %w", p, failed[p]))
	}
	return err
}

// finish checks that partitions that no longer move have arrived, and lets their first replicas lead.
func finish(ctx context.Context, s *session, moves []balance.Move, origins admin.Assignment) error {
	_, target := assignments(moves)
	replaced := awaitReplicas(ctx, s, target, origins)
	if replaced != nil && !errors.As(replaced, new(outdatedError)) {
		return replaced
	}
	if err := checkDirectories(ctx, s, moves); err != nil {
		return cmp.Or(replaced, err)
	}
	return cmp.Or(letFirstLead(ctx, s, target.Sorted()), replaced)
}

// letFirstLead only warns of the partitions whose first replicas cannot lead.
func letFirstLead(ctx context.Context, s *session, partitions []cluster.TopicPartition) error {
	results, err := admin.ElectLeaders(ctx, s.Client, append([]cluster.TopicPartition{}, partitions...), false) // nil would mean all
	for _, result := range results {
		if result.Err != nil && !errors.Is(result.Err, kerr.ElectionNotNeeded) {
			s.note("WARN: partition %s keeps its leader: %v", result.Partition, result.Err)
		}
	}
	return err
}

// checkDirectories returns an error unless the replicas are in the log directories that the moves name.
func checkDirectories(ctx context.Context, s *session, moves []balance.Move) error {
	if moves = slices.DeleteFunc(slices.Clone(moves), func(move balance.Move) bool { return move.Directories == nil }); len(moves) == 0 {
		return nil
	}
	storage, _ := admin.ReadStorage(ctx, s.Client, partitionsOf(moves)) // a broker may have stopped since its move ended
	var astray []string
	for _, move := range moves {
		for i, dir := range move.Directories {
			if is := storage.Replicas[move.Of()][move.To[i]].Directory; dir != balance.AnyDirectory && is != dir && storage.Directories[move.To[i]] != nil {
				astray = append(astray, fmt.Sprintf("%s is in %q on broker %d instead of %s", move.Of(), is, move.To[i], dir))
			}
		}
	}
	if len(astray) == 0 {
		return nil
	}
	return astrayError{fmt.Errorf("a move was cancelled or has failed: %s. A broker gives up when the new disk fills or fails, and logs that; "+
		"repeat the command for a new plan", admin.Some(astray))}
}

// learning is how long a broker may take to learn from the controller that a move has ended.
const learning = 5 * time.Second

// awaitReplicas returns an error unless the partitions have these replicas. A move also ends when it is cancelled, and
// is back at its origin, or when it is replaced. If all were replaced, or a topic was deleted, the error is an outdatedError.
func awaitReplicas(ctx context.Context, s *session, target, origins admin.Assignment) error {
	for began := time.Now(); ; {
		current, err := admin.CurrentAssignment(ctx, s.Client, target.Topics())
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return outdatedError{fmt.Errorf("a topic was deleted while it moved: %w", err)}
		} else if err != nil {
			return err
		}
		var others []string
		cancelled := false
		for _, p := range target.Sorted() {
			if !slices.Equal(current[p], target[p]) {
				cancelled = cancelled || slices.Equal(slices.Sorted(slices.Values(current[p])), slices.Sorted(slices.Values(origins[p])))
				others = append(others, fmt.Sprintf("%s is on %s instead of %s", p, admin.Join(current[p], ","), admin.Join(target[p], ",")))
			}
		}
		if len(others) == 0 {
			return nil
		}
		if time.Since(began) > learning {
			if err = errors.New("a move was cancelled or replaced: " + admin.Some(others)); cancelled {
				return astrayError{err}
			}
			return outdatedError{err}
		}
		if err := untilNextPoll(ctx); err != nil {
			return err
		}
	}
}

func untilNextPoll(ctx context.Context) error {
	select {
	case <-time.After(200 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func awaitAllMoves(ctx context.Context, s *session) error {
	now, err := readPlacement(ctx, s, nil)
	if err == nil {
		err = showMoves(s, now.moving)
	}
	if err != nil {
		return err
	}
	shown := newProgress(s, now.moving)
	err = shown.await(ctx, now.moving)
	shown.end()
	if err != nil {
		return err
	}
	origins, target := assignments(now.moving)
	return errors.Join(s.outlast(ctx, func() error { return awaitReplicas(ctx, s, target, origins) }), checkDirectories(ctx, s, now.moving),
		endLimits(ctx, s, &admin.Limiter{}, now.moving, func(string) bool { return true }), now.checkUnseenMoves())
}
