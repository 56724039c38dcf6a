// Package admission decides whether the state of a leader lets it take an append, or delays or refuses it. Handlers check
// permissions and quotas. The log checks the records, their sequence numbers, and whether its disk has room for them.
//
// An append meets these functions in turn: Receive, Arrive, Order, Write, Confirm (only with acks=1) and Answer. Each takes facts,
// and returns the verdict of the first rule that applies. Package replication gathers the facts, and owns the locks and
// timers. Each rule has the name of its metric, and quotes the sentence of docs/guarantees.md that needs it.
// TestEachRuleIsNeeded switches off each rule in turn, and names the test that then fails.
package admission

import (
	"math"
	"time"
)

// Rule is a reason to delay or refuse an append.
type Rule struct {
	Name    string // the label of its metric
	Promise string // from docs/guarantees.md
}

var rules []*Rule

func rule(name, promise string) *Rule {
	rules = append(rules, &Rule{name, promise})
	return rules[len(rules)-1]
}

// Rules returns all rules. The caller must not change them.
func Rules() []*Rule { return rules }

// Several rules keep these promises.
const (
	onceAndInOrder = "*All* means every acknowledged record, once and in order."
	survivesDisks  = "a loss of power or disk on fewer than `min.insync.replicas` brokers"
	asApache       = "it loses or doubles no more"
	lastMoments    = "its last 50 ms, plus the new leader's lag"
)

// The rules, in the order in which an append first meets them.
var (
	SlowDisk = rule("slow_disk", "Brokers fsync every record within a second.")

	AfterPause  = rule("after_pause", asApache)
	DiskFailed  = rule("disk_failed", survivesDisks)
	Replaced    = rule("replaced", "a machine dies, freezes or loses its network | all | 1 s")
	SessionLost = rule("session_lost", lastMoments)
	Stopping    = rule("stopping", asApache)
	OutOfOrder  = rule("out_of_order", onceAndInOrder)

	NotLeader      = rule("not_leader", onceAndInOrder)
	Handover       = rule("handover", "`acks=1` | a [planned handover]")
	Restoring      = rule("restoring", onceAndInOrder)
	StaleCopy      = rule("stale_copy", "every copied record is the source's")
	Standby        = rule("standby", "the clusters are never both writable")
	FollowersFull  = rule("followers_full", asApache)
	TooFewReplicas = rule("too_few_replicas", survivesDisks)

	EligibleReplica = rule("eligible_replica", "`acks=1` also waits until the controller has ended their eligibility")
	InDoubt         = rule("in_doubt", lastMoments)
	UnheardFollower = rule("unheard_follower", "it is isolated together with a follower, for less than 20 s | its last second")
	Unconfirmed     = rule("unconfirmed", "`acks=1` waits while no follower confirms")
	FollowersLag    = rule("followers_lag", lastMoments)
)

// Verdict is what happens to an append. The zero value lets it continue.
type Verdict struct {
	Rule *Rule // nil exactly if Err and Wait are zero
	// Err refuses the append.
	Err error
	// Wait is the longest delay: of the refusal, or without one, until the append continues or is judged again.
	Wait time.Duration
}

// forTheRight is a Wait that ends when the right to lead has returned, or is no longer expected to.
const forTheRight = time.Duration(math.MaxInt64)

func (r *Rule) refuses(err error) Verdict         { return Verdict{Rule: r, Err: err} }
func (r *Rule) delays(wait time.Duration) Verdict { return Verdict{Rule: r, Wait: wait} }
