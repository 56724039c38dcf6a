// Package replication hosts this broker's replicas. It carries out the controller's LeaderAndIsr
// and StopReplica, appends for producers, reads for consumers and followers, fetches from other
// leaders, and asks the controller for ISR changes (AlterPartition).
//
// Package partition has the rules of one replica, and package admission those for an append. Both are
// deterministic. This package adds the locks, logs and time.
// Packages fetcher and repair bring the records of other brokers.
//
// # Locks
//
// Each hosted partition has a small mutex for its partition.Replica and the requests that wait, and
// a role lock. An append holds the role lock shared, from the check of the leadership until the
// batch is in the log; a change of the role holds it exclusively. So no batch gets a leader epoch
// that is over.
//
// The order of locks is controlRequests, hosted.role, hosted.mu. The locks of the log, the
// fetchers, the timing wheel and the AlterPartition channel come after these. A callback of a
// caller runs under none of them, except that RoleChange runs under controlRequests.
//
// # Background work
//
// There is one goroutine for the timing wheel, one for the ticker (pauses, ISR checks), one for the
// AlterPartition channel, one for repairs, and one for each fetcher. No partition and no waiting
// request has its own. A waiting request is an entry in the wheel and in its partitions' lists, and
// the goroutine that makes the awaited change completes it. Tasks answer crowds of consumers, and requests
// that may wait for a disk. The simulator has no goroutines. It runs
// some loops as coroutines, and calls the steps of the others (Stepped).
//
// # The right to lead
//
// A broker that may have been replaced must not acknowledge. It loses the right to lead when its
// session is lost (Manager.SuspendLeadership), and when a gap in the ticker shows that the process
// was paused. Then it refuses appends, and answers waiting ones with NOT_LEADER_OR_FOLLOWER.
// leadershipRight describes how the right returns.
//
// Errors in results are *kerr.Error values, or wrap one; nil means success.
//
// # Differences from Kafka
//
// The high watermark does not wait for a follower outside the ISR that has died, or that the controller
// has refused. Followers retry after 10 ms, not after a second. A replica that is the only one in sync
// flushes its log and checkpoints its high watermark, so that it knows whether a restart has lost records.
//
// A read of damaged batches gets KAFKA_STORAGE_ERROR while there are other replicas, so that clients
// retry, and CORRUPT_MESSAGE otherwise. A repair takes no single batches from a compacted log that
// differs, because they could bring back records whose tombstone is gone.
package replication
