// Command sim runs simulated clusters with faults, and checks invariants all the time. Its worlds are
// brokers with their clients (streaming), whose zones fail (guarantees) or with tiered storage (tiering),
// a cluster that follows another (standby), transactions in a power failure (orphans), clusters that grow old (aging),
// with a sick machine (sickness) or only slow (false-alarms), and an ensemble of coordinators. A seed determines the whole run.
//
//	go run ./sim -seeds 1000                          many runs of all worlds; prints failed seeds
//	go run ./sim -enumerate                           every short sequence of faults (sequences, sick-sequences)
//	go run ./sim -world streaming -seed N             one run, with its trace
//	go run ./sim -world streaming -seed N -shrink     a shorter run that fails in the same way
//
// Each world is a package, whose comment says what is real, which faults there are, and which
// invariants are checked. Both run on package engine. docs/internals/simulator.md says how to add a
// fault, an invariant or a planted bug.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"understudy/sim/coordination"
	"understudy/sim/engine"
	"understudy/sim/streaming"
)

var worlds = []*engine.World{
	&streaming.World, &streaming.Guarantees, &streaming.Large, &streaming.Sequences, &streaming.SickSequences,
	&streaming.Sickness, &streaming.FalseAlarms, &streaming.Tiering, &streaming.Standby, &streaming.Orphans, &streaming.Aging, &coordination.World,
}

func worldNames() string {
	var names []string
	for _, world := range worlds {
		names = append(names, world.Name)
	}
	return strings.Join(names, ", ") + " or all"
}

func main() {
	seed := flag.Uint64("seed", 0, "run this seed, and print its trace")
	shrink := flag.Bool("shrink", false, "with -seed: look for a short schedule that breaks the same invariant, and print its trace")
	seeds := flag.Int("seeds", 0, "run this many seeds")
	from := flag.Uint64("from", uint64(time.Now().UnixNano())%1_000_000_000, "the first of -seeds")
	name := flag.String("world", "", worldNames()+"; default: streaming with -seed, all with -seeds")
	workers := flag.Int("workers", 2, "how many runs at the same time")
	scale := flag.Float64("scale", 1, "how long a run is")
	keepGoing := flag.Bool("keep-going", false, "run all seeds even if some fail")
	only := flag.String("only", "", "mute all invariants but this one")
	enumerate := flag.Bool("enumerate", false, "play every short sequence of faults")
	part := flag.String("part", "1/1", "with -enumerate: I/N plays only the I-th of N parts")
	flag.Parse()
	if *enumerate {
		os.Exit(playAll(*name, *part, *only, *workers))
	}
	if *name == "" {
		*name = "streaming"
		if *seeds > 0 {
			*name = "all"
		}
	}
	known, ok := false, true
	for _, world := range worlds {
		if *name != world.Name && *name != "all" {
			continue
		}
		known, world.Only = true, *only
		switch {
		case *seeds > 0:
			ok = many(world, *from, *seeds, *workers, *scale, *keepGoing) && ok
		default:
			ok = one(world, *seed, *scale, *shrink) && ok
		}
	}
	if !known {
		fmt.Fprintf(os.Stderr, "sim: there is no world %q: -world is %s\n", *name, worldNames())
		os.Exit(2)
	}
	if !ok {
		os.Exit(1)
	}
}

// many runs seeds, and prints the failures and the totals.
func many(world *engine.World, from uint64, seeds, workers int, scale float64, keepGoing bool) (ok bool) {
	began := time.Now()
	report := world.Many(from, seeds, workers, scale, keepGoing)
	faults := slices.Concat(report.Failures, report.Excesses)
	for _, failure := range faults {
		fmt.Println(failure)
	}
	fmt.Printf("%s from %d: %v, %v\n", world.Name, from, &report, time.Since(began).Round(time.Millisecond))
	return len(faults) == 0
}

// playAll plays a part of the sequences of both worlds, or of the named one. It returns the exit status.
func playAll(name, part, only string, workers int) (status int) {
	debug.SetGCPercent(800) // a run keeps little, and allocates much
	if !slices.Contains([]string{"", "all", streaming.Sequences.Name, streaming.SickSequences.Name}, name) {
		fmt.Fprintf(os.Stderr, "sim: -enumerate has the worlds sequences and sick-sequences, and not %q\n", name)
		return 2
	}
	counts := []int{streaming.SequenceCount(), streaming.SickSequenceCount()}
	for i, world := range []*engine.World{&streaming.Sequences, &streaming.SickSequences} {
		if name != "" && name != "all" && name != world.Name {
			continue
		}
		first, end, err := share(part, counts[i])
		if err != nil {
			fmt.Fprintln(os.Stderr, "sim:", err)
			return 2
		}
		if world.Only = only; !many(world, uint64(first), end-first, workers, 1, true) {
			status = 1
		}
	}
	return status
}

// share returns the numbers below count that belong to a part.
func share(part string, count int) (first, end int, err error) {
	var i, n int
	if _, err := fmt.Sscanf(part+"\n", "%d/%d\n", &i, &n); err != nil || i < 1 || i > n || n > count {
		return 0, 0, fmt.Errorf("-part is %q, and must be I/N with 1 <= I <= N <= %d", part, count)
	}
	return (i - 1) * count / n, i * count / n, nil
}

// one runs a seed and prints its trace.
func one(world *engine.World, seed uint64, scale float64, shrink bool) (ok bool) {
	out := bufio.NewWriterSize(os.Stdout, 1<<20)
	defer func() { _ = out.Flush() }()
	if shrink && world.Shrink(seed, scale, out) {
		return false
	}
	options := engine.Options{Scale: scale}
	if !shrink {
		options.Trace = out
	}
	result := world.Run(seed, options)
	fmt.Fprintln(out, world.Describe(seed, scale, result))
	return result.Failure == nil
}
