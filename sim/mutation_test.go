//go:build mutation

package main

import (
	"testing"

	"understudy/sim/mutant"
)

// Folders with planted bugs.
const (
	inPartition   = "internal/streaming/partition/"
	inReplication = "internal/streaming/replication/"
	inAdmission   = "internal/streaming/admission/"
	inLog         = "internal/streaming/commitlog/"
	inController  = "internal/streaming/controller/"
	inInquiry     = "internal/streaming/inquiry/"
	inGroup       = "internal/streaming/group/"
	inHost        = "internal/streaming/statemachine/host/"
	inTxn         = "internal/streaming/txn/"
	inRegistry    = "internal/streaming/registry/"
	inBroker      = "internal/streaming/broker/"
	inCompaction  = "internal/streaming/compaction/"
	inHealth      = "internal/streaming/health/"
	inPlan        = "internal/streaming/standby/plan/"
	inTiering     = "internal/streaming/tiering/"

	inEnsemble = "internal/coordination/ensemble/"
	inWal      = "internal/coordination/wal/"
	inServer   = "internal/coordination/zkserver/"
	inZnode    = "internal/coordination/znode/"
	inWatch    = "internal/coordination/watch/"
	inSession  = "internal/coordination/session/"
)

// TestMutations shows that each invariant can fail, with a bug that it plants into the product.
// See package mutant and docs/internals/simulator.md.
func TestMutations(t *testing.T) {
	mutant.Catch(t, "..", "testdata/caught.txt",
		mutant.List{Package: "streaming", World: "streaming", Bugs: streamingBugs},
		mutant.List{Package: "streaming", World: "standby", Bugs: standbyBugs, Unproved: []string{"source-written"}},
		mutant.List{Package: "streaming", World: "guarantees", Bugs: guaranteeBugs},
		mutant.List{Package: "streaming", World: "streaming", Bugs: machineBugs},
		mutant.List{Package: "streaming", World: "streaming", Bugs: ruleBugs},
		mutant.List{Package: "streaming", World: "sickness", Bugs: sicknessBugs},
		mutant.List{Package: "streaming", World: "false-alarms", Bugs: falseAlarmBugs},
		mutant.List{Package: "streaming", World: "tiering", Bugs: tieringBugs},
		mutant.List{Package: "streaming", World: "orphans", Bugs: orphanBugs},
		mutant.List{Package: "streaming", World: "aging", Bugs: agingBugs},
		mutant.List{Package: "streaming", World: "aging", Bugs: leakBugs, Deep: true},
		mutant.List{Package: "streaming", World: "sequences", Bugs: sequenceBugs, Deep: true},
		mutant.List{Package: "coordination", World: "coordination", Bugs: coordinationBugs})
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
