// Package lifecycle is the state machine of one transactional id in the transaction coordinator. It
// knows which producer may use the id, and the state of the latest transaction. It is
// deterministic: an event and the time go in, replies and records of __transaction_state come out.
//
// # States
//
//	Empty → Ongoing → PrepareCommit → CompleteCommit → Ongoing …
//	                ↘ PrepareAbort  → CompleteAbort  → Ongoing …
//
// A state takes effect when its record is durable. Until then, other requests wait or get
// CONCURRENT_TRANSACTIONS. PrepareCommit and PrepareAbort decide the outcome, and the producer gets
// its answer. Then the host's marker writer ends the transaction in its partitions (Markers). It
// retries as often as necessary; if another broker becomes the coordinator, that broker continues.
// Finally, MarkersWritten completes the transaction.
//
// # Fencing
//
// Every InitProducerId raises the producer epoch, so that an earlier process with the same
// transactional id can no longer write or commit (PRODUCER_FENCED). If that process left a
// transaction open, the coordinator first aborts it, also with a raised epoch.
//
// Newer producers also get a new epoch when a transaction ends (KIP-890 part 2). The markers already
// have it. So a late batch of the transaction is refused, and cannot become part of the next one.
//
// # After a failover
//
// A new coordinator writes a decision again before it sends markers. The record that it has loaded may
// not be replicated, and if it then died, the next coordinator could decide otherwise.
//
// A partition's new leader cannot know which connections a coordinator has given up. So it refuses each
// producer's first marker once: only a coordinator that still waits for the answer sends it again.
package lifecycle
