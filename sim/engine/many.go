package engine

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

// Report sums up many runs.
type Report struct {
	Runs, Steps int
	Counts      map[string]int
	Failures    []string // as they are printed, ordered by seed
	Excesses    []string // the reasons for which too many runs have ended early
}

func (r *Report) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%d seeds, %d failed, %d steps", r.Runs, len(r.Failures), r.Steps)
	for _, what := range slices.Sorted(maps.Keys(r.Counts)) {
		fmt.Fprintf(&out, ", %d %s", r.Counts[what], what)
	}
	return out.String()
}

// Many runs count seeds, several at a time. It stops after the first failure unless keepGoing is
// set.
func (w *World) Many(from uint64, count, workers int, scale float64, keepGoing bool) Report {
	type failed struct {
		seed uint64
		Result
	}
	var mu sync.Mutex
	var failures []failed
	report := Report{Counts: map[string]int{}}
	next := from
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for next != from+uint64(count) && (len(failures) == 0 || keepGoing) {
				seed := next
				next++
				mu.Unlock()
				result := w.Run(seed, Options{Scale: scale})
				mu.Lock()
				report.Runs++
				report.Steps += result.Steps
				for what, n := range result.Counts {
					report.Counts[what] += n
				}
				if result.Failure != nil {
					failures = append(failures, failed{seed, result})
				}
			}
		})
	}
	group.Wait()
	slices.SortFunc(failures, func(a, b failed) int { return cmp.Compare(a.seed, b.seed) })
	for _, f := range failures {
		report.Failures = append(report.Failures, w.Describe(f.seed, scale, f.Result))
	}
	report.Excesses = w.excesses(&report)
	return report
}

// excesses compares the early ends with their limits. Chance is allowed two more.
func (w *World) excesses(report *Report) (found []string) {
	for _, what := range slices.Sorted(maps.Keys(report.Counts)) {
		why, early := strings.CutPrefix(what, endedEarly)
		limit, known := w.EarlyEnds[why]
		if n := report.Counts[what]; early && (!known || n > 2+limit*report.Runs/1000) {
			found = append(found, fmt.Sprintf("too many early ends: %d of %d runs, and %d of 1000 may: %s", n, report.Runs, limit, why))
		}
	}
	return found
}

// Describe is the outcome of a run in words, with the commands that repeat a failure. Package
// mutant reads the first line.
func (w *World) Describe(seed uint64, scale float64, result Result) string {
	if result.Failure == nil {
		return fmt.Sprintf("seed %d commit %s: %d steps, all invariants held", seed, commit(), result.Steps)
	}
	command := fmt.Sprintf("go run ./sim -world %s -seed %d", w.Name, seed)
	if scale != 1 {
		command += fmt.Sprintf(" -scale %v", scale)
	}
	return fmt.Sprintf("seed %d commit %s: %v\n    %s\n    %s -shrink", seed, commit(), result.Failure, command, command)
}

var commit = sync.OnceValue(func() string {
	out, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
})
