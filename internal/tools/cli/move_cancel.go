package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/balance"
	"understudy/internal/tools/admin"
)

// cancelMoves looks again after it has taken moves back. Reading a placement takes a while, and a command or the controller
// that works through a plan begins more moves meanwhile.
func cancelMoves(ctx context.Context, s *session, topics []string) error {
	back := []balance.Move{}
	for looks := 1; ; looks++ {
		now, err := readPlacement(ctx, s, topics)
		if err != nil {
			return errors.Join(err, showSome(s, back))
		}
		_, done := assignments(back)
		now.moving = slices.DeleteFunc(now.moving, func(move balance.Move) bool { // a broker drops a copy between its disks later
			return done[move.Of()] != nil && slices.Equal(move.From, move.To)
		})
		more, needed, err := now.takeBack(ctx, s)
		settled := len(now.moving) == len(needed)
		if back = append(back, more...); err == nil && !settled && looks == plansMax {
			err = errors.New("new moves keep beginning: stop the command or the balancer that starts them, and repeat this command")
		}
		if err != nil {
			return errors.Join(err, showSome(s, back))
		}
		if settled {
			return errors.Join(awaitCancelled(ctx, s, back, needed), now.checkUnseenMoves())
		}
	}
}

// showSome shows the moves of a command that has failed, if there are any.
func showSome(s *session, moves []balance.Move) error {
	if len(moves) == 0 {
		return nil
	}
	return showMoves(s, moves)
}

// takeBack cancels the moves that run, except the needed ones, and returns their reversals.
func (p *placement) takeBack(ctx context.Context, s *session) (back []balance.Move, needed []string, err error) {
	if needed, err = p.neededMoves(ctx, s); err != nil {
		return nil, nil, err
	}
	cancelled, reordered := admin.Assignment{}, admin.Assignment{}
	for _, move := range p.moving {
		if slices.Contains(needed, move.Of().String()) {
			continue
		}
		reverse := balance.Move{Topic: move.Topic, Partition: move.Partition, From: move.To, To: p.restored(&move)}
		if !slices.Equal(reverse.To, move.From) {
			reordered[move.Of()] = reverse.To
		}
		for i, id := range reverse.To {
			if stored := p.storage.Replicas[move.Of()][id]; stored.Future != "" {
				reverse.SetDirectory(i, stored.Directory)
			}
		}
		// A move that was cancelled without a leader has the same origin and target, and further replicas.
		pending := len(p.Topic(move.Topic).Partitions[move.Partition].Replicas) > len(move.To)
		if back = append(back, reverse); pending || !slices.Equal(move.From, move.To) {
			cancelled[move.Of()] = nil
		}
	}
	failed, err := admin.Move(ctx, s.Client, cancelled)
	back = slices.DeleteFunc(back, func(move balance.Move) bool {
		ended := errors.Is(failed[move.Of()], kerr.NoReassignmentInProgress)
		if ended {
			s.note("The move of %s has ended before it could be cancelled.", move.Of())
			delete(failed, move.Of())
			delete(reordered, move.Of())
		}
		return ended
	})
	if err := errors.Join(joinRefusals(failed, err), admin.MoveDirectories(ctx, s.Client, back)); err != nil {
		return back, needed, err
	}
	return back, needed, alterMoves(ctx, s, reordered)
}

func awaitCancelled(ctx context.Context, s *session, back []balance.Move, needed []string) error {
	if err := showMoves(s, back); err != nil {
		return err
	}
	shown := newProgress(s, back)
	defer shown.end()
	err := shown.await(ctx, back)
	if err != nil {
		return err
	}
	if len(needed) > 0 {
		err = fmt.Errorf("%s would refuse records without the new replicas, so these moves continue: bring the old replicas in sync "+
			"first, or use kafka-reassign-partitions --cancel", admin.Some(needed))
	}
	topics := partitionsOf(back)
	return errors.Join(err, endLimits(ctx, s, &admin.Limiter{}, back, func(topic string) bool { return topics[topic] != nil }))
}

// neededMoves returns the partitions that have min.insync.replicas only with the replicas that their moves add.
func (p *placement) neededMoves(ctx context.Context, s *session) (names []string, err error) {
	minInSync := map[string]int{}
	for _, move := range p.moving {
		inSync := p.Topic(move.Topic).Partitions[move.Partition].InSync
		staying := len(slices.DeleteFunc(slices.Clone(inSync), func(id int32) bool { return !slices.Contains(move.From, id) }))
		if staying == len(inSync) {
			continue
		}
		if _, known := minInSync[move.Topic]; !known {
			topics, err := admin.DescribeTopics(ctx, s.Client, []string{move.Topic})
			if err != nil {
				return nil, err
			}
			if topics[0].Hidden != "" {
				s.note("WARN: topic %s may refuse records without the new replicas. Its min.insync.replicas is not known: %s", move.Topic, topics[0].Hidden)
			}
			minInSync[move.Topic] = max(topics[0].MinInSync, 1)
		}
		if least := min(minInSync[move.Topic], len(move.From)); staying < least && (staying == 0 || len(inSync) >= least) {
			names = append(names, move.Of().String())
		}
	}
	return names, nil
}
