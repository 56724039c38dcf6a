//go:build mutation

package main

import "understudy/sim/mutant"

// ofTransactions are the invariants of transactions.
var ofTransactions = []string{
	"transaction-torn", "transaction-early", "transaction-hangs", "transaction-offset", "fenced-producer", "last-stable-offset", "read-committed",
}

var transactionBugs = []mutant.Bug{
	{
		Name: "markers are sent before the decision is stored",
		Edits: always(inTxn+"lifecycle/transaction.go", "	t.marked = false\n",
			"	t.marked = false\n	if planted(BUG) {\n		t.decisions++\n		out.Reply(t.settings.Markers, Markers{t.id, next.Producer(), next.Status == PrepareCommit, t.Partitions, t, t.decisions})\n	}\n"),
		Caught:  []string{"transaction-early"},
		Test:    "internal/streaming/txn/lifecycle.TestATransaction",
		Because: "the next coordinator may decide otherwise",
	},
	{
		Name:    "a decision that was loaded is not stored again",
		Edits:   always(inTxn+"lifecycle/transaction.go", "	case t.restored:\n", "	case t.restored && !planted(BUG):\n"),
		Caught:  []string{"transaction-early"},
		Test:    "internal/streaming/txn/lifecycle.TestALoadedStateIsWrittenAgain",
		Because: "its record may not be replicated",
	},
	{
		Name:    "a transaction is complete without its last marker",
		Edits:   when(inTxn+"markers.go", "t.left == 0", "t.left <= 1"),
		Caught:  ofTransactions,
		Test:    "internal/streaming/txn.TestTheLastMarkerCompletes",
		Because: "the marker comes after the next transaction has begun, or never",
	},
	{
		Name:    "last stable offset one too high",
		Edits:   expr(inLog+"segments.go", "min(p.unstable, p.highWatermark)", "min(p.unstable+1, p.highWatermark)"),
		Caught:  []string{"last-stable-offset"},
		Because: "readers see a record of an open transaction",
	},
	{
		Name:    "a fenced producer still commits",
		Edits:   when(inTxn+"lifecycle/transaction.go", "t.ProducerEpoch != p.Epoch", "false"),
		Caught:  []string{"fenced-producer", "transaction-torn"},
		Because: "two processes write as one",
	},
	{
		Name:    "the offsets of an aborted transaction become visible",
		Edits:   always(inGroup+"offsets/offsets.go", "	if committed {\n", "	if committed || planted(BUG) {\n"),
		Caught:  []string{"transaction-offset"},
		Because: "records are skipped",
	},
	{
		Name:    "a late marker ends the next transaction",
		Edits:   when(inLog+"producers/table.go", "connection < known.markerConnection", "false"),
		Test:    "internal/streaming/commitlog.TestLateMarker",
		Because: "a part of that transaction has another outcome; one in a few hundred runs shows it",
	},
	{
		Name:    "the last marker is forgotten during a pause",
		Edits:   expr(inTxn+"markers.go", "t.coordinator.Continue", "t.coordinator.Do"),
		Caught:  []string{"transaction-hangs"},
		Test:    "internal/streaming/txn.TestTheLastMarkerCompletes",
		Because: "the transaction never ends",
	},
	{
		Name:    "batches are not verified",
		Edits:   when("internal/streaming/broker/api/transactional_produce.go", "p.body.TransactionID == nil", "true"),
		Caught:  ofTransactions,
		Test:    "internal/streaming/broker.TestBatchOutsideOfItsTransactionIsRefused",
		Because: "one that comes after the abort begins a transaction that nobody ends",
	},
}
