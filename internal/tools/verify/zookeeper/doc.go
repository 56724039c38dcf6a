// Package zookeeper checks a ZooKeeper ensemble, ours or Apache's, by the responses that its
// clients get.
//
// Record runs concurrent clients against the servers and returns a history. Check looks for
// contradictions in it. The clients are this package's own: each is one goroutine, which sends a
// burst of requests and reads frames until all are answered. So the order of replies and events in
// the history is their order on the wire. A client repeats no request and hides no event: a request
// without a reply stays open in the history, and a reconnection is an entry.
//
// # Data of a run
//
// Below a znode of its own, the run has directories of objects (d0, d1, …). An object is three
// znodes: a, b and c, followed by the object's number. Every operation, also a multi, stays within
// one object, so that objects can be checked one by one. Next to them are parents of sequential
// znodes (s0, …) and the ephemerals (e).
//
// Every value is written once in a run, so that a value that was read identifies its write.
package zookeeper
