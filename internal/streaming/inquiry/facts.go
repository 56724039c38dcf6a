package inquiry

import (
	"math"
	"time"

	"understudy/internal/streaming/cluster"
)

// Facts is what the controller knows of a partition without a leader.
type Facts struct {
	State cluster.PartitionState
	// Replicas has the assigned replicas in their order. After them come former ones that are in the ISR, or have answered.
	Replicas []Replica
	// Waited is the time since the inquiry began, or since the last replica returned.
	Waited time.Duration

	// MembersAway is set if no replica runs that is in the ISR or eligible. Every election is then unclean.
	MembersAway bool
	// KafkaWouldWait is set while a failed member would still have its session in Kafka, which then holds no unclean election.
	KafkaWouldWait bool
	// Restored is set if a broker's logs know later leader epochs than the ensemble: its data are from a backup.
	Restored bool
	// BelowStandbyFloor is set if clients may know later leader epochs from the cluster that this one has followed.
	BelowStandbyFloor bool
	// Strays are the logs of this partition on brokers that are no replicas, ordered by broker.
	Strays []Stray

	ReplicaWait time.Duration // understudy.election.replica.wait.ms
	WaitForAll  bool          // understudy.election.wait.for.all
	// Topic costs a read of the ensemble. It may be nil until Decide has returned the rule ReadTopic.
	Topic *Topic
}

// Topic has the settings of a topic that elections depend on.
type Topic struct {
	Unclean bool // unclean.leader.election.enable
	MinISR  int  // min.insync.replicas
	// Changed is the zxid of the last change of the topic's settings; 0 if there was none.
	Changed int64
}

// Presence is the state of a replica's broker.
type Presence uint8

const (
	Unregistered Presence = iota
	DiskFailed            // the replica's log directory has failed
	NotLive               // it is silent, stopping or refusing connections. Its process may still run, with every record
	Live
)

// Replica is one broker's part in a partition.
type Replica struct {
	ID       cluster.BrokerID
	Assigned bool
	Adding   bool // a move is adding it
	Presence Presence

	// These describe its registration, and are zero without one.
	Apache        bool // it is Apache's broker, which can only say how long its log is
	NewDisk       bool // it has started without any records
	RegisteredFor time.Duration

	Asked bool       // in this inquiry
	Log   *Log       // its last answer; nil: there is none
	Began EpochBegin // its last note
	// Answered is set if Log and Began are from its present registration.
	Answered bool
}

// Log is a replica's answer.
type Log struct {
	Start, End cluster.Offset
	LastEpoch  cluster.LeaderEpoch // of the last record
	Tail       cluster.LogTail
	// Process is the first registration of the process that has answered. A new session is no restart.
	Process cluster.BrokerEpoch

	Short     bool // the replica knows that committed records are missing
	OwnFolder bool // see cluster.OwnFolderTag
	CleanStop bool // see cluster.CleanStopTag
	// DamagedTo is the offset after the last damaged batch. It is not positive if there is none.
	DamagedTo cluster.Offset
}

// UnknownEnd is the End of a log on Apache's broker that may not describe the topic to the controller.
const UnknownEnd = cluster.Offset(math.MaxInt64)

// lostFolder reports whether the replica has come back without its log, as with another disk.
func (l *Log) lostFolder() bool { return l.Short && l.End <= 0 && !l.OwnFolder }

// lostEnd reports whether records are missing that no repair can bring back. Damaged batches are repaired from other logs.
func (l *Log) lostEnd() bool { return l.Short && l.DamagedTo <= 0 }

// EpochBegin is a replica's note of the last epoch that it has led. That epoch began at the offset Start, after a record
// of the epoch Before. Epoch is NoLeaderEpoch if the replica has no note.
type EpochBegin struct {
	Epoch, Before cluster.LeaderEpoch
	Start         cluster.Offset
}

// Stray is a log on a broker that is no replica.
type Stray struct {
	Broker    cluster.BrokerID
	LastEpoch cluster.LeaderEpoch
	End       cluster.Offset
}

// Decision is the outcome of an inquiry so far.
type Decision struct {
	Rule *Rule
	// Leader has the furthest log; NoBroker if no replica has answered. It is only elected if Rule.Elects.
	Leader cluster.BrokerID
	// Next is the state in which Leader leads. Its leader epoch is above all that the answers know.
	Next cluster.PartitionState
	// MovedTo has the brokers to which the partition has moved since a backup, for the rule MovedAway.
	MovedTo []cluster.BrokerID

	// The rest reports on the election of Leader. No decision depends on it.

	Loss           Loss
	Unanswered     []cluster.BrokerID  // the replicas that may have records which Leader lacks
	EffectiveEpoch cluster.LeaderEpoch // of Leader's log
	Undeleted      bool                // Leader has records that other replicas had deleted
	// Preserved is set if the whole ISR had stopped in order, and Leader has all its records.
	Preserved bool
	// Uncommitted has the replicas whose records beyond Leader's are proven never to have been committed.
	Uncommitted []cluster.BrokerID
}
