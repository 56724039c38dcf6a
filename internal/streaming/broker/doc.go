// Package broker starts and stops one Kafka broker. It owns the listeners, connects the parts, and reports
// their metrics. Its subpackages answer requests (api), keep the ZooKeeper session (registration), and read
// and write what the cluster keeps in ZooKeeper (zkmode).
//
// Start has the order of KafkaServer.startup in Kafka 3.9, because other brokers rely on it:
//
//   - It locks and recovers the log directories before it closes the session of an earlier process.
//   - It binds the ports before it registers the broker.
//   - It reads requests when every part that they need is running.
//
// Shutdown hands leadership over first, and ends the session last.
//
// # What a broker does not know yet
//
// A controller announces many leaders chunk by chunk, so a topic that is missing from metadata.Image need
// not be missing in the cluster. Clients wait until Image.Complete. What cannot be undone, such as dropping
// committed offsets, asks Image.Deleted. The size of an internal topic comes from its znode. Apache's
// controllers do not mark an announcement as complete, so the broker then compares it with the topics in
// ZooKeeper (zkmode/topic_listing.go).
package broker
