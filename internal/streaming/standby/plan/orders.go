package plan

import "understudy/internal/streaming/cluster"

// OrderTag is a tagged field of DescribeCluster: an Order in the request, and an Answer in the response.
const OrderTag = 10040

// ClientID is the standby's at its source. Our brokers serve it batches as they are stored, and also when fenced.
const ClientID = "understudy-standby"

// Action is the kind of an Order.
type Action string

// The controller's broker carries out these orders of an operator.
const (
	ShowStatus Action = "status"
	Check      Action = "check"   // of Source, or else of the present one
	Follow     Action = "follow"  // Source, Rate, Force
	Begin      Action = "begin"   // a switch, with SelfFence; the answer has its number
	Advance    Action = "advance" // the switch with that number, after the operator's fence
	Cancel     Action = "cancel"  // the same; after it, the operator may lift the fence
	ShowLoss   Action = "loss"    // what a failover would give up
	Failover   Action = "failover"
	Reopen     Action = "reopen" // a fenced cluster
)

// Each broker carries out these.
const (
	ShowState Action = "state"
	ShowRole  Action = "role"   // as this broker knows it, without asking the ensemble; the answer has nothing else
	Verify    Action = "verify" // Partition, From
	Fence     Action = "fence"  // from a standby to its source: Standby, Switch; without a Switch, it changes nothing
	Unfence   Action = "unfence"
	Hold      Action = "hold"    // Command, Replaces: see Lease
	Release   Action = "release" // Command

	// From the controller's broker to the others.
	Describe Action = "describe" // the partitions that it leads, in the state of Version
	Reach    Action = "reach"    // whether it can connect to Source with SourceID, and has certificates for Hosts
	Inspect  Action = "inspect"  // whether its coordinators could read their topics, and would have the source's offsets
	Suspects Action = "suspects" // the transactions that are open, or have ended within WithinMs
	Name     Action = "name"     // the transactional ids of Producers, and the commits of Aborted within WithinMs
)

// Changes are the actions that can change a cluster's role.
var Changes = []Action{Follow, Advance, Cancel, Failover, Reopen, Fence, Unfence}

// OfController reports whether only the controller's broker takes the order.
func (a Action) OfController() bool {
	switch a {
	case ShowStatus, Check, Follow, Begin, Advance, Cancel, ShowLoss, Failover, Reopen:
		return true
	}
	return false
}

// Order is a request to one broker. The comments of the actions name their fields.
type Order struct {
	Action    Action                 `json:"action"`
	Source    string                 `json:"source,omitempty"`
	Rate      *int64                 `json:"rate,omitempty"`
	Force     bool                   `json:"force,omitempty"`
	WithCuts  bool                   `json:"with_cuts,omitempty"` // for any action
	SelfFence bool                   `json:"self_fence,omitempty"`
	SourceID  string                 `json:"source_id,omitempty"`
	Switch    int64                  `json:"switch,omitempty"`
	Standby   string                 `json:"standby,omitempty"`
	Version   int32                  `json:"version,omitempty"`
	Partition cluster.TopicPartition `json:"partition,omitzero"`
	From      cluster.Offset         `json:"from,omitempty"`
	WithinMs  int64                  `json:"within_ms,omitempty"`
	Hosts     []string               `json:"hosts,omitempty"`
	Command   int64                  `json:"command,omitempty"`
	Replaces  *Lease                 `json:"replaces,omitempty"`
	Producers []int64                `json:"producers,omitempty"`
	Aborted   []int64                `json:"aborted,omitempty"` // the producers that have an open transaction
}

// Answer is the result of an Order.
type Answer struct {
	Error string `json:"error,omitempty"`
	// Waiting says why the order is not done yet. The sender repeats it, at the broker that is responsible then.
	Waiting string `json:"waiting,omitempty"`
	State   State  `json:"state"`

	Status       *Status           `json:"status,omitempty"`
	Review       *Review           `json:"review,omitempty"`
	Loss         *Loss             `json:"loss,omitempty"`
	Cuts         Cuts              `json:"cuts,omitempty"` // after a failover
	Inspected    *Inspected        `json:"inspected,omitempty"`
	Lease        *Lease            `json:"lease,omitempty"` // after Hold, whoever has it
	Verified     *Verified         `json:"verified,omitempty"`
	Partitions   []Partition       `json:"partitions,omitempty"`
	Transactions []Transaction     `json:"transactions,omitempty"`
	Commits      []Commit          `json:"commits,omitempty"`
	Uncertified  []string          `json:"uncertified,omitempty"` // of Order.Hosts
	Limits       map[string]string `json:"limits,omitempty"`      // after Reach: see BrokerLimits
}

// Review is the result of a check.
type Review struct {
	SourceID   string `json:"source_id"`
	Brokers    int    `json:"brokers"`
	Topics     int    `json:"topics"`
	Partitions int    `json:"partitions"`
	SelfFence  bool   `json:"self_fence"`
	// Clients are the source's addresses that neither the copy nor its brokers use.
	Clients []string `json:"clients"`

	Refusals  []string `json:"refusals"`  // prevent following
	Obstacles []string `json:"obstacles"` // prevent a switch
	// Shortfalls are why the standby plainly cannot replace its source. They prevent a switch without --force.
	Shortfalls []string `json:"shortfalls,omitempty"`
	Warnings   []string `json:"warnings"`
}

// Inspected is the result of comparing the groups' offsets.
type Inspected struct {
	Difference string   `json:"difference,omitempty"`
	Unknown    string   `json:"unknown,omitempty"` // why some could not be compared this time
	Denied     []string `json:"denied,omitempty"`  // groups that the login may not describe
}

// Verified is the result of comparing a part of a partition.
type Verified struct {
	Next       cluster.Offset `json:"next"`
	Done       bool           `json:"done"`
	Records    int64          `json:"records"`          // that both sides have
	Tiered     int64          `json:"tiered,omitempty"` // offsets that are not on this broker's disk, and were passed over
	Difference string         `json:"difference,omitempty"`
}

// Partition is a leader's report.
type Partition struct {
	Topic       string              `json:"topic"`
	Number      int32               `json:"number"`
	Epoch       cluster.LeaderEpoch `json:"epoch"`
	Committed   cluster.Offset      `json:"committed"`
	End         cluster.Offset      `json:"end"`
	SourceStart cluster.Offset      `json:"source_start"`
	SourceEnd   cluster.Offset      `json:"source_end"` // NoOffset: not known
	LagMs       int64               `json:"lag_ms"`     // negative: not known

	Joined     bool   `json:"joined,omitempty"`     // the source is known to continue this log, or is assumed to
	Uncompared bool   `json:"uncompared,omitempty"` // it is assumed
	Stop       string `json:"stop,omitempty"`
	Failure    string `json:"failure,omitempty"` // of the last fetch or append
	Skipped    int64  `json:"skipped,omitempty"`
	Throttled  bool   `json:"throttled,omitempty"`   // by a quota of the source, recently
	LacksStart bool   `json:"lacks_start,omitempty"` // the source has records from before this log's start

	// These count after the role Following.
	Busy     bool  `json:"busy,omitempty"` // an append is in progress
	Sealed   bool  `json:"sealed,omitempty"`
	Producer int64 `json:"producer,omitempty"` // the highest id
}

// TP returns the partition's name.
func (p *Partition) TP() cluster.TopicPartition {
	return cluster.TopicPartition{Topic: p.Topic, Partition: p.Number}
}
