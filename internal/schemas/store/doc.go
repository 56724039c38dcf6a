// Package store keeps a catalog in a Kafka topic with one partition. Any number of instances may share the topic. They
// elect no leader, and each one reads and writes.
//
// # Fencing
//
// A write is appended only if its writer has read all earlier writes. The partition's leader checks that, by the
// sequence numbers of idempotent producers (KIP-98): all instances write with the same producer id, and take the next
// sequence number from the last batch that they have read. If another instance has written since, that number is used.
// The leader then refuses the batch, or takes it for a retry and drops it. So the answer to a Produce request proves
// nothing. A write has succeeded when its writer reads it back, below the high watermark. Otherwise the writer decides
// again, with what it has read. An instance that is frozen or killed holds no lock, and delays no other one.
//
// The producer id is a normal one, from InitProducerId. A writer that finds none in the topic writes a claim with its
// own. The first claim in the topic wins, and compaction never removes it.
//
// Transactions would fence writers, too. But Confluent's server reads with read_uncommitted, so it would serve aborted
// schemas until compaction removes them. They also need a coordinator, which makes a first write slow.
//
// # What the sequence does not cover
//
// Brokers forget a producer after producer.id.expiration.ms without a write, by default a day. A batch that was on its
// way for that long is appended. Confluent's server and Karapace write with other ids, so they are not fenced at all:
// the store refuses to write while their group has members, but one may start just after that check.
//
// For both cases, each record has a header with the offset that its writer expected. A record at another offset is
// late, and its writer decides again before it answers. If a late record takes the id or the version of another schema,
// our readers ignore it, and the next write restores its key.
//
// # Reading
//
// The store sends nothing while it is idle. A request first asks the leader for the end of the topic, and concurrent
// requests share that question. The store reads the topic again from its start if the topic was replaced or truncated,
// or if compaction has removed records that it has not read: one of those may have been a tombstone. Like every consumer
// of a compacted topic, it must finish such a pass within delete.retention.ms, by default a day.
package store
