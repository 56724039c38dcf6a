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
package broker
