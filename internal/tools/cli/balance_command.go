package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// balanceRate is the default of --limit where a whole cluster moves: a tenth of a network of 10 Gbit/s.
const balanceRate = 100_000_000

func balanceCommand(t *target) *cobra.Command {
	var move mover
	var factor int
	cmd := &cobra.Command{
		Use: "balance [TOPIC…]", Short: "Even out replicas, bytes and leaders over the brokers", ValidArgsFunction: t.complete(topicNames),
		Long: `Spreads each partition over the racks, and evens out the replicas, bytes and leaders of the topics over the brokers and
their log directories, with few moves. Without a topic, it takes all; other topics count as load. It also replaces the
replicas of failed disks. It shows the plan, and waits for the moves. After an interruption, the same command continues.`,
	}
	cmd.RunE = t.do(func(ctx context.Context, s *session, topics []string) error {
		if cmd.Flags().Changed("replicas") && (factor < 1 || len(topics) == 0) {
			return errors.New("--replicas needs a number, at least 1, and the names of topics")
		}
		return move.spread(ctx, s, topics, nil, factor)
	})
	cmd.Flags().IntVarP(&factor, "replicas", "r", 0, "change the number of replicas of each partition of the topics")
	move.register(cmd, balanceRate)
	return cmd
}

// spread evens out topics, or all, over brokers, or all. A factor of 0 keeps the numbers of replicas.
func (m *mover) spread(ctx context.Context, s *session, topics []string, to []int32, factor int) error {
	if err := m.checkFlags(); err != nil {
		return err
	}
	now, err := readPlacement(ctx, s, topics)
	if err != nil {
		return err
	}
	if !now.Sight.Whole() {
		s.note("WARN: the plan can leave out partitions, because %s", now.Sight.Gap())
	}
	brokers := now.brokers
	if len(to) > 0 {
		if i := slices.IndexFunc(to, func(id int32) bool { return !now.Runs(id) }); i >= 0 {
			if found := now.Replaced(to[i]); found != nil {
				return fmt.Errorf("broker %d can get no replica. %s", to[i], found)
			}
			return fmt.Errorf("broker %d does not run", to[i])
		}
		brokers = slices.DeleteFunc(slices.Clone(brokers), func(b balance.Broker) bool { return !slices.Contains(to, b.ID) })
		for i := range brokers {
			// The operator wants the topics on all of these, whatever else they have.
			if brokers[i].Other.StoredBytes, brokers[i].Other.LedBytes = 0, 0; brokers[i].Closed {
				now.noteClosed(s, []int32{brokers[i].ID})
			}
		}
	} else if err := now.checkDown(ctx, s, factor); err != nil {
		return err
	} else {
		now.noteClosed(s, now.closedExcept(nil))
	}
	if factor > 0 {
		if err := checkFactor(ctx, s, topics, factor); err != nil {
			return err
		}
	}
	for i := range now.partitions {
		now.partitions[i].Factor = factor
	}
	even, err := balance.Even(balance.Cluster{Brokers: brokers, Partitions: now.partitions, FillPercent: m.fill, Relocate: len(to) == 0})
	unplaced := checkPlaced(even.Unplaced, m.fill)
	if err != nil || unplaced != nil && (len(to) > 0 || factor > 0) { // offline replicas alone hold up no other move
		return cmp.Or(err, unplaced)
	}
	noteUneven(s, even, m.fill, "The sizes of these partitions, the racks or the disks stand in the way.")
	plan, stuck := now.movable(even.Moves)
	stuck = errors.Join(stuck, unplaced)
	if err := m.run(ctx, s, now, plan); err != nil || len(to) > 0 {
		return errors.Join(err, stuck)
	}
	return errors.Join(m.returnLeaders(ctx, s, now, plan), stuck)
}

// returnLeaders lets the preferred replicas lead where nothing has moved. A plan counts them as the leaders, which they
// are not after a restart or an interrupted command.
func (m *mover) returnLeaders(ctx context.Context, s *session, from *placement, plan []balance.Move) error {
	_, moved := assignments(slices.Concat(plan, from.moving))
	var displaced []cluster.TopicPartition
	for _, p := range from.partitions {
		now := &from.Topic(p.Topic).Partitions[p.Partition]
		if preferred := p.Replicas[0]; moved[p.TopicPartition] == nil && now.Leader != preferred && slices.Contains(now.InSync, preferred) {
			displaced = append(displaced, p.TopicPartition)
		}
	}
	if len(displaced) == 0 {
		return nil
	}
	if s.note("Partitions that return to their preferred leader: %d", len(displaced)); m.dry {
		return nil
	}
	return letFirstLead(ctx, s, displaced)
}

// checkDown returns an error if replicas are on brokers that are down, unless a lower factor drops them without a
// replacement. A cluster with as many brokers as replicas can lose a dead broker in no other way.
func (p *placement) checkDown(ctx context.Context, s *session, factor int) error {
	var dropped []int32
	for _, partition := range p.partitions {
		down := slices.DeleteFunc(slices.Clone(partition.Replicas), p.Runs)
		if factor > 0 && len(partition.Replicas)-len(down) >= factor {
			dropped = append(dropped, down...)
		} else if err := p.checkRunning(partition, nil); err != nil {
			return err
		}
	}
	slices.Sort(dropped)
	for _, id := range slices.Compact(dropped) {
		s.note("Broker %d is %s, so its replicas are dropped first.", id, p.Absence(id))
		if err := p.checkStopped(ctx, s, id); err != nil {
			return err
		}
	}
	return nil
}

// noteClosed says why some brokers get no replicas.
func (p *placement) noteClosed(s *session, ids []int32) {
	var cordoned, full []int32
	for _, id := range ids {
		if len(p.cordons[id]) > 0 {
			cordoned = append(cordoned, id)
		} else {
			full = append(full, id)
		}
	}
	if len(cordoned) > 0 {
		s.note(`No new replicas go to %s: cordoned. "understudy config unset broker/%d %s" opens a broker.`,
			admin.BrokerList(cordoned), cordoned[0], admin.CordonedLogDirs)
	}
	if len(full) > 0 {
		s.note("No new replicas go to %s: full, or nearly so.", admin.BrokerList(full))
	}
}

// checkFactor returns an error if a topic would refuse all writes with acks=all.
func checkFactor(ctx context.Context, s *session, names []string, factor int) error {
	topics, err := admin.DescribeTopics(ctx, s.Client, names)
	for _, topic := range topics {
		if topic.Hidden != "" {
			s.note("WARN: topic %s refuses records if its min.insync.replicas is above %d, which is not known: %s", topic.Name, factor, topic.Hidden)
		}
		if topic.MinInSync > factor {
			return fmt.Errorf("topic %s has min.insync.replicas=%d, and would refuse records: lower that first", topic.Name, topic.MinInSync)
		}
	}
	return err
}

func retireCommand(t *target) *cobra.Command {
	var move mover
	cmd := &cobra.Command{
		Use: "retire BROKER…", Short: "Decommission brokers: move all their replicas to the others", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.complete(brokerNames),
		Long: `Closes the brokers to new replicas, moves all their replicas to the others, and says when they may be stopped. They can be
down already. Other replicas move only to keep all brokers within 1.1 times their share, and at most double the copies.
After an interruption, the same command continues. Apache's 3.9 brokers cannot be closed: name all that are to leave,
also those that are retired already and still run.`,
		RunE: t.do(move.retire),
	}
	t.register(cmd)
	move.register(cmd, balanceRate)
	return cmd
}

func (m *mover) retire(ctx context.Context, s *session, names []string) error {
	if err := m.checkFlags(); err != nil {
		return err
	}
	now, err := readWholePlacement(ctx, s)
	if err != nil {
		return err
	}
	var ids []int32
	for _, name := range distinct(names) {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return fmt.Errorf("there is no broker %s: give its id", name)
		}
		if !now.Runs(int32(id)) {
			if err := now.checkStopped(ctx, s, int32(id)); err != nil {
				return err
			}
		}
		ids = append(ids, int32(id))
	}
	if _, _, err := now.evacuate(ids, m.fill); err != nil { // a retirement that is refused closes no broker
		now.noteClosed(s, now.closedExcept(ids))
		return err
	}
	var open []int32
	if !m.dry {
		// The plan is made after this. So of two commands that begin together, at least one sees the other's cordon.
		open = now.cordon(ctx, s, ids)
	}
	filled, err := m.empty(ctx, s, ids, nil)
	for plans := 1; plans < plansMax && errors.As(err, new(outdatedError)); plans++ {
		s.note("Other changes have outdated the plan. Planning again.")
		filled, err = m.empty(ctx, s, ids, filled)
	}
	if err != nil || m.dry {
		return err
	}
	warnOfKeptCopies(ctx, s, ids)
	s.say("No replicas are left on %s, which may be stopped.", admin.BrokerList(ids))
	if len(open) > 0 {
		s.say("Until then, new topics and later moves can put replicas on %s, also after a restart.", admin.BrokerList(open))
	}
	if len(filled) > 0 {
		s.say("Do not stop %s, which had no replicas before, and got some.", admin.BrokerList(filled))
	}
	return nil
}

// readWholePlacement returns an error unless the user sees all topics.
func readWholePlacement(ctx context.Context, s *session) (*placement, error) {
	now, err := readPlacement(ctx, s, nil)
	if err != nil {
		return nil, err
	}
	return now, now.Sight.Require("which replicas the brokers have")
}

// plansMax bounds how often a retirement is planned, in case another tool keeps moving replicas back.
const plansMax = 10

// empty plans and carries out the moves off some brokers. It returns the brokers that had no replicas before, and get some,
// with those of earlier plans. After a success, it returns only those that have replicas: a plan can be given up halfway.
func (m *mover) empty(ctx context.Context, s *session, ids, earlier []int32) (filled []int32, err error) {
	now, err := readWholePlacement(ctx, s)
	if err != nil {
		return nil, err
	}
	now.noteClosed(s, now.closedExcept(ids))
	whole, moving, err := now.evacuate(ids, m.fill)
	if err != nil {
		return nil, err
	}
	now.moving = moving
	noteUneven(s, whole, m.fill, `"understudy cluster balance" also moves the other replicas.`)
	plan, stuck := now.movable(whole.Moves)
	// A new broker looks like one that was retired before.
	filled = slices.DeleteFunc(slices.Clone(now.Brokers), func(id int32) bool {
		return len(now.on([]int32{id})) > 0 || !slices.ContainsFunc(plan, func(move balance.Move) bool { return slices.Contains(move.To, id) })
	})
	if len(filled) > 0 {
		s.note("WARN: replicas move to %s, which had none. If that is to be stopped too, name it in this command.", admin.BrokerList(filled))
	}
	filled = slices.Compact(slices.Sorted(slices.Values(append(filled, earlier...))))
	if err := errors.Join(m.run(ctx, s, now, plan), stuck); err != nil || m.dry {
		return filled, err
	}
	if now, err = readWholePlacement(ctx, s); err != nil {
		return filled, err
	}
	if left := now.on(ids); len(left) > 0 {
		err = fmt.Errorf("%s still has replicas, which are new or not deleted yet: %s; repeat the command", admin.BrokerList(ids), admin.Some(left))
		if whole, moving, _ = now.evacuate(ids, m.fill); len(whole.Moves)+len(moving) > 0 {
			err = outdatedError{err}
		}
		return filled, err
	}
	return slices.DeleteFunc(filled, func(id int32) bool { return len(now.on([]int32{id})) == 0 }), nil
}

// evacuate returns the moves that take all replicas off some brokers: those that are to begin, and those that run.
func (p *placement) evacuate(ids []int32, fill int) (plan balance.Plan, moving []balance.Move, err error) {
	retiring := func(id int32) bool { return slices.Contains(ids, id) }
	c := balance.Cluster{Partitions: slices.Clone(p.partitions), FillPercent: fill}
	c.Brokers = slices.DeleteFunc(slices.Clone(p.brokers), func(b balance.Broker) bool { return retiring(b.ID) })
	_, underway := assignments(p.moving)
	for i, partition := range c.Partitions {
		if !slices.ContainsFunc(partition.Replicas, retiring) {
			c.Partitions[i].Fixed = len(partition.Lagging) > 0 || underway[partition.TopicPartition] != nil || p.checkRunning(partition, nil) != nil
		} else if err := p.checkRunning(partition, ids); err != nil {
			return plan, nil, err
		}
	}
	if plan, err = balance.Retire(c); errors.Is(err, balance.ErrSomeRacks) {
		return plan, nil, err
	} else if err != nil {
		return plan, nil, fmt.Errorf(`%w; "understudy cluster balance TOPIC --replicas" changes the number of replicas`, err)
	}
	moving = slices.DeleteFunc(slices.Clone(p.moving), func(move balance.Move) bool { return !slices.ContainsFunc(move.From, retiring) })
	return plan, moving, checkPlaced(plan.Unplaced, fill)
}

// checkStopped says what the retirement of a broker that is down leaves on its disk. It is an error if there is nothing to move.
func (p *placement) checkStopped(ctx context.Context, s *session, id int32) error {
	state, err := p.readReports(ctx, s)
	if err != nil {
		return err
	}
	if state.ReportsErr != nil {
		s.note("WARN: broker %d is %s. Keep its disk: it may have the only copy of acknowledged records. "+
			"The coordinators know that, and could not be asked: %v", id, p.Absence(id), state.ReportsErr)
	}
	deletions := ""
	if topics := state.Deletions[id]; len(topics) > 0 {
		deletions = fmt.Sprintf("the deletion of %s waits for the start of broker %d. %s", admin.Some(topics), id, admin.DeletionRemedy)
		if p.Replaced(id) != nil {
			deletions = fmt.Sprintf("the deletion of %s waits until broker %d answers. %s", admin.Some(topics), id, admin.DeletionRemedy)
		}
	}
	switch hasReplicas := len(p.on([]int32{id})) > 0; {
	case !hasReplicas && deletions == "" && p.Replaced(id) != nil: // it is closed to new replicas
	case !hasReplicas && deletions == "":
		return fmt.Errorf("there is no broker %d: none with this id runs or has replicas", id)
	case !hasReplicas:
		return errors.New("there is nothing to move, but " + deletions)
	case deletions != "":
		s.note("WARN: %s", deletions)
	}
	if lost := state.LostByElections(id); len(lost) > 0 {
		s.note("WARN: broker %d is %s, and may have the only copy of acknowledged records of %s, which an election has lost. "+
			"Keep its disk.", id, p.Absence(id), admin.Some(lost))
	}
	if missed := doctor.MissedElections(state, id); len(missed) > 0 {
		s.note("WARN: broker %d is %s, and has missed an election of %s. If the other replicas had lost power, "+
			"it may have the only copy of acknowledged records. Keep its disk.", id, p.Absence(id), admin.Some(missed))
	}
	return nil
}

// cordon closes brokers to new replicas, and returns those that stay open.
func (p *placement) cordon(ctx context.Context, s *session, ids []int32) (open []int32) {
	for _, id := range ids {
		var err error
		switch _, can := p.cordons[id]; {
		case can:
			if dirs := p.cordons[id]; len(dirs) > 0 && !slices.Contains(dirs, "*") {
				s.note("WARN: this replaces %s=%s of broker %d. Set that again if the broker is to stay.", admin.CordonedLogDirs, strings.Join(dirs, ","), id)
			}
			err = admin.Cordon(ctx, s.Client, id)
		case !p.Runs(id) && len(p.cordons) == len(p.Brokers): // it is likely to know the key if all others do
			err = admin.CordonStopped(ctx, s.to, id)
		default:
			open = append(open, id)
			continue
		}
		if err != nil {
			s.note("WARN: broker %d cannot be closed to new replicas: %v", id, err)
			open = append(open, id)
			continue
		}
		s.note(`Broker %d takes no new replicas, nor will a later one with its id, until "understudy config unset broker/%[1]d %s".`,
			id, admin.CordonedLogDirs)
	}
	return open
}
