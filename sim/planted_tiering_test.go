//go:build mutation

package main

import "understudy/sim/mutant"

var tieringBugs = []mutant.Bug{
	{
		Name:    "a copy is finished although the store has refused it",
		Edits:   when(inTiering+"copy.go", "err != nil || sealed.Changed()", "sealed.Changed()"),
		Proves:  []string{"local-delete-early"},
		Because: "local segments go while the store lacks their records",
	},
	{
		Name:    "a start takes the local start for the log start",
		Edits:   stmt(inLog+"layout/start.go", "p.LogStart = min(d.remoteStart(), p.LocalStart)", ""),
		Proves:  []string{"retention-early"},
		Because: "the broker deletes all remote records when it leads",
	},
	{
		Name:    "copying ends with its first failure",
		Edits:   when(inTiering+"copy.go", "!p.log.Config().Tiered", "!p.log.Config().Tiered || len(p.failedCopies) > 0"),
		Proves:  []string{"tier-backlog"},
		Because: "the disks fill after an outage of the store",
	},
	{
		Name:    "a fetch with remote records holds back the local ones",
		Edits:   expr(inReplication+"fetch.go", "max(op.request.MinBytes, 1)", "1 << 20"),
		Proves:  []string{"waits-for-store"},
		Because: "a slow store delays the consumers of other partitions",
	},
}
