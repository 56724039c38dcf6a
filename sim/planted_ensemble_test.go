//go:build mutation

package main

import (
	"slices"

	"understudy/sim/mutant"
)

// ruleBugs break the rule for the ensemble in ARCHITECTURE.md.
var ruleBugs = []mutant.Bug{
	{
		Name: "a right is revoked by what a lagging member has",
		Edits: slices.Concat(
			when(inRegistry+"views.go", "r.synced == nil", "true"),
			call(inBroker+"api/29_acls.go", "error", "store.VoidPendingACLs(ctx)", "nil")),
		Proves:  []string{"change-lost"},
		Because: "the broker finds no such right, and answers with success",
	},
	{
		Name:    "a change does not depend on its generation",
		Edits:   expr(inRegistry+"change.go", "results[0].Stat.Version", "AnyVersion"),
		Proves:  []string{"change-undone"},
		Because: "a grant that has timed out arrives after the revocation",
	},
	{
		Name:    "a new topic's settings are read without a sync",
		Edits:   when(inReplication+"roles.go", "w.m.config.SyncEnsemble != nil", "false"),
		Proves:  []string{"default-settings"},
		Because: "a broker whose member lags gives the logs its defaults",
	},
	{
		Name:    "only the first notification of a change counts",
		Edits:   expr(inRegistry+"notifications.go", "c.next.Load() < end", "c.next.Load() < min(end, 1)"),
		Proves:  []string{"change-unapplied"},
		Because: "the brokers keep old settings and quotas",
	},
	{
		Name:    "a controller's requests have no fence",
		Edits:   when(inBroker+"api/permission.go", "api.controller", "false"),
		Proves:  []string{"unfenced-write"},
		Because: "a replaced controller deletes a topic that may have been created again",
	},
	{
		Name:    "each read of a request syncs",
		Edits:   when(inRegistry+"views.go", "r.synced.Load()", "false"),
		Proves:  []string{"syncs-per-request"},
		Because: "a request for many topics times out",
	},
}
