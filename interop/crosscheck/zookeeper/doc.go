// Package zookeeper compares our ensemble with Apache ZooKeeper. The same generated steps of
// several clients go to both, and everything that the clients see must be the same, except times,
// session ids, and the order of lists without a defined one.
//
// A difference is printed with its seed and the few steps that are needed to show it. Intended
// differences are listed in docs/compatibility.md, and the generator avoids them. The flags
// -seed N -operations N repeat a run, and -seeds 10 -operations 20000 looks for more.
package zookeeper
