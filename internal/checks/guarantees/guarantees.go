// Package guarantees is docs/guarantees.md as one function. From the faults alone, Promise says which records of a
// partition may be lost, and when it must take writes. It knows nothing of how brokers achieve that, and imports none of
// their code. The simulator's enumeration and the judge of bench/mishap both use it.
package guarantees

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// The times of the page that no setting changes.
const (
	Failover         = time.Second
	HungDisk         = 2 * time.Second
	BrokenLinks      = 10 * time.Second
	SickMachine      = 15 * time.Second
	SickWait         = time.Second     // for an acknowledgement, after that
	EnsembleElection = time.Second     // on top, if the ensemble's leader fails, too
	LateBroker       = 3 * time.Second // on top, for a broker that may have answered late before
	LastMoments      = 50 * time.Millisecond
	AheadAfter       = 500 * time.Millisecond // of lag behind acks=1
	LastSecond       = time.Second
	Outlasting       = 1500 * time.Millisecond // failures that are so far apart have a known order

	// Forever is the end of what does not end.
	Forever = time.Duration(math.MaxInt64 / 4)
)

// Partition is a partition, and the cluster around it. Brokers are numbered from 1.
type Partition struct {
	Brokers    int
	Controller int   // before the first fault; 0: unknown
	Replicas   []int // the first one leads before the first fault
	MinInsync  int
	Flushed    bool // flush.messages=1
	Unclean    bool // unclean.leader.election.enable
	Acks1      bool // it also has producers with acks=1

	Session     time.Duration // until that of a silent broker has ended
	ReplicaWait time.Duration // understudy.election.replica.wait.ms
	CatchUp     time.Duration // until a broker that is back has connected, and copied what it lacks
	LagTime     time.Duration // replica.lag.time.max.ms
	LagMax      time.Duration // how far behind a follower is at most under the fault Lag
}

// Kind is what goes wrong.
type Kind string

// The faults of brokers.
const (
	Stop      Kind = "stop"
	Kill      Kind = "kill"
	PowerLoss Kind = "power"
	DiskLoss  Kind = "disk" // it is killed, and returns with an empty disk
	Freeze    Kind = "freeze"
	Hang      Kind = "hang"    // of its disk
	Isolation Kind = "isolate" // from other brokers and the ensemble
	Cut       Kind = "cut"     // of the link to Fault.Other
	Lag       Kind = "lag"     // records reach it late
	Slow      Kind = "slow"    // its machine is sick, but keeps no other broker waiting for a second
	Sick      Kind = "sick"    // its machine is sick, or only its link to Fault.Other; it can seem silent
)

// The faults of the ensemble. They have no broker.
const (
	EnsembleDown   Kind = "ensemble"
	EnsembleLeader Kind = "ensemble-leader" // fails, and a majority is left
)

// Ends reports whether a fault ends a broker's process.
func (k Kind) Ends() bool { return k == Stop || k == Kill || k.takesRecords() }

// Sickens reports whether a fault is that of a sick machine.
func (k Kind) Sickens() bool { return k == Slow || k == Sick }

// staysInSync reports whether a follower with this fault stays in the ISR.
func (k Kind) staysInSync() bool { return k == Lag || k == Slow }

func (k Kind) takesRecords() bool { return k == PowerLoss || k == DiskLoss }
func (k Kind) silences() bool     { return k == PowerLoss || k == Freeze || k == Hang || k == Isolation }
func (k Kind) disables() bool     { return k.Ends() || k.silences() }

// Span is a time from an arbitrary beginning. It includes From, and not To.
type Span struct{ From, To time.Duration }

// Has reports whether a moment is in the span.
func (s Span) Has(at time.Duration) bool { return s.From <= at && at < s.To }

// Overlaps reports whether two spans have a moment in common.
func (s Span) Overlaps(other Span) bool { return s.From < other.To && other.From < s.To }

// Fault lasts until it is repaired, and its broker runs.
type Fault struct {
	Kind          Kind
	Broker, Other int
	Span
}

func (f Fault) concerns(broker int) bool { return f.Broker == broker || f.Other == broker }

// Promises are the limits of what may happen. Everything else breaks the page.
type Promises struct {
	// Pauses are the times in which acks=all may fail. They can overlap. One that lasts Forever needs an operator.
	Pauses []Pause
	// AcksAll and Acks1 are the acknowledgements whose records may be lost.
	AcksAll, Acks1 Losses
}

// Promise returns what the page promises for a partition that was healthy before the first fault.
func Promise(p Partition, faults []Fault) Promises {
	h := history{Partition: p, faults: slices.SortedStableFunc(slices.Values(faults), func(a, b Fault) int { return cmp.Compare(a.From, b.From) })}
	h.findPauses()
	h.findSickPauses()
	return Promises{Pauses: h.pauses, AcksAll: h.lostCopies(p.MinInsync), Acks1: slices.Concat(h.lostCopies(1), h.uncopiedLosses())}
}

type history struct {
	Partition
	faults []Fault // by their beginnings
	pauses []Pause // the same
}

func (h *history) any(match func(Fault) bool) bool { return slices.ContainsFunc(h.faults, match) }

func (h *history) isReplica(broker int) bool { return slices.Contains(h.Replicas, broker) }

func (h *history) otherReplicas(broker int) []int {
	return those(h.Replicas, func(other int) bool { return other != broker })
}

// during reports whether a fault of a kind lasts at a moment.
func (h *history) during(kind Kind, at time.Duration) bool {
	return h.any(func(f Fault) bool { return f.Kind == kind && f.Has(at) })
}

// working returns the brokers that run and answer at a moment.
func (h *history) working(at time.Duration) (brokers []int) {
	for b := 1; b <= h.Brokers; b++ {
		if !h.any(func(f Fault) bool { return f.Broker == b && f.Kind.disables() && f.Has(at) }) {
			brokers = append(brokers, b)
		}
	}
	return brokers
}

// struckBy returns the replicas that have had a fault of one of these kinds up to a moment.
func (h *history) struckBy(at time.Duration, kinds ...Kind) []int {
	return those(h.Replicas, func(b int) bool {
		return h.any(func(f Fault) bool { return f.Broker == b && f.From <= at && slices.Contains(kinds, f.Kind) })
	})
}

func those[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !keep(one) })
}

func common(a, b []int) []int {
	return those(a, func(one int) bool { return slices.Contains(b, one) })
}
