package streaming

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"understudy/internal/checks/guarantees"
	"understudy/sim/engine"
)

// Sequences plays every short sequence of faults, and holds the outcome to package guarantees. A seed is the number of a
// sequence. docs/internals/simulator.md says which there are.
var Sequences = engine.World{
	Name: "sequences",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) { play(r, sequences()[r.Seed%uint64(SequenceCount())]) },
}

// SickSequences is Sequences for those with a sick machine.
var SickSequences = engine.World{
	Name: "sick-sequences",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) { play(r, sickSequences()[r.Seed%uint64(SickSequenceCount())]) },
}

// SequenceCount returns how many seeds in a row play all sequences. Later seeds repeat them with other delays of messages.
func SequenceCount() int { return len(sequences()) }

// SickSequenceCount is the same for SickSequences.
func SickSequenceCount() int { return len(sickSequences()) }

// sequence is what happens to a cluster. Each topic has a partition on brokers 1, 2, 3, and one on 2, 1, 3.
type sequence struct {
	brokers   int
	saturated bool // all followers lag, all the time
	faults    []fault
	events    []event
}

// fault is one of a sequence.
type fault struct {
	guarantees.Fault
	ailment *ailment // of the kinds Slow and Sick
}

// controller returns the first one.
func (s sequence) controller() int {
	if s.brokers == 4 {
		return 4
	}
	return 1
}

// event begins or ends a fault. Then time passes.
type event struct {
	fault int
	ends  bool
	then  gap
}

// gap lies between the timers that matter.
type gap uint8

const (
	moment  gap = iota // before a silence is noticed, and before records are fsynced
	while              // after those, and before a session ends
	age                // after the ends of sessions, the waits for missing replicas, and with a cut link, the lag time
	finding            // until a broker is called sick, so that its handover has just begun; at most a cure
	cure               // the time after which a sick machine must no longer matter
)

func (s sequence) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d brokers", s.brokers)
	if s.saturated {
		text.WriteString(", saturated")
	}
	for _, e := range s.events {
		f := s.faults[e.fault]
		if text.WriteString("; "); e.ends {
			text.WriteString("end of ")
		}
		name := string(f.Kind)
		if f.ailment != nil {
			name = f.ailment.name + " at"
		}
		if fmt.Fprintf(&text, "%s %d", name, f.Broker); f.Other != 0 {
			fmt.Fprintf(&text, "-%d", f.Other)
		}
		text.WriteString([...]string{", a moment", ", a while", ", an age", ", until it is found", ", 15 s"}[e.then])
	}
	return text.String()
}

var (
	sequences     = sync.OnceValue(func() []sequence { return numbered(pairs(3), pairs(4), triples(3), triples(4)) })
	sickSequences = sync.OnceValue(func() []sequence { return numbered(sickPairs(3), sickPairs(4)) })
)

// numbered shuffles the sequences, so that any range of seeds is a sample of all.
func numbered(lists ...[]sequence) []sequence {
	all := slices.DeleteFunc(slices.Concat(lists...), sequence.mirrored)
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// mirrored reports whether the exchange of brokers 1 and 2 gives an equal sequence that is kept.
func (s sequence) mirrored() bool {
	at := slices.IndexFunc(s.faults, func(f fault) bool { return f.Broker <= 2 && f.Other != 2 })
	return s.brokers == 4 && at >= 0 && s.faults[at].Broker == 2
}

// graveKinds end a process, or isolate it.
var graveKinds = []guarantees.Kind{guarantees.Stop, guarantees.Kill, guarantees.PowerLoss, guarantees.DiskLoss, guarantees.Isolation}

func singleFaults(brokers int) (all []guarantees.Fault) {
	for b := 1; b <= brokers; b++ {
		for _, kind := range append([]guarantees.Kind{guarantees.Freeze, guarantees.Lag}, graveKinds...) {
			if b <= 3 || kind != guarantees.Lag { // broker 4 follows nothing
				all = append(all, guarantees.Fault{Kind: kind, Broker: b})
			}
		}
		for other := b + 1; other <= brokers; other++ {
			all = append(all, guarantees.Fault{Kind: guarantees.Cut, Broker: b, Other: other})
		}
	}
	return all
}

func pairs(brokers int) (all []sequence) {
	for _, a := range singleFaults(brokers) {
		for _, b := range singleFaults(brokers) {
			add := func(saturated bool, events ...event) {
				all = append(all, sequence{brokers, saturated, []fault{{Fault: a}, {Fault: b}}, events})
			}
			for _, lasts := range []gap{while, age} {
				add(false, event{0, false, lasts}, event{0, true, moment}, event{1, false, lasts}, event{1, true, age})
				if !canOverlap(a, b) {
					continue
				}
				for first := range 2 {
					for between := range age + 1 {
						add(false, event{0, false, between}, event{1, false, lasts}, event{first, true, lasts}, event{1 - first, true, age})
					}
				}
				if a.Kind != guarantees.Lag && b.Kind != guarantees.Lag {
					add(true, event{0, false, moment}, event{1, false, lasts}, event{0, true, while}, event{1, true, age})
				}
			}
		}
	}
	return all
}

// sickFaults returns the ailments of machines, and among three brokers, those of one direction of a link.
func sickFaults(brokers int) (all []fault) {
	for b := 1; b <= brokers; b++ {
		for _, a := range ailments {
			if brokers == 3 || !a.variant {
				all = append(all, fault{guarantees.Fault{Kind: a.kind(), Broker: b}, a})
			}
		}
		for other := 1; other <= brokers && brokers == 3; other++ {
			if link := (guarantees.Fault{Kind: guarantees.Sick, Broker: b, Other: other}); other != b {
				all = append(all, fault{link, lossOutwards}, fault{link, narrowUplink})
			}
		}
	}
	return all
}

// sickPairs have an ailment, and any other fault. They last long, so they have few shapes.
func sickPairs(brokers int) (all []sequence) {
	sick := sickFaults(brokers)
	for i, a := range sick {
		add := func(b fault, events ...event) { all = append(all, sequence{brokers, false, []fault{a, b}, events}) }
		for _, other := range singleFaults(brokers) {
			b := fault{Fault: other}
			add(b, event{0, false, finding}, event{1, false, while}, event{1, true, while}, event{0, true, age})
			if a.Other != 0 { // no broker is found sick for it
				continue
			}
			add(b, event{0, false, cure}, event{1, false, age}, event{0, true, age}, event{1, true, age})
			add(b, event{1, false, moment}, event{0, false, finding}, event{1, true, while}, event{0, true, age})
			add(b, event{0, false, finding}, event{0, true, while}, event{1, false, age}, event{1, true, age})
		}
		for _, b := range sick[i+1:] {
			if brokers == 3 && !b.ailment.variant {
				add(b, event{0, false, moment}, event{1, false, finding}, event{0, true, while}, event{1, true, age})
			}
		}
	}
	return all
}

// canOverlap reports whether the second fault can begin while the first lasts. A process that has ended can still lose
// its machine's power or disk. A frozen one takes no SIGTERM.
func canOverlap(first, second guarantees.Fault) bool {
	switch {
	case first == second:
		return false
	case first.Broker != second.Broker, second.Kind == guarantees.Cut:
		return true
	case first.Kind == guarantees.Freeze:
		return second.Kind != guarantees.Stop
	case first.Kind.Ends():
		return !slices.Contains([]guarantees.Kind{guarantees.Stop, guarantees.Kill, guarantees.Freeze}, second.Kind)
	}
	return true
}

var orders = [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// triples strike each replica once.
func triples(brokers int) (all []sequence) {
	kinds := len(graveKinds)
	for choice := range kinds * kinds * kinds {
		for _, victims := range orders {
			var faults []fault
			for i, kind := range []int{choice % kinds, choice / kinds % kinds, choice / kinds / kinds} {
				faults = append(faults, fault{Fault: guarantees.Fault{Kind: graveKinds[kind], Broker: victims[i] + 1}})
			}
			for _, back := range orders {
				for _, gaps := range [][2]gap{{moment, moment}, {while, moment}, {while, while}, {age, age}} {
					all = append(all, sequence{brokers, false, faults, []event{
						{0, false, gaps[0]}, {1, false, gaps[1]}, {2, false, while},
						{back[0], true, age}, {back[1], true, age}, {back[2], true, age},
					}})
				}
			}
		}
	}
	return all
}
