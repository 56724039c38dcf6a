package cli

import (
	"context"
	"slices"

	"understudy/internal/streaming/balance"
	"understudy/internal/tools/admin"
)

// limit limits moves, and names the operator's limits that it meets.
func (m *mover) limit(ctx context.Context, s *session, moves []balance.Move) error {
	lower, replaced := m.limiter.Lower.String(), m.limiter.Replaced.String()
	err := m.limiter.Limit(ctx, s.Client, moves)
	if now := m.limiter.Lower.String(); now != lower {
		s.note(`The limits of replication that are set for %s apply instead of --limit. "understudy config unset" removes them.`, now)
	}
	if now := m.limiter.Replaced.String(); now != replaced {
		s.note("WARN: until this command ends, it replaces the limits of replication that are set for %s.", now)
	}
	return err
}

// limitAgain limits all moves of the topics of some that have just begun, if some are another command's. It may have
// written the same lists at the same time, and the last one to start sees all moves.
func (m *mover) limitAgain(ctx context.Context, s *session, begun, earlier []balance.Move) error {
	running, err := admin.ListMoves(ctx, s.Client)
	topics := partitionsOf(begun)
	_, own := assignments(slices.Concat(earlier, begun))
	var moves []balance.Move
	for _, move := range running {
		if topics[move.Topic] != nil {
			moves = append(moves, balance.Move{Topic: move.Topic, Partition: move.Partition, From: move.Origin(), To: move.Target()})
		}
	}
	if !slices.ContainsFunc(moves, func(move balance.Move) bool { return !slices.Equal(move.To, own[move.Of()]) }) {
		return err
	}
	return m.limit(ctx, s, moves)
}

// endLimits is called when moves have ended. See admin.Limiter.End for adopts.
func endLimits(ctx context.Context, s *session, limiter *admin.Limiter, ended []balance.Move, adopts func(topic string) bool) error {
	var result admin.EndedLimits
	err := s.outlast(ctx, func() (err error) {
		result, err = limiter.End(ctx, s.Client, s.to, ended, adopts)
		return err
	})
	moved := partitionsOf(ended)
	if idle := slices.DeleteFunc(result.Adopted, func(topic string) bool { return moved[topic] != nil }); len(idle) > 0 {
		s.note("The limits that another tool has set for earlier moves of topic %s are removed.", admin.Some(idle))
	}
	if limits := result.Kept.String(); limits != "" {
		s.note(`An operator or another tool has set them, so these limits stay: %s. "understudy config unset" removes them.`, limits)
	}
	if result.Moving {
		s.note(`Partitions still move, so the limits stay. "understudy partition wait" removes them.`)
	} else if result.Why != nil {
		s.note(`WARN: a broker that is down keeps its limits, if it has any. When %s runs again, "understudy partition wait" removes them. `+
			"The coordinators cannot do it now: %v", admin.BrokerList(result.Stopped), result.Why)
	}
	return err
}
