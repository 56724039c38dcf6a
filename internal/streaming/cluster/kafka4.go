package cluster

// Kafka4Tag is a tagged field of DescribeCluster. If a request has it, understudy's response has it, too, with a
// Kafka4Report in JSON. The client needs the right to describe the cluster.
const Kafka4Tag = 10002

// Kafka4Report is what one broker knows that stands in the way of Apache Kafka 4.
type Kafka4Report struct {
	SinceMs     int64       `json:"sinceMs"` // when the broker began to note clients
	OldClients  []OldClient `json:"oldClients"`
	MoreClients bool        `json:"moreClients"` // some were left out
	// NewTransactions are the clients that have ended a transaction with Kafka 4's protocol (KIP-890), which Apache's
	// brokers lack on the way there.
	NewTransactions []OldClient `json:"newTransactions"`

	// Partitions of __consumer_offsets with a replica on this broker.
	Unloadable []int32 `json:"unloadable"` // Kafka 4 would refuse a record
	Unchecked  []int32 `json:"unchecked"`  // the broker has not read all of it yet
}

// OldClient has sent a version of a request that Kafka 4 has removed (KIP-896).
type OldClient struct {
	ID      string `json:"id"`
	Host    string `json:"host"`
	Key     int16  `json:"key"`
	Version int16  `json:"version"`
	LastMs  int64  `json:"lastMs"`
}
