package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"golang.org/x/sync/errgroup"
)

var errWorse = errors.New("understudy breaks a guarantee, or is worse than Apache's servers")

// comparison runs schedules on both sides, and prints the verdicts.
type comparison struct {
	job                      job // what all jobs share
	lazy                     bool
	parallel, parallelApache int
	graded                   [broken + 1][]string // the names of the schedules
	played                   int                  // on Apache's servers
}

// run plays a schedule once more, and alone, if only a stall of the machine has prevented its verdict.
func (c *comparison) run(ctx context.Context, schedules []*schedule) error {
	fmt.Printf("ours is %s\nb is a broker, z a member of the ensemble; a record to each partition every %v; figures of the worst partition\n", c.job.Program, sendEvery)
	stalled := c.round(ctx, schedules, "")
	c.parallel = 1
	c.round(ctx, stalled, "-again")
	fmt.Printf("\n%d schedules, %d of them twice after a stall; %d runs on Apache's servers\n", len(schedules), len(stalled), c.played)
	for g, names := range c.graded {
		fmt.Printf("%-10v %3d %v\n", grade(g), len(names), names)
	}
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted; the schedules that are not listed have no verdict")
	case len(c.graded[worse])+len(c.graded[broken]) > 0:
		return errWorse
	case len(c.graded[undecided]) > 0:
		return errors.New("some schedules have no verdict")
	}
	return nil
}

// round begins with all our clusters, because JVMs next to them would be a mishap of its own. The first round, which
// has no suffix for its folders, returns the schedules to repeat.
func (c *comparison) round(ctx context.Context, schedules []*schedule, suffix string) (stalled []*schedule) {
	conclude := func(s *schedule, ours, apache *outcome) {
		v := judge(s, ours, apache)
		if v.repeatable() && suffix == "" {
			stalled = append(stalled, s)
		} else {
			c.graded[v.grade] = append(c.graded[v.grade], s.name)
		}
		report(s, v, ours, apache)
	}
	ours := map[*schedule]*outcome{}
	var open []*schedule
	c.each(ctx, schedules, "understudy"+suffix, c.job.Program, c.parallel, func(s *schedule, o *outcome) {
		v := judge(s, o, nil)
		if o.Error != "" || c.lazy && v.grade != worse {
			conclude(s, o, nil)
			return
		}
		fmt.Printf("%s: waits for Apache's side; ours %s\n", s.name, o.describe(s))
		v.printReasons()
		ours[s], open = o, append(open, s)
	})
	c.played += len(open)
	c.each(ctx, open, "apache"+suffix, "", c.parallelApache, func(s *schedule, o *outcome) { conclude(s, ours[s], o) })
	return stalled
}

// each plays schedules on one side. The calls of done do not overlap.
func (c *comparison) each(ctx context.Context, schedules []*schedule, side, program string, parallel int, done func(*schedule, *outcome)) {
	var jobs errgroup.Group
	var mu sync.Mutex
	jobs.SetLimit(parallel)
	for _, s := range schedules {
		j := c.job
		j.Schedule, j.Program, j.Dir = s.name, program, filepath.Join(j.Dir, s.name, side)
		jobs.Go(func() error {
			if o := j.run(ctx); ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				done(s, o)
			}
			return nil
		})
	}
	_ = jobs.Wait() // errors are part of the outcomes
}

func report(s *schedule, v verdict, ours, apache *outcome) {
	fmt.Printf("%s: %v\n    %v\n    ours:   %s\n", s.name, v.grade, s, ours.describe(s))
	if apache != nil {
		fmt.Println("    Apache:", apache.describe(s))
	}
	v.printReasons()
}

func (v verdict) printReasons() {
	for _, reason := range v.reasons {
		fmt.Println("   ", reason)
	}
}
