// Package coordination simulates ensembles of members with their clients. Package engine says
// how a run works, and docs/internals/simulator.md how to change this world.
//
// # What is real
//
// A whole member except its sockets and goroutines: ensemble.Stepped (etcd's RawNode, elections,
// exactly-once forwarding, barriers, the apply loop, snapshots, session expiry, the encoded frames
// between members), wal on a file system in memory, znode.Machine, zkserver.Stepped (handshake, the
// order of reads, writes, events and replies, setWatches, sync), and watch.Table.
//
// In production, the raft loop, the log writer, the apply loop, the session clock, the snapshotter
// and the readers and writers of connections are goroutines. Here each is stepped by itself, after
// a delay of its own. The log writer and the snapshotter can stop between any two disk operations
// while the others continue.
//
// # What is a model
//
// The connections between members, and between clients and members: dialling, the hello, and when
// each end notices that a connection has ended.
//
// The clients. They keep watches as the Java client does, pipeline requests, ping after a third of
// the timeout, and move to another member when a connection ends or is silent for two thirds. There
// they set their watches again.
//
// The election timeouts, which raft draws from crypto/rand. Here they are a hash of member,
// incarnation, term, leader and role, in the same range (10 to 19 ticks). Pre-vote, check-quorum
// and the leader's lease are raft's own, in ticks of the member's clock.
//
// # Faults
//
// Network between members. A stream delivers frames in order, each after a delay, sometimes a long
// one. In some runs, and for a while in others, frames and answers are lost or repeated; real
// streams do neither, but the code promises to tolerate it. When a stream breaks, the frames in
// flight are lost, or arrive later, even after frames of the next stream. Links are cut in one
// direction or both, and members are isolated. A stream on a cut link holds its frames until the
// cut ends, or breaks. A dead member refuses connections; a paused or isolated one does not answer.
// Snapshots have connections of their own, which can be so slow that the log grows by several more.
// A member of another ensemble with the same numbers dials. Frames are not forged or altered.
//
// Network to clients. Connections deliver in order, and break: either end sees an end of file, a
// reset, or only silence. They stall in both directions, and continue.
//
// Processes. A member can be killed at any step and between any two disk operations, also during
// recovery. Its files then have everything that was written. It can be paused, and continues with
// everything that has arrived since. It can be stopped properly, with a handover. All members can
// restart, one soon after the other, or lose power together. A second process with a member's number can come and go, so that the others
// think that the member died.
//
// Disks. After a power loss, data that was not synced is gone, or a prefix of it is there, with
// pages of zeros in it; names that were not synced are gone. An fsync fails. The disk is full for a
// while, also in the middle of a write. An fsync is slow. The disk of the log hangs for seconds,
// without an error.
//
// Loss of state, of one member in an ensemble of three or more. Bits flip in one of its files, a
// write goes to another place in the same file, or its disk is replaced by an empty one, sometimes
// in a machine whose clock is behind. The member may then refuse to work, but must not continue as
// if nothing were missing. This begins when all members know that the ensemble exists. Not
// simulated: a disk that acknowledges a write and drops it, and the loss of more members than the
// ensemble tolerates.
//
// Members. An operator configures another list, starts new members and restarts the old ones, in any order and
// at any pace. Members that are not on the list continue with their old configuration and their clients, and
// some are stopped in the end. Or the operator uses reconfig, and edits some files, which later reconfigs
// outdate. A disk can be replaced in the middle of a change, also of one to two voters. The note of the
// last reconfig is on another disk. Some runs follow a routine that is known to be dangerous (routines.go).
//
// Clocks. A member's monotonic clock is up to 3 % fast or slow. Its wall clock is off by up to
// minutes, and jumps forwards and backwards.
//
// Clients. They fall silent, for a while or forever, close their sessions, and drop their
// connections, with and without fast expiry. Strangers ask for their sessions.
//
// # Invariants
//
// They are checked at every step that can break them, against two references. The canonical log has
// the entries as the first member applied them; a machine of the checker applies it from the
// beginning, never from a snapshot. A small model of the tree shares no code with package znode.
// Clients are checked by the bytes that they received.
//
//	one-leader-per-term       no two members lead in one term
//	one-vote-per-term         a member votes once in a term, also after a restart
//	observer-votes            an observer neither votes nor leads
//	lists-differ              in the end, all members have the same list, and no change is unfinished
//	two-majorities            each list of members needs a majority of the voters of the one before
//	vote-without-state        a change of the list gives no vote to a member that still copies the state
//	second-ensemble           all members that belong to an ensemble belong to the same one
//	reconfig-undone           no file that is older than a reconfig changes the list
//	served-without-leader     a member without a leader serves no client for longer than its session, and none for 3 s
//	reconfig-answer           a confirmed reconfig has taken effect once, and a refused one never does
//	log-matching              all members apply the same entry at an index
//	identical-state           a member's checksum is the canonical one at that index
//	identical-result          ... and so are each request's code, zxid, reply and events
//	snapshot-state            restoring a snapshot gives the state of the log
//	durable-before-answer     a member acknowledges an entry or a vote only when it is stored
//	majority-durable          a committed entry is synced on the disks of a majority
//	log-kept                  a restarted member has every entry that it acknowledged
//	hard-state-kept           ... and its term and vote
//	start-refused             a member starts, from its own state, unless its disk was damaged
//	stopped-by-itself         a member stops only if its disk failed
//	acknowledged-lost         an answered write is in the log, as it was answered
//	applied-twice             a request takes effect once
//	zxid-epoch                a leader's zxids are of an epoch of its own
//	fifo                      the writes of a session are applied in order, without a gap
//	tree-model                the tree is what the writes make of it, and no write is refused without a reason
//	linearizable-writes       no write is ordered before one that was acknowledged before it was sent
//	sync-read                 a read after a sync sees every write acknowledged before it, and a member serves
//	                          clients only after it has caught up
//	read-content              the answer to a read is the state at its zxid
//	zxid-monotone             the zxids that a session sees do not go back
//	reply-order               answers arrive in the order of the requests
//	watch-order               a client sees no state newer than an event that it has not been sent
//	watch-spurious            an event has a watch and a change, and a one-shot watch fires once
//	watch-lost                setWatches reports every change
//	expiry-by-leader-only     only the raft leader expires sessions
//	session-expired-early     a session lives while its client keeps in touch, undisturbed
//	session-lives-on          a silent session ends after its timeout, if everything else is well
//	session-stolen            a session needs its password
//	ended-session-acts        a session does nothing after its end
//	ended-session-served      a client is not served long after its session ended
//	connection-lost-stale     the loss of a connection does not count against the session's next one
//	hung-leader               a leader whose disk hangs is replaced, if all others are well
//	member-refused            a member accepts the other members of its ensemble
//	ensembles-mix             ... and none of another ensemble
//	snapshot-again            a member needs only one snapshot from a leader: the log after it is kept
//	no-progress               after the last fault, clients do not wait forever, and every step ends
//	no-convergence            ... and all members have the same state
//	panic                     the code does not panic
package coordination
