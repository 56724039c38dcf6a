package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/balance"
	"understudy/internal/tools/admin"
)

// checkKeptCopies returns an error if a plan would leave behind the only copy of records that a partition has lost.
func (p *placement) checkKeptCopies(ctx context.Context, s *session, plan []balance.Move) error {
	copies, silent := admin.KeptCopies(ctx, s.Client)
	warnOfSilent(s, slices.DeleteFunc(silent, func(id int32) bool {
		return !slices.ContainsFunc(plan, func(move balance.Move) bool { return slices.Contains(move.From, id) && !slices.Contains(move.To, id) })
	}))
	var refusals []error
	for _, kept := range copies {
		if !slices.ContainsFunc(plan, func(move balance.Move) bool {
			return move.Of() == kept.Partition && p.assigns(kept) && !slices.Contains(move.To, kept.Broker)
		}) {
			continue
		}
		if kept.Doubtful { // any kill can leave such a copy; it matters after an election that may have lost records
			state, err := p.readReports(ctx, s)
			if err != nil {
				return err
			}
			if !slices.Contains(state.LostByElections(kept.Broker), kept.Partition.String()) {
				if state.ReportsErr != nil {
					s.note("WARN: %s on broker %d may have the only copy of acknowledged records, and stays behind. "+
						"The coordinators know that, and could not be asked: %v", kept.Path, kept.Broker, state.ReportsErr)
				}
				continue
			}
		}
		refusals = append(refusals, fmt.Errorf("the move of %s would leave behind the only copy of acknowledged records, %s on broker %d: "+
			"first move that folder out of the log directory, or delete it", kept.Partition, kept.Path, kept.Broker))
	}
	return errors.Join(refusals...)
}

func warnOfSilent(s *session, silent []int32) {
	if len(silent) > 0 {
		s.note("WARN: there is no answer from %s, which may keep the only copy of lost records. Keep the disks until doctor has checked them.",
			admin.BrokerList(silent))
	}
}

// assigns reports whether a copy is on a broker that has a replica of its partition.
func (p *placement) assigns(kept admin.KeptCopy) bool {
	return p.Assigns(&admin.Folder{Broker: kept.Broker, Topic: kept.Partition.Topic, Partition: kept.Partition.Partition})
}

// warnOfKeptCopies names the copies that are left on retired brokers. These first get time to ask the leaders.
func warnOfKeptCopies(ctx context.Context, s *session, retired []int32) {
	var copies []admin.KeptCopy
	var silent []int32
	for began := time.Now(); ; {
		copies, silent = admin.KeptCopies(ctx, s.Client)
		copies = slices.DeleteFunc(copies, func(kept admin.KeptCopy) bool { return !slices.Contains(retired, kept.Broker) })
		undecided := slices.ContainsFunc(copies, func(kept admin.KeptCopy) bool { return kept.Doubtful })
		if !undecided || time.Since(began) > learning || untilNextPoll(ctx) != nil {
			break
		}
	}
	warnOfSilent(s, slices.DeleteFunc(silent, func(id int32) bool { return !slices.Contains(retired, id) }))
	var unconfirmed []string
	for _, kept := range copies {
		where := fmt.Sprintf("%s on broker %d", kept.Path, kept.Broker)
		if kept.Doubtful {
			unconfirmed = append(unconfirmed, where)
		} else {
			s.note("WARN: %s may have the only copy of acknowledged records. Keep that folder.", where)
		}
	}
	if len(unconfirmed) > 0 {
		s.note("WARN: former replicas are not deleted yet: %s. Keep the disks until doctor has checked them.", admin.Some(unconfirmed))
	}
}
