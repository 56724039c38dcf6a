// Package verify has the common parts of `understudy verify`: the clock of a history, its file, and
// the report.
//
// A history records the requests of concurrent clients, their times, and the cluster's responses. A
// request without a response stays open. The packages verify/zookeeper and verify/kafka record a
// history against any server that speaks the protocol, ours or Apache's, and check it afterwards. A
// check depends on the history alone, so that a stored history can be checked again, and histories
// with planted errors test the check.
package verify
