// Package health decides which brokers have stopped working without closing a socket: their machine has lost power or
// its network, their process is frozen, or their disk hangs. It has no clock, socket or lock; package witness has those.
//
// A session ends late, because its end is expensive. Moving a leader is cheap, and the leader epoch fences the old one.
// So leaders move early, and sometimes in vain. A wrong verdict costs no record with acks=all. One part protects
// such records: the order of failures, if a replica has lost power before the others failed.
//
// DESIGN.md has every mechanism that decides whether a broker lives or a leader is replaced, also those of other packages.
//
//	ping        each broker asks the nearest others for an answer, ten times a second       peer.go
//	detector    an answer is overdue; the limit follows the delays of the link              detector.go
//	report      the witness stores that in an ephemeral znode                               reports.go
//	view        every broker reads all reports, and applies Judge                           view.go
//	links       reports without a verdict are broken links                                  links.go
//	sickness    a broker answers, but is much slower than its peers                         sickness.go
//	order       each broker remembers who has outlasted a broker without a verdict         order.go
//	standing    the broker learns whether it may have been replaced itself                  standing.go
//
// The reports go through the ensemble for three reasons. A witness that is cut off cannot report. A broker that only its
// peers cannot reach still learns of the verdict. And a new controller, like every tool, reads the same evidence.
//
// docs/guarantees.md says when writes must continue. No rule belongs here for a case outside that.
package health
