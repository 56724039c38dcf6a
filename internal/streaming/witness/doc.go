// Package witness finds brokers that stop working without closing a socket: their machine has lost power or
// its network, their process is frozen, or their disk hangs.
//
// A session ends late, because its end is expensive. Moving a leader is cheap, and the leader epoch fences
// the old one. So leaders move early, and sometimes in vain: nothing here is needed for the safety of
// records that were acknowledged with acks=all.
//
//	ping        each broker asks a few others for their API versions, ten times a second    peer.go
//	detector    an answer is overdue; the limit follows the delays of the link              detector.go
//	proof       a new connection to another peer works; otherwise the report waits          failover.go
//	report      the witness stores that in an ephemeral znode                               reports.go
//	verdict     every broker reads all reports, and applies journal.Judge                   reports.go
//	standing    the broker learns whether it may have been replaced itself                  witness.go
//
// The reports go through the ensemble for three reasons. A witness that is cut off cannot report. A broker
// that only its peers cannot reach still learns of the verdict. And a new controller, like every tool, reads
// the same evidence as the old one.
//
// A broker also reports itself, if one write to a log directory lasts for three times the timeout, or if
// a log directory is full. And it tells the operator of brokers that take no new connections (connections.go).
// That moves leaders only when such a connection is needed (control.go).
package witness
