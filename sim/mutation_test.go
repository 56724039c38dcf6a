//go:build mutation

package main

import (
	"maps"
	"slices"
	"testing"

	"understudy/sim/mutant"
)

// Folders with planted bugs.
const (
	inPartition   = "internal/streaming/partition/"
	inReplication = "internal/streaming/replication/"
	inLog         = "internal/streaming/commitlog/"
	inController  = "internal/streaming/controller/"
	inGroup       = "internal/streaming/group/"
	inHost        = "internal/streaming/statemachine/host/"
	inTxn         = "internal/streaming/txn/"
	inBroker      = "internal/streaming/broker/"
	inTiering     = "internal/streaming/tiering/"

	inEnsemble = "internal/coordination/ensemble/"
	inWal      = "internal/coordination/wal/"
	inServer   = "internal/coordination/zkserver/"
	inZnode    = "internal/coordination/znode/"
	inWatch    = "internal/coordination/watch/"
	inSession  = "internal/coordination/session/"
)

// TestMutations plants bugs into the product, one at a time, and fails unless the simulator or
// a named test finds each. See package mutant and docs/internals/simulator.md.
func TestMutations(t *testing.T) {
	proofs, variants := maps.Clone(streamingProofs), map[string]string{
		"futile-failover": "machines", "writes-pause": "guarantees", "acks-1-lost": "guarantees", "acks-1-paced": "guarantees",
		"local-delete-early": "tiering", "retention-early": "tiering", "waits-for-store": "tiering", "tier-backlog": "tiering",
	}
	for invariant, bug := range standbyProofs {
		proofs[invariant], variants[invariant] = bug, "standby"
	}
	mutant.Catch(t, "..", "testdata/caught.txt",
		mutant.List{World: "streaming", Proofs: proofs, Variants: variants, Bugs: slices.Concat(streamingBugs, moreStreamingBugs, noteBugs,
			storageBugs, transactionBugs, consumerBugs, compactionBugs, accidentBugs, witnessBugs, loopBugs, bluntStreamingBugs)},
		mutant.List{World: "standby", Bugs: standbyBugs},
		mutant.List{World: "guarantees", Bugs: guaranteeBugs},
		mutant.List{World: "machines", Bugs: machineBugs},
		mutant.List{World: "disks", Bugs: diskBugs},
		mutant.List{World: "tiering", Bugs: tieringBugs},
		mutant.List{World: "coordination", Proofs: coordinationProofs, Bugs: slices.Concat(coordinationBugs, moreCoordinationBugs,
			memberBugs, bluntCoordinationBugs)})
}

// The helpers name the file, the text in it, and the text that replaces it.

// when replaces a boolean expression.
func when(file, old, new string) []mutant.Edit { return edit(file, old, new, mutant.Condition) }

// expr replaces an expression without effects.
func expr(file, old, new string) []mutant.Edit { return edit(file, old, new, mutant.Value) }

// stmt replaces whole statements.
func stmt(file, old, new string) []mutant.Edit { return edit(file, old, new, mutant.Statement) }

func edit(file, old, new string, kind mutant.Kind) []mutant.Edit {
	return []mutant.Edit{{File: file, Old: old, New: new, Kind: kind}}
}

// call replaces an expression of a type that has effects.
func call(file, typ, old, new string) []mutant.Edit {
	return []mutant.Edit{{File: file, Old: old, New: new, Kind: mutant.Effect, Type: typ}}
}

// always replaces texts whatever the bug; planted(BUG) in a new text selects the bug. It takes
// pairs of texts.
func always(file string, texts ...string) (edits []mutant.Edit) {
	for i := 0; i < len(texts); i += 2 {
		edits = append(edits, edit(file, texts[i], texts[i+1], mutant.Always)...)
	}
	return edits
}
