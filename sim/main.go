// Command sim runs simulated clusters with faults, and checks invariants all the time. Its worlds are
// brokers with their clients (streaming), whose zones fail (guarantees) or with tiered storage (tiering),
// a cluster that follows another (standby), transactions in a power failure (orphans), clusters that grow old (aging),
// and an ensemble of coordinators. A seed determines the whole run.
//
//	go run ./sim -seeds 1000                          many runs of all worlds; prints failed seeds
//	go run ./sim -enumerate                           every short sequence of faults (the world sequences)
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
	"time"

	"understudy/sim/coordination"
	"understudy/sim/engine"
	"understudy/sim/streaming"
)

var worlds = []*engine.World{&streaming.World, &streaming.Guarantees, &streaming.Large, &streaming.Sequences, &streaming.Tiering, &streaming.Standby, &streaming.Orphans, &streaming.Aging, &coordination.World}

func main() {
	seed := flag.Uint64("seed", 0, "run this seed, and print its trace")
	shrink := flag.Bool("shrink", false, "with -seed: look for a short schedule that breaks the same invariant, and print its trace")
	seeds := flag.Int("seeds", 0, "run this many seeds")
	from := flag.Uint64("from", uint64(time.Now().UnixNano())%1_000_000_000, "the first of -seeds")
	name := flag.String("world", "", "streaming, guarantees, large, sequences, tiering, standby, orphans, aging, coordination or all; default: streaming with -seed, all with -seeds")
	workers := flag.Int("workers", 2, "how many runs at the same time")
	scale := flag.Float64("scale", 1, "how long a run is")
	keepGoing := flag.Bool("keep-going", false, "run all seeds even if some fail")
	only := flag.String("only", "", "mute all invariants but this one")
	enumerate := flag.Bool("enumerate", false, "play every short sequence of faults")
	part := flag.String("part", "1/1", "with -enumerate: I/N plays only the I-th of N parts")
	flag.Parse()
	if *enumerate {
		first, end, err := share(*part, streaming.SequenceCount())
		if err != nil {
			fmt.Fprintln(os.Stderr, "sim:", err)
			os.Exit(2)
		}
		*name, *from, *seeds, *keepGoing = streaming.Sequences.Name, uint64(first), end-first, true
		debug.SetGCPercent(800) // a run keeps little, and allocates much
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
			began := time.Now()
			report := world.Many(*from, *seeds, *workers, *scale, *keepGoing)
			faults := slices.Concat(report.Failures, report.Excesses)
			for _, failure := range faults {
				fmt.Println(failure)
			}
			fmt.Printf("%s from %d: %v, %v\n", world.Name, *from, &report, time.Since(began).Round(time.Millisecond))
			ok = ok && len(faults) == 0
		default:
			ok = one(world, *seed, *scale, *shrink) && ok
		}
	}
	if !known {
		fmt.Fprintf(os.Stderr, "sim: there is no world %q: -world is streaming, guarantees, large, sequences, tiering, standby, orphans, aging, coordination or all\n", *name)
		os.Exit(2)
	}
	if !ok {
		os.Exit(1)
	}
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
