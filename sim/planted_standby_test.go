//go:build mutation

package main

import "understudy/sim/mutant"

var standbyBugs = []mutant.Bug{
	{
		Name:    "a switch does not fence an understudy source",
		Edits:   when("internal/streaming/standby/takeover.go", "!slices.Equal(a.fenced, view.BrokerIDs())", "false"),
		Proves:  []string{"both-writable"},
		Because: "both clusters take records",
	},
	{
		Name:    "a copy deletes what it has committed",
		Edits:   expr(inPlan+"copy.go", "min(c.sourceStart, committed)", "committed"),
		Proves:  []string{"copy-deleted"},
		Because: "the standby lacks records that the source keeps",
	},
	{
		Name:    "a copy passes over a batch with one record",
		Edits:   when(inPlan+"copy.go", "list[0].LastOffset() < log.End", "list[0].LastOffset() <= log.End"),
		Proves:  []string{"copy-differs"},
		Because: "the standby lacks records",
	},
	{
		Name:    "a compacted copy may lag for any time",
		Edits:   when(inPlan+"copy.go", "c.mayMissDeletions(r, log, list)", "false"),
		Proves:  []string{"deletion-missed"},
		Because: "deleted keys return",
	},
	{
		Name:    "the floor ignores the source's epochs",
		Edits:   stmt(inPlan+"state.go", "return source + epochDistance", "return max(s.Floor, epochDistance)"),
		Proves:  []string{"epoch-below-source"},
		Because: "clients ignore the standby's metadata",
	},
	{
		Name:    "a failover keeps the transactional ids",
		Edits:   expr("internal/streaming/standby/leader.go", "lifecycle.EncodeKey(id)", `lifecycle.EncodeKey(id + "-")`),
		Proves:  []string{"failover-commits"},
		Because: "producers commit transactions whose records are gone",
	},
	{
		Name:    "a failover leaves transactions open",
		Edits:   when(inPlan+"seal.go", "p.TxnFirstOffset != cluster.NoOffset", "false"),
		Proves:  []string{"failover-hangs"},
		Because: "readers of committed records get no further",
	},
	{
		Name:    "a partition that was complete once has no lag",
		Edits:   always(inPlan+"status.go", "listedMs int64) *Status {", "listedMs int64) *Status {\nlistedMs = plantedOr(BUG, atMs, listedMs)", "atMs-p.LagMs", "atMs-plantedOr(BUG, 0, p.LagMs)"),
		Proves:  []string{"failover-misses", "lag-understated"},
		Because: "a failover loses records from before the time that it announces",
	},
	{
		Name:    "a failover's time ignores the commits that wait for markers",
		Edits:   expr("internal/streaming/standby/takeover.go", "known.Commits", "known.Commits[:0]"),
		Proves:  []string{"failover-tears"},
		Because: "it aborts a transaction that was committed before the time that it announces",
	},
	{
		Name:    "a copy continues after a difference",
		Edits:   when(inPlan+"copy.go", `compared.Difference != ""`, "false"),
		Proves:  []string{"history-mixed"},
		Because: "the standby has a log that the source has never had",
	},
	{
		Name:    "producers may skip no sequence after a failover",
		Edits:   when(inPlan+"state.go", "s.Loss == nil || s.Role.IsStandby()", "true"),
		Proves:  []string{"takeover-refuses"},
		Because: "those whose last batches are lost are out of sequence",
	},
	{
		Name:    "a failover names the source's ends as its cuts",
		Edits:   expr("internal/streaming/standby/cuts.go", "p.Report.End", "p.Report.SourceEnd"),
		Proves:  []string{"cut-wrong"},
		Because: "applications that continue there skip new records",
	},
	{
		Name: "a copy gives producers other ids",
		Edits: append(when(inPlan+"copy.go", `compared.Difference != ""`, "false"), stmt(inPlan+"copy.go", "c.hear(r.Asked)",
			"c.hear(r.Asked)\nfor _, b := range list {\nif b.ProducerID() >= 0 && !b.Transactional() {\n"+
				"b.SetProducer(b.ProducerID()+1<<30, 0, b.BaseSequence())\nb.RenewCRC()\n}\n}")...),
		Proves:  []string{"switch-doubles"},
		Because: "a batch that is sent again after a switch is stored twice",
	},
	{
		Name: "a switch does not wait for the last records",
		Edits: append(when("internal/streaming/standby/takeover.go", "!state.Switching && state.Loss == nil", "false"),
			always(inPlan+"steps.go", `case p.Stop != "":`, "case planted(BUG):\ncase p.Stop != \"\":")...),
		Proves:  []string{"switch-loses", "switch-tears"},
		Because: "acknowledged records stay at the source",
	},
	{
		Name:    "a halted standby keeps its epochs",
		Edits:   stmt("internal/streaming/standby/standby.go", "s.SetFloor(next.Floor)", "if next.Role == plan.Following {\ns.SetFloor(next.Floor)\n}"),
		Proves:  []string{"takeover-stalls"},
		Because: "it never takes over",
	},
}
