// Package plan has the decisions of a standby: what a partition takes from its source, what follows from the source's
// metadata, and the steps of a switch or a failover. Its types are also what a standby stores, and what its brokers and
// commands tell each other, in JSON.
//
// The package is deterministic. Package standby reads, writes and waits for it.
package plan

import (
	"encoding/json"
	"fmt"

	"understudy/internal/streaming/cluster"
)

// Role is what a whole cluster does.
//
//	Active → Following ⇄ Halted → Active      a switch
//	         Following → Halted → Sealing → Active      a failover
//	Active ⇄ Fenced → Following      the source of a switch
type Role string

const (
	Active    Role = "active"    // serves clients
	Following Role = "following" // only the copy writes
	Halted    Role = "halted"    // nothing writes, and the leader epochs rise
	Sealing   Role = "sealing"   // leaders end what the lost source has left open
	Fenced    Role = "fenced"    // a standby is taking over, or has taken over
)

// IsStandby reports whether the cluster has a source, and has not taken over yet.
func (r Role) IsStandby() bool { return r == Following || r == Halted || r == Sealing }

// State is the one znode that decides a cluster's role. Each change is conditional on the znode's version. So an order
// that comes late, or from a replaced controller, changes nothing.
type State struct {
	Format int  `json:"version"`
	Role   Role `json:"role"`

	Source   string   `json:"source,omitempty"` // addresses, or the path of a file on each broker; never a secret
	SourceID string   `json:"source_id,omitempty"`
	SinceMs  int64    `json:"since_ms,omitempty"` // when following began
	Rate     int64    `json:"rate,omitempty"`     // bytes per second; 0: no limit
	Brokers  []Broker `json:"brokers,omitempty"`  // get the replicas of new topics if too few brokers are alive
	// Returned means that the source took over from this cluster in a switch, so the logs here are its history.
	Returned bool `json:"returned,omitempty"`

	// Floor is below all leader epochs here, and above the source's. Clients ignore metadata with an epoch below one that
	// they know, and some commit no offset with such an epoch.
	Floor cluster.LeaderEpoch `json:"floor,omitempty"`
	// Promotion is the Floor with which the cluster last took over. A consumer's earlier epoch may be the source's.
	Promotion cluster.LeaderEpoch `json:"promotion,omitempty"`

	Switch    int64 `json:"switch,omitempty"` // the number of the latest attempt; they grow
	Switching bool  `json:"switching,omitempty"`
	SelfFence bool  `json:"self_fence,omitempty"` // the source fences itself
	Loss      *Loss `json:"loss,omitempty"`       // from the beginning of a failover

	// FencedBy is the cluster id of the last standby that has ordered or lifted a fence, in its attempt Fence.
	FencedBy string `json:"fenced_by,omitempty"`
	Fence    int64  `json:"fence,omitempty"`
	FencedMs int64  `json:"fenced_ms,omitempty"`
}

// Mirrors reports whether another cluster decides the settings of topics, and where their logs begin. That ends when a failover
// begins: its followers may need room.
func (s *State) Mirrors() bool { return s.Role == Fenced || (s.Role.IsStandby() && s.Loss == nil) }

// Failover returns Promotion if the cluster has taken over in a failover, and otherwise 0.
func (s *State) Failover() cluster.LeaderEpoch {
	if s.Loss == nil || s.Role.IsStandby() {
		return 0
	}
	return s.Promotion
}

// Broker is one of the standby's.
type Broker struct {
	ID   cluster.BrokerID `json:"id"`
	Rack string           `json:"rack,omitempty"`
}

// Loss is what a failover gives up.
type Loss struct {
	// CompleteMs is the time before which all records are here, and no commit is torn; 0: there is no such time.
	CompleteMs int64 `json:"complete_ms"`
	Behind     int64 `json:"behind"` // the most offsets that a partition is known to lack
	// Torn has the first TornMax of TornCount transactions that may be visible in only some of their partitions.
	Torn      []Transaction `json:"torn,omitempty"`
	TornCount int           `json:"torn_count"`
}

// TornMax keeps the state far below the size that a znode can have.
const TornMax = 300

// Transaction is the latest one of a producer.
type Transaction struct {
	ID         string   `json:"id"` // "": not known
	ProducerID int64    `json:"producer_id"`
	Open       []string `json:"open,omitempty"`  // partitions in which the failover aborts it
	Ended      []string `json:"ended,omitempty"` // partitions that got a marker while others may have lagged
	More       int      `json:"more,omitempty"`  // partitions that these lists leave out
}

const stateFormat = 1

// DecodeState reads the znode. A cluster without one is active.
func DecodeState(data []byte) (State, error) {
	s := State{Format: stateFormat, Role: Active}
	if data == nil {
		return s, nil
	}
	s = State{}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, err
	}
	if s.Format != stateFormat || !s.Role.IsStandby() && s.Role != Active && s.Role != Fenced {
		return s, fmt.Errorf("version %d with the role %q is not known", s.Format, s.Role)
	}
	return s, nil
}

// Note is what a standby stores about one topic.
type Note struct {
	SinceMs  int64           `json:"since_ms"`  // State.SinceMs; with another one, the note is void
	SourceID cluster.TopicID `json:"source_id"` // zero: the source has no topic ids
	BeganMs  int64           `json:"began_ms"`  // of its first copy
	Proof                    // it may be older than the latest one
	Young    bool            `json:"young,omitempty"` // the source had no such topic at CompleteMs
	Stops    map[int32]Stop  `json:"stops,omitempty"`
	Skipped  map[int32]int64 `json:"skipped,omitempty"` // offsets that the source deleted before they were copied
	// Local and Replicas are the standby's own choices, which a new copy keeps.
	Local    map[string]string `json:"local,omitempty"`
	Replicas int               `json:"replicas,omitempty"`
	// Cuts has, by partition, where the copy has ended in a failover. An entry never changes.
	Cuts []cluster.Offset `json:"cuts,omitempty"`
}

// Stop is why a partition takes no records. The zero value means that it does.
type Stop struct {
	Cause string `json:"cause"`
	// Final stops need a new copy. Others end if the source shows the last batch again: it may have been a replaced leader
	// that answered.
	Final bool `json:"final,omitempty"`
}

// NotCompared is the stop of a log that was there before following began.
var NotCompared = Stop{Cause: "it was here before, and the source has not shown the same last records"}

// Each takeover uses up leader epochs. These distances leave room for over 15,000 switches, or 3,000 failovers.
const (
	epochDistance = 1 << 13 // of Floor from the source's epochs
	haltDistance  = 1 << 14 // is above all epochs that elections can reach while a halt is being written
	lostDistance  = 1 << 17 // is added in a failover: the source may have had elections that we have not seen
)

// FloorAbove returns the floor for the highest leader epoch of the source.
func (s *State) FloorAbove(source cluster.LeaderEpoch) cluster.LeaderEpoch {
	if source.Plausible() && source+epochDistance/2 >= s.Floor {
		return source + epochDistance
	}
	return s.Floor
}
