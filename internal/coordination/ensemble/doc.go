// Package ensemble runs one member of an ensemble. It owns raft, the log on disk, the order in
// which entries are applied, the lock of the tree, the streams between the members, and the
// decision that a session has expired. Package znode defines what an entry does; this package
// decides in which order entries exist, and when they are durable.
//
// # Goroutines
//
//	raft loop     raft, and the parts in struct loop; never waits for disk or network (loop.go)
//	log writer    the write-ahead log: everything that was queued during the last fsync is written
//	              and synced at once; only then do raft and the other members get answers (storage.go)
//	apply loop    the only writer of the tree; calls the Subscriber; runs barriers (apply.go)
//	snapshots     each is written, sent or received next to the rest (snapshot.go)
//	per member    one dials and writes our stream, one reads each accepted stream (package transport)
//	sessions      the leader's expiry clock, the members' reports of heartbeats (expiry.go)
//
// NewStepped makes a member that has none of these goroutines. Its owner lets each do one piece of
// its work at a time, in any order, and provides the clock, the streams and the disk.
// sim/coordination runs whole ensembles of them on one thread.
//
// # Membership
//
// Type membership is the only place that knows which members belong to the ensemble, which of them
// vote and are reachable, and what a majority is.
//
// # Exactly once
//
// Around a change of leader, raft drops proposals without an error. If write 5 were lost and write
// 6 committed, the order of the session would be broken. So raft's own forwarding is off. A member
// numbers its requests (member, incarnation, sequence), sends them to the leader in order over its
// own stream, and keeps them until it has applied them itself. When some could have been lost (a
// new leader or term, a new stream, a refusal), it sends again from the oldest one that is not
// applied. Apply accepts only the next sequence and skips the rest.
//
// # Locks
//
// The tree's lock (applier.treeMu) is taken before forwarder.mu and before sessions.mu. Neither of
// those two is held while another lock is taken.
package ensemble
