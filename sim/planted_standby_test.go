//go:build mutation

package main

import "understudy/sim/mutant"

const inPlan = "internal/streaming/standby/plan/"

var standbyBugs = []mutant.Bug{
	{
		Name:    "a copy passes over a batch with one record",
		Edits:   when(inPlan+"copy.go", "list[0].LastOffset() < log.End", "list[0].LastOffset() <= log.End"),
		Caught:  []string{"copy-differs"},
		Because: "the standby lacks records",
	},
	{
		Name:    "a standby takes the records of producers",
		Edits:   when(inReplication+"append.go", "op.m.closed.Load() && cluster.RulesOf(h.tp.Topic).Copied()", "false"),
		Caught:  []string{"copy-differs", "both-writable"},
		Because: "they get offsets that the source gives to others",
	},
	{
		Name:    "a copy continues after a difference",
		Edits:   when(inPlan+"copy.go", `compared.Difference != ""`, "false"),
		Caught:  []string{"history-mixed", "switch-loses"},
		Because: "the standby has a log that the source has never had",
	},
	{
		Name:    "a copy deletes what it has committed",
		Edits:   expr(inPlan+"copy.go", "min(c.sourceStart, committed)", "committed"),
		Caught:  []string{"copy-deleted"},
		Because: "the standby lacks records that the source keeps",
	},
	{
		Name:    "a compacted copy may lag for any time",
		Edits:   when(inPlan+"copy.go", "c.mayMissDeletions(r, log, list)", "false"),
		Caught:  []string{"deletion-missed"},
		Test:    "internal/streaming/standby/plan.TestACopyContinuesOnlyItsOwnHistory",
		Because: "deleted keys return",
	},
	{
		Name:    "the floor ignores the source's epochs",
		Edits:   stmt(inPlan+"state.go", "return source + epochDistance", "return max(s.Floor, epochDistance)"),
		Caught:  []string{"epoch-below-source"},
		Because: "clients ignore the standby's metadata",
	},
	{
		Name:    "a switch is cancelled after the standby has opened",
		Edits:   always(inPlan+"steps.go", "case !s.Role.IsStandby() || s.Loss != nil:", "case !s.Role.IsStandby() && !planted(BUG) || s.Loss != nil:"),
		Caught:  []string{"both-writable"},
		Because: "the fence is lifted while clients write to the standby",
	},
	{
		Name:    "a switch does not wait for the last records",
		Edits:   when(inPlan+"steps.go", "p.Committed != end || p.End != end", "false"),
		Caught:  []string{"switch-loses", "switch-tears"},
		Because: "acknowledged records stay at the source",
	},
	{
		Name:    "a failover keeps the transactional ids",
		Edits:   when("internal/streaming/standby/leader.go", "r.tp.Topic == cluster.TransactionsTopic", "false"),
		Caught:  []string{"failover-commits"},
		Because: "producers commit transactions whose records are gone",
	},
	{
		Name:    "a failover leaves transactions open",
		Edits:   when(inPlan+"seal.go", "p.TxnFirstOffset != cluster.NoOffset", "false"),
		Caught:  []string{"takeover-stalls"},
		Because: "readers of committed records get no further",
	},
	{
		Name:    "a failover leaves no offsets out",
		Edits:   when(inPlan+"seal.go", "!tail.Internal && !hasGap", "false && hasGap"),
		Caught:  []string{"offset-reused", "takeover-refuses"},
		Because: "consumers skip new records, and producers are out of sequence",
	},
	{
		Name:    "a partition that was complete once has no lag",
		Edits:   always(inPlan+"status.go", "listedMs int64) *Status {", "listedMs int64) *Status {\nlistedMs = plantedOr(BUG, atMs, listedMs)", "atMs-p.LagMs", "atMs-plantedOr(BUG, 0, p.LagMs)"),
		Caught:  []string{"lag-understated", "failover-misses"},
		Because: "a failover loses records from before the time that it announces",
	},
}

// standbyProofs are those of the invariants that only this world checks.
var standbyProofs = map[string]string{
	"both-writable":      "a switch is cancelled after the standby has opened",
	"copy-deleted":       "a copy deletes what it has committed",
	"copy-differs":       "a copy passes over a batch with one record",
	"deletion-missed":    "a compacted copy may lag for any time",
	"epoch-below-source": "the floor ignores the source's epochs",
	"failover-commits":   "a failover keeps the transactional ids",
	"failover-misses":    "a partition that was complete once has no lag",
	"history-mixed":      "a copy continues after a difference",
	"lag-understated":    "a partition that was complete once has no lag",
	"offset-reused":      "a failover leaves no offsets out",
	"source-written":     "",
	"switch-doubles":     "sequences are not checked",
	"switch-loses":       "a switch does not wait for the last records",
	"switch-tears":       "a switch does not wait for the last records",
	"takeover-refuses":   "a failover leaves no offsets out",
	"takeover-stalls":    "a failover leaves transactions open",
}
