//go:build mutation

package main

import (
	"slices"

	"understudy/sim/mutant"
)

// Each of these bugs needs several particular faults in a particular order.
var sequenceBugs = []mutant.Bug{
	{
		Name:    "an eligible replica proves nothing",
		Edits:   when(inInquiry+"decide.go", "r.end() >= list.MinEnd", "true"),
		Proves:  []string{"committed-lost"},
		Because: "it may have lost its last second with its power",
	},
	{
		Name:    "the order of failures is ignored",
		Edits:   when(inHealth+"order.go", "w.lasted >= settled", "false"),
		Proves:  []string{"committed-lost"},
		Because: "a replica that has lost power leads while the one that outlasted it is missing",
	},
	{
		Name: "acks=1 ignores eligible replicas",
		Edits: slices.Concat(
			when(inPartition+"eligible.go", "r.role == Leader && r.eligible.Any()", "false"),
			when(inPartition+"eligible.go", "r.eligible.aloneTo > r.highWatermark", "false"),
		),
		Proves:  []string{"acks-1-lost"},
		Because: "one is elected while the leader acknowledges behind a cut",
	},
	{
		Name:    "a leader that is ahead stays for ever",
		Edits:   when(inController+"ahead.go", "p.isAhead() && !over", "p.isAhead()"),
		Proves:  []string{"writes-pause"},
		Because: "its session does not end if only its links are broken",
	},
	{
		Name: "a stop drains only what the broker led at first",
		Edits: slices.Concat(
			when(inController+"handover.go", "slices.ContainsFunc(parts(), missed)", "false"),
			when(inReplication+"roles.go", "!wasLeader && m.leaving.Load()", "false"),
		),
		Proves:  []string{"acks-1-lost"},
		Because: "another broker that stops hands a partition to it",
	},
	{
		Name:    "an early election takes every replica for in sync",
		Edits:   stmt(inController+"early.go", "p.early = true", "p.early = true; p.state.ISR = p.assignment.Replicas"),
		Proves:  []string{"committed-lost"},
		Because: "a new controller elects one that lacks records, before it has read the other partitions",
	},
}
