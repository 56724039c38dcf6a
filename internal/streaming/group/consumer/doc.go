// Package consumer is one consumer group of the protocol of KIP-848, as Kafka 4's ConsumerGroup and
// GroupMetadataManager: its members, its target assignment, and its committed offsets. It is
// deterministic, like package classic: an event and the time are arguments, and the answers and the
// records to write are returned in an Effects. The cluster's topics come from Settings.Topics.
//
// # Epochs
//
// Members only send heartbeats. The coordinator assigns the partitions:
//
//	group epoch    grows when a subscription, a subscribed topic, or the members change
//	target epoch   the group epoch for which the target assignment was computed
//	member epoch   the target epoch that the member has reached, and one more for each revocation since
//
// A member first gives up the partitions that the target does not give it (unrevoked). When its next
// heartbeat shows that it has, it reaches the target epoch and gets its new partitions, except those
// that other members have not given up yet (unreleased). So a partition never has two owners.
//
// # Records
//
// An event changes the group immediately, and notes which records have changed. They are written
// together with those of other events, and the answer waits for them. An answer without changes waits
// for earlier writes, as it may show their result. If a write fails, the group keeps its state, and
// the next write has the same records again.
//
// Kafka 4 loads the records after every write, also after a part of a flight; package kafka4 has its rules.
package consumer
