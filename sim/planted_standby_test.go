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
		Name:    "a switch does not fence an understudy source",
		Edits:   when("internal/streaming/standby/takeover.go", "!slices.Equal(a.fenced, view.BrokerIDs())", "false"),
		Caught:  []string{"both-writable"},
		Because: "both clusters take records",
	},
	{
		Name:    "a cancelled switch can continue",
		Edits:   stmt(inPlan+"steps.go", "s.Role, s.Switching = Following, false", "s.Role = Following"),
		Test:    "internal/streaming/standby/plan.TestNoOrderOfOrdersOpensBothSides",
		Because: "a late order opens the standby after the fence was lifted",
	},
	{
		Name: "a copy gives producers other ids",
		Edits: append(when(inPlan+"copy.go", `compared.Difference != ""`, "false"), stmt(inPlan+"copy.go", "c.note(r.End, r.Asked)",
			"c.note(r.End, r.Asked)\nfor _, b := range list {\nif b.ProducerID() >= 0 && !b.Transactional() {\n"+
				"b.SetProducer(b.ProducerID()+1<<30, 0, b.BaseSequence())\nb.RenewCRC()\n}\n}")...),
		Caught:  []string{"copy-differs"},
		Because: "a batch that is sent again after a switch is stored twice",
	},
	{
		Name: "a switch does not wait for the last records",
		Edits: append(when("internal/streaming/standby/takeover.go", "!state.Switching && state.Loss == nil", "false"),
			always(inPlan+"steps.go", `case p.Stop != "":`, "case planted(BUG):\ncase p.Stop != \"\":")...),
		Caught:  []string{"switch-loses", "switch-tears", "takeover-refuses"},
		Because: "acknowledged records stay at the source",
	},
	{
		Name:    "a switch believes one broker of the source",
		Edits:   when("internal/streaming/standby/source/source.go", "!other.equals(view)", "other == nil"),
		Test:    "internal/streaming/standby/source.TestABrokerThatWasReplacedIsFoundOut",
		Because: "a replaced leader names an end before the records that its successor has acknowledged",
	},
	{
		Name:    "a halted standby keeps its epochs",
		Edits:   stmt("internal/streaming/standby/standby.go", "s.SetFloor(next.Floor)", "if next.Role == plan.Following {\ns.SetFloor(next.Floor)\n}"),
		Caught:  []string{"takeover-stalls"},
		Because: "it never takes over",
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
		Caught:  []string{"failover-hangs"},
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
	"both-writable":      "a switch does not fence an understudy source",
	"copy-deleted":       "a copy deletes what it has committed",
	"copy-differs":       "a copy passes over a batch with one record",
	"deletion-missed":    "a compacted copy may lag for any time",
	"epoch-below-source": "the floor ignores the source's epochs",
	"failover-commits":   "a failover keeps the transactional ids",
	"failover-hangs":     "a failover leaves transactions open",
	"failover-misses":    "a partition that was complete once has no lag",
	"history-mixed":      "a copy continues after a difference",
	"lag-understated":    "a partition that was complete once has no lag",
	"offset-reused":      "a failover leaves no offsets out",
	"source-written":     "",
	"switch-doubles":     "a copy gives producers other ids",
	"switch-loses":       "a switch does not wait for the last records",
	"switch-tears":       "a switch does not wait for the last records",
	"takeover-refuses":   "a failover leaves no offsets out",
	"takeover-stalls":    "a halted standby keeps its epochs",
}
