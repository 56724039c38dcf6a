package main

import (
	"context"
	"fmt"
	"time"

	"understudy/internal/tools/fleet"
)

// soaking returns a fault that consists of many: for a while, it kills, pauses or shuts down random
// servers. Half of the time, the next fault begins while the cluster still recovers from the last
// one.
func soaking(length time.Duration) *fault {
	shutdown := &fault{
		name: "shutdown", hold: killHold, repair: start,
		strike: func(ctx context.Context, s *stage) error { return s.victims.Stop(ctx) },
	}
	some := append([]*fault{shutdown}, processFaults...)
	return &fault{
		name: "soak", title: "random faults for " + length.String(), scope: both,
		strike: func(ctx context.Context, s *stage) error {
			count := 0
			for end := time.Now().Add(length); time.Now().Before(end); count++ {
				if s.random.IntN(2) == 0 {
					if err := s.settled(ctx, false); err != nil {
						return fmt.Errorf("after %d faults: %w", count, err)
					}
				}
				s.victims = s.anybody()
				f := some[s.random.IntN(len(some))]
				if err := f.strike(ctx, s); err != nil {
					return err
				}
				if err := fleet.Sleep(ctx, time.Duration(s.random.Int64N(int64(f.hold)))); err != nil {
					return err
				}
				if err := f.repair(ctx, s); err != nil {
					return fmt.Errorf("after %d faults, the last one %s: %w", count+1, f.title, err)
				}
			}
			s.note("%d faults", count)
			return nil
		},
	}
}

// anybody returns one or two random servers, or all.
func (s *stage) anybody() fleet.Nodes {
	all := s.Nodes()
	if s.random.IntN(10) == 0 {
		return all
	}
	s.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:1+s.random.IntN(2)]
}
