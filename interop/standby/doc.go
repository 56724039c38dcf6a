// Package standby lets a standby follow Apache's clusters and ours, and take over while other people's clients run.
//
// A client has one role, and is named LIBRARY-ROLE. It prints lines of "NAME EVENT DETAIL". Each line on its stdin begins
// the next phase: cut, moved, ending. Its values are NAME.NUMBER, and a transaction writes one to each of three partitions.
//
//	idempotent     writes to the topic "plain" until the end: acked, failed; librdkafka also says polled
//	transactional  writes to "atomic" until the end, and aborts each fourth transaction: acked, aborted, failed
//	held           one transaction in "held": begun; after the cut, written; after the move, acked or failed
//	running        reads "plain" and "atomic" in a group, and commits after each poll: read VALUE/PARTITION
//	restarted      the same, but it leaves once each partition has a value of the cut, and returns after the move: left
//	streams        counts the records of "plain" by producer, exactly once, into "counts"
//
// A value that is written in the phase cut ends with ".cut". A producer's last event is done, and dead is any client's.
package standby
