package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
)

// placement is where the replicas of some topics are.
type placement struct {
	*admin.ClusterState
	brokers    []balance.Broker    // that run
	partitions []balance.Partition // as they will be when the moves have ended
	moving     []balance.Move
	unseen     []string // partitions that move, of topics that the user may not describe
	storage    *admin.Storage
	cordons    admin.Cordons
	reports    *admin.ClusterState // nil until readReports
}

// readReports returns the state with what the ensemble reports. It reads that once, because it asks every server.
func (p *placement) readReports(ctx context.Context, s *session) (_ *admin.ClusterState, err error) {
	if p.reports == nil {
		p.reports, err = admin.ReadCluster(ctx, s.Client, s.to)
	}
	return p.reports, err
}

// readPlacement reads the topics, or without any, all that the user sees, and the Sight.
func readPlacement(ctx context.Context, s *session, topics []string) (*placement, error) {
	if _, err := admin.CurrentAssignment(ctx, s.Client, topics); err != nil { // they must exist
		return nil, err
	}
	earlier, err := admin.ListMoves(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	state, err := admin.ReadMetadata(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	state.DropReplaced() // like a broker that is down, it can neither get a replica nor end a move
	moves, err := admin.ListMoves(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	addJustEnded(moves, earlier, state)
	now := &placement{ClusterState: state, moving: []balance.Move{}, cordons: admin.ReadCordons(ctx, s.Client, state.Brokers)}
	if now.storage, err = admin.ReadStorage(ctx, s.Client, nil); err != nil {
		s.note("WARN: the sizes of some partitions are unknown, and count as 0: %v", err)
	}
	if len(topics) == 0 {
		now.readSight(ctx, s)
		for partition := range moves {
			if !now.Sight.Whole() && state.Topic(partition.Topic) == nil {
				now.unseen = append(now.unseen, partition.String())
			}
		}
	}
	now.fill(topics, moves)
	return now, ctx.Err()
}

// addJustEnded adds the earlier moves that the metadata still show. Their old replicas would seem to stay.
func addJustEnded(moves, earlier map[cluster.TopicPartition]admin.Partition, state *admin.ClusterState) {
	for _, topic := range state.Topics {
		for _, partition := range topic.Partitions {
			of := cluster.TopicPartition{Topic: partition.Topic, Partition: partition.Partition}
			if move, ran := earlier[of]; ran && moves[of].Replicas == nil && slices.Equal(move.Replicas, partition.Replicas) {
				moves[of] = move
			}
		}
	}
}

// fill adds the brokers, and the partitions of some topics, or of all. Other topics count as load, and their moves
// need room.
func (p *placement) fill(topics []string, moves map[cluster.TopicPartition]admin.Partition) {
	p.storage.ClaimForMoves(moves)
	for _, b := range p.Metadata.Brokers {
		p.brokers = append(p.brokers, p.broker(b))
	}
	for _, topic := range p.Topics {
		planned := len(topics) == 0 || slices.Contains(topics, topic.Name)
		for _, partition := range topic.Partitions {
			if move, runs := moves[cluster.TopicPartition{Topic: partition.Topic, Partition: partition.Partition}]; runs {
				partition.Replicas, partition.Adding, partition.Removing = move.Replicas, move.Adding, move.Removing
			}
			if !partition.Undescribed() {
				p.add(&partition, planned)
			}
		}
	}
}

// readSight asks the ensemble only if the brokers leave a doubt.
func (p *placement) readSight(ctx context.Context, s *session) {
	var stored []string
	for partition := range p.storage.Replicas {
		stored = append(stored, partition.Topic)
	}
	if p.Sight = p.ReadSight(ctx, s.Client, stored); !p.Sight.Whole() {
		if state, err := p.readReports(ctx, s); err == nil { // otherwise the doubt stays
			p.Sight = state.Sight
		}
	}
}

// checkUnseenMoves returns an error if moves run that a command for all partitions has left out.
func (p *placement) checkUnseenMoves() error {
	if len(p.unseen) == 0 {
		return nil
	}
	return fmt.Errorf("these moves are left out, because this user may not describe their topics: %s",
		admin.Some(slices.Sorted(slices.Values(p.unseen))))
}

// broker is closed if none of its log directories takes replicas.
func (p *placement) broker(b kadm.BrokerDetail) balance.Broker {
	broker := balance.Broker{ID: b.NodeID, Directories: p.storage.Directories[b.NodeID]}
	if b.Rack != nil {
		broker.Rack = *b.Rack
	}
	broker.Closed = len(broker.Directories) > 0 || p.cordons.Has(b.NodeID, "")
	for i := range broker.Directories {
		dir := &broker.Directories[i]
		dir.Closed = dir.Closed || p.cordons.Has(b.NodeID, dir.Path)
		broker.Closed = broker.Closed && dir.Closed
	}
	return broker
}

// add adds a partition as it will be, and its move if one runs.
func (p *placement) add(partition *admin.Partition, inPlan bool) {
	move := balance.Move{Topic: partition.Topic, Partition: partition.Partition, From: partition.Origin(), To: partition.Target()}
	planned := balance.Partition{TopicPartition: move.Of(), Replicas: move.To, Directories: map[int32]string{}}
	planned.Lagging = slices.DeleteFunc(slices.Clone(move.To), func(id int32) bool { return slices.Contains(partition.InSync, id) })
	copies := len(partition.Adding)
	for id, stored := range p.storage.Replicas[move.Of()] {
		planned.Bytes, planned.Directories[id] = max(planned.Bytes, stored.Bytes), cmp.Or(stored.Future, stored.Directory)
		if at := slices.Index(move.To, id); stored.Future != "" && at >= 0 {
			move.SetDirectory(at, stored.Future)
			copies++
		}
	}
	if !inPlan {
		balance.AddOther(p.brokers, &planned)
		return
	}
	planned.Offline = slices.DeleteFunc(slices.Clone(planned.Lagging), func(id int32) bool {
		return planned.Directories[id] != "" || !slices.Contains(p.storage.Failed, id)
	})
	if move.Bytes = planned.Bytes * int64(copies); partition.Moves() || move.Directories != nil {
		p.moving = append(p.moving, move)
	}
	p.partitions = append(p.partitions, planned)
}

// restored returns the replicas to which a cancelled move returns. Kafka lists the target of a move first, and so forgets
// which replica was the preferred one. It is most likely the leader, if all are in sync.
func (p *placement) restored(move *balance.Move) []int32 {
	now := p.Topic(move.Topic).Partitions[move.Partition]
	at := slices.Index(move.From, now.Leader)
	if at < 0 || slices.Equal(move.From, move.To) || slices.ContainsFunc(move.From, func(id int32) bool { return !slices.Contains(now.InSync, id) }) {
		return move.From
	}
	return slices.Concat([]int32{now.Leader}, move.From[:at], move.From[at+1:])
}

// closedExcept returns the other brokers that take no replicas.
func (p *placement) closedExcept(known []int32) (ids []int32) {
	for _, broker := range p.brokers {
		if broker.Closed && !slices.Contains(known, broker.ID) {
			ids = append(ids, broker.ID)
		}
	}
	return ids
}

// on returns the partitions that have replicas on some of the brokers.
func (p *placement) on(ids []int32) (names []string) {
	named := func(id int32) bool { return slices.Contains(ids, id) }
	for _, topic := range p.Topics {
		for _, partition := range topic.Partitions {
			if slices.ContainsFunc(partition.Replicas, named) {
				names = append(names, partition.String())
			}
		}
	}
	for partition, stored := range p.storage.Replicas { // the directories also have topics that the metadata lack
		if p.Topic(partition.Topic) == nil && slices.ContainsFunc(slices.Collect(maps.Keys(stored)), named) {
			names = append(names, partition.String())
		}
	}
	slices.Sort(names)
	return names
}

// checkRunning returns an error if a partition has replicas on brokers that are down, except on some. Such a
// broker may return, and a move that keeps it would not end before.
func (p *placement) checkRunning(partition balance.Partition, except []int32) error {
	for _, id := range partition.Replicas {
		if !p.Runs(id) && !slices.Contains(except, id) {
			remedy, cause := "start it", ""
			if found := p.Replaced(id); found != nil {
				remedy, cause = "make it answer again", ". "+found.String()
			}
			return fmt.Errorf(`broker %d is %s, and has a replica of %s: %s, or name it in "understudy broker retire"%s`,
				id, p.Absence(id), partition.TopicPartition, remedy, cause)
		}
	}
	return nil
}

// checkPlaced returns an error if a plan leaves partitions without the replicas that they are to have.
func checkPlaced(unplaced []balance.Partition, fill int) error {
	var names []string
	for _, partition := range unplaced {
		names = append(names, fmt.Sprintf("%s (%s)", partition.TopicPartition, bytesText(partition.Bytes)))
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("there is no room for a replica of %s on another broker, with the rest of the plan and disks at most %d %% full: "+
		"make room, add a broker, or raise --fill", admin.Some(names), fill)
}

// noteUneven says what a plan leaves undone. why is about the brokers that stay busy.
func noteUneven(s *session, plan balance.Plan, fill int, why string) {
	if len(plan.Cramped) > 0 {
		s.note("WARN: there is no room for an even share on %s, with disks at most %d %% full (--fill).", admin.BrokerList(plan.Cramped), fill)
	}
	if len(plan.Overfull) > 0 {
		s.note("WARN: disks stay over %d %% full on %s.", fill, admin.BrokerList(plan.Overfull))
	}
	if len(plan.Busy) > 0 {
		s.note("The bytes stored or led stay above 1.1 times an even share on %s. %s", admin.BrokerList(plan.Busy), why)
	}
}

// onFewerRacks returns the partitions that a plan takes off a rack although they keep their number of replicas.
func (p *placement) onFewerRacks(plan []balance.Move) (names []string) {
	rackOf := map[int32]string{}
	for _, broker := range p.brokers {
		rackOf[broker.ID] = broker.Rack
	}
	count := func(ids []int32) int {
		racks := map[string]bool{}
		for _, id := range ids {
			racks[rackOf[id]] = true
		}
		delete(racks, "") // of a broker that is down
		return len(racks)
	}
	for _, move := range plan {
		if len(move.To) >= len(move.From) && count(move.To) < count(move.From) {
			names = append(names, move.Of().String())
		}
	}
	return names
}

// movable returns the moves of partitions that have a leader to copy from, and an error for the others.
func (p *placement) movable(plan []balance.Move) ([]balance.Move, error) {
	var leaderless, unresponsive []string
	plan = slices.DeleteFunc(plan, func(move balance.Move) bool {
		switch leader := p.Topic(move.Topic).Partitions[move.Partition].Leader; {
		case leader < 0:
			leaderless = append(leaderless, move.Of().String())
		case p.Replaced(leader) != nil:
			unresponsive = append(unresponsive, move.Of().String())
		default:
			return false
		}
		return true
	})
	var stuck []error
	if len(leaderless) > 0 {
		stuck = append(stuck, fmt.Errorf("partitions without a leader cannot move: %s; start a broker that has their records", admin.Some(leaderless)))
	}
	if len(unresponsive) > 0 {
		stuck = append(stuck, fmt.Errorf("partitions with an unresponsive leader cannot move: %s; make it answer again", admin.Some(unresponsive)))
	}
	return plan, errors.Join(stuck...)
}
