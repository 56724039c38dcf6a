// Package inquiry decides who leads a partition whose in-sync replicas have all failed or restarted. Decide takes
// Facts, and returns a Decision that names its Rule. It has no state and no clock. The controller asks the replicas,
// gathers the facts and writes the result.
//
// A new process of a broker may lack records that the last one had: the machine has lost power, or the disk was
// replaced or restored. And after a restore of the ensemble, the ISR is that of the backup. If another in-sync replica
// has kept running, that one leads, and there is no inquiry. Otherwise Kafka's ZooKeeper mode elects the in-sync
// replica that returns first, however short its log is, and the others truncate to match it.
//
// Here the controller asks every replica where its log ends, and the furthest log leads. That log has every committed
// record that any of the asked logs has, so its replica need not be in the ISR. The idea is from KIP-966.
//
//	facts.go      what the controller knows
//	furthest.go   which log leads, and who is in sync with it
//	rules.go      whether to elect it now, or to wait for more replicas: the table of rules
//	loss.go       what the election may have lost
//
// The choice of the log does not depend on which accident has happened. The wait does, as far as the replicas know of
// one: a lost folder, a lost end of the log, or a restore of the ensemble.
//
// # Words
//
//   - A member is a replica that should have every committed record: one in the ISR, or an eligible one whose log is
//     long enough (assessment.isMember).
//   - A log is short if its replica knows that it lacks committed records. A whole member is one whose log is not
//     short. It may still have lost its last second without knowing it.
//   - A candidate is a replica that is live and has answered.
//   - A replica is missing if it is not live, or has not answered yet.
//
// # The furthest log
//
// Raft elects the log with the largest epoch in its last record, and among equals the longest one.
// That is nearly enough here: in one leader epoch all logs are prefixes of the leader's, and a
// leader was elected with everything that was committed before. But a leader also commits records
// that earlier leaders left in its log. In raft it commits them only together with an entry of its
// own, for which Kafka's logs have no room. Suppose that a leader commits such records, and dies
// before it appends one of its own. A leader of an epoch in between may have been cut off with
// records that no other log has. The last record of that log has the newer epoch, but the log lacks
// the committed records.
//
// So before a leader commits such records, it notes after which record its epoch began (EpochBegin).
// A log that has this record, and after it only records of the same epoch, has everything that the
// leader began with. It counts as a log of that leader's epoch, its effective epoch, whichever
// replica made the note. Logs are ordered by this epoch first. Then comes the epoch of the last
// record, because a log with records of that leader has more than what the leader began with. The
// end offset comes last.
//
// # Why it holds
//
// Let e be the leader epoch in which something was last committed. A log with everything that was
// committed has records of epoch e; or else the committed records are all from earlier leaders, and
// the leader of e has noted where its epoch began. So the effective epoch of some log is at least
// e. A log with a later effective epoch has what the leader of that epoch began with, and so
// everything. Among the logs with the effective epoch e, those with records of e have what its
// leader began with, and the longer they are, the more of its records. If there are none, then
// everything committed is what the leader began with, and all these logs have it.
//
// A note is missing while its leader is, and a log that retention has emptied has no last record. So each
// answer also says how far the replica knows its log to be committed. A log that lacks what a member
// knows to be committed comes last, whatever its epoch.
package inquiry
