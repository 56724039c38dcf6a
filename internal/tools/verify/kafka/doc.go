// Package kafka checks a Kafka cluster, ours or Apache's, by the responses that its clients get.
//
// A run creates its own topics. Producers send records with unique values. Consumers read them,
// some with assigned partitions, some as a group that commits. All requests and responses are
// recorded in a history, and Check looks for contradictions in it. At the end, each partition gets
// one last record. Once that is acknowledged, no earlier record can still arrive, and the partition
// is read from its start up to it.
//
// A run can be cut in two: one process writes, stores the history in a file and ends. Then the
// cluster can suffer an outage, and another process continues with the file.
//
// The clients are franz-go's, not this project's: a check that shares code with the servers would
// share their misunderstandings. One kind of producer sends each request exactly once, so that its
// history has the broker's own answers.
package kafka
