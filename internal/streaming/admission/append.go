package admission

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/refusal"
)

// Request is what the rules need of an append.
type Request struct {
	Acks   int16
	Writer Writer
}

// Values of Request.Acks.
const (
	AcksNone   int16 = 0
	AcksLeader int16 = 1
	AcksAll    int16 = -1
)

// Writer is who appends.
type Writer uint8

const (
	Broker Writer = iota // a coordinator. It may hold locks, so it never waits for the right to lead
	Client
	Copy // of a standby
)

// Receive takes the pause that the disks of a request ask for.
func Receive(backpressure time.Duration) Verdict {
	if backpressure > 0 {
		return SlowDisk.delays(backpressure)
	}
	return Verdict{}
}

// Arriving has the facts that need no lock of the partition.
type Arriving struct {
	Request
	DiskFailed   bool
	HasRight     bool // the session in which the broker got its role is known to live
	RightReturns bool // it is not, but should be in a moment
	Standing     cluster.Standing
	StandsAside  bool // another broker may lead by now; only if Standing is Isolated or Excluded
	Ending       bool // the broker is about to close
}

// Arrive decides whether an append gets to its partition.
func Arrive(f Arriving) Verdict {
	// No producer repeats a record with acks=0. A refusal would lose it even if this broker stays the leader.
	repeated := f.Acks != AcksNone
	switch {
	case f.RightReturns && f.Writer == Client: // records that are written and then refused would be doubled
		return AfterPause.delays(forTheRight)
	case f.DiskFailed:
		return DiskFailed.refuses(kerr.KafkaStorageError)
	case f.StandsAside && (repeated || f.Standing != cluster.Isolated):
		return Replaced.refuses(kerr.NotLeaderForPartition)
	case !f.HasRight:
		return SessionLost.refuses(kerr.NotLeaderForPartition)
	case f.Ending && f.Writer == Client && repeated: // the records in the log are answered first
		return Stopping.refuses(kerr.NotLeaderForPartition)
	}
	return Verdict{}
}

// Ordering has the facts about an idempotent producer's earlier batches.
type Ordering struct {
	Refused       error // why one was refused that has not been stored since; nil: there is none
	KnownProducer bool  // the log checks its sequence
	Closed        bool  // as in Writing; the earlier batches have then gone to another cluster
}

// Order decides whether a batch would overtake a refused one.
func Order(f Ordering) Verdict {
	if f.Refused != nil && !f.KnownProducer && !f.Closed {
		return OutOfOrder.refuses(f.Refused)
	}
	return Verdict{}
}

// Writing has the facts of a partition whose role cannot change until the append is in the log.
type Writing struct {
	Request
	Deleted, DiskFailed bool

	Idempotent bool // the next leader recognises a repetition of the records

	Leads     bool
	Draining  bool // for a planned election; implies Leads
	Restoring bool // the log has yet to continue after its copies in tiered storage

	Closed  bool // the cluster is a standby, or fenced
	Copied  bool // a standby copies the topic; set only with Closed
	InEpoch bool // a Copy was made for the present leader epoch

	FollowersFull  bool // most replicas have no room, and one of those is in the ISR
	EnoughReplicas bool // the ISR has min.insync.replicas
	AwaitsSilent   bool // it would have them in Kafka, which has not noticed their silence yet

	HasEligible bool           // as in Confirming
	Status      *health.Status // needed only with HasEligible
}

// ErrClosed refuses a write to a standby or a fenced cluster. Producers retry, so one that arrives early in a switch
// loses nothing.
var ErrClosed = refusal.New(kerr.NotEnoughReplicas, `This cluster takes no writes: it is a standby, or fenced. See "understudy standby status".`)

// drainRetry lets a few retries outlast a long drain: some producers give a record up after three within 0.3 s. It also
// delays the later responses on the producer's connection.
const drainRetry = 2 * time.Second

// Write decides whether an append goes into the log.
func Write(f Writing) Verdict {
	switch {
	case f.Deleted:
		return NotLeader.refuses(kerr.UnknownTopicOrPartition)
	case f.DiskFailed:
		return DiskFailed.refuses(kerr.KafkaStorageError)
	case !f.Leads:
		return NotLeader.refuses(kerr.NotLeaderForPartition)
	case f.Draining && f.harmedByElection():
		return Verdict{Rule: Handover, Err: kerr.NotLeaderForPartition, Wait: drainRetry}
	case f.Restoring:
		return Restoring.refuses(kerr.NotLeaderForPartition)
	case f.Writer == Copy && (!f.Closed || !f.InEpoch):
		return StaleCopy.refuses(kerr.NotLeaderForPartition)
	case f.Writer != Copy && f.Copied:
		return Standby.refuses(ErrClosed)
	case f.Writer != Broker && f.FollowersFull: // requests would time out, and the leader would store every retry
		return FollowersFull.refuses(kerr.NotEnoughReplicas)
	case f.Acks == AcksAll && !f.EnoughReplicas && !f.AwaitsSilent:
		return TooFewReplicas.refuses(kerr.NotEnoughReplicas)
	case f.Acks == AcksLeader && f.HasEligible && !mayReachController(f.Status): // Confirm would wait in vain, and retries be stored
		return EligibleReplica.refuses(kerr.NotEnoughReplicas)
	}
	return Verdict{}
}

// harmedByElection reports whether an election before the commit would lose the records, or have them stored twice. A refusal
// would lose records with acks=0 for certain.
func (f *Writing) harmedByElection() bool {
	mayBeLost := f.Acks == AcksLeader
	mayBeDoubled := f.Acks == AcksAll && !f.Idempotent
	return f.Writer == Client && (mayBeLost || mayBeDoubled)
}

func mayReachController(s *health.Status) bool { return s.Standing == cluster.Trusted || s.Unopposed }

// Answering has the facts at the moment in which an acknowledgement would leave. They are those of Arriving.
type Answering struct {
	Request
	DiskFailed, HasRight, RightReturns bool
}

// Answer decides whether an acknowledgement leaves.
func Answer(f Answering) Verdict {
	switch {
	case f.DiskFailed: // the high watermark counts the leader among the replicas that have the records
		return DiskFailed.refuses(kerr.KafkaStorageError)
	case f.RightReturns && f.Writer == Client: // a refusal would double the records
		return AfterPause.delays(forTheRight)
	case !f.HasRight:
		return SessionLost.refuses(kerr.NotLeaderForPartition)
	}
	return Verdict{}
}
