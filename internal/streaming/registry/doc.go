// Package registry reads and writes the state of a Kafka cluster in ZooKeeper. It knows every path
// and JSON document that a Kafka 3.9 broker in ZooKeeper mode uses, as types. It also makes the
// writes that have conditions: the registration of brokers, the election of the controller, writes
// that are fenced by the controller epoch, and changes of configuration.
//
// The package stores nothing itself. Its decoders accept what Kafka's accept: they ignore unknown
// keys, and read older versions of a document. Its encoders write the versions and value types of
// Kafka 3.9. Only the order of keys differs, because Kafka's comes from a hash map.
//
// Execute sends many reads and writes as one pipelined batch. If the connection is lost, the
// package repeats the requests without a response until their context ends. So any write may happen
// twice. Where this matters, the method reads the znode again and compares.
//
// ARCHITECTURE.md has the rule for reads and writes. views.go has its syncs and fences,
// change.go the transaction of a change, and notifications.go how the brokers learn of it.
//
// Reference for paths, documents and conditions: Kafka 3.9
// core/src/main/scala/kafka/zk/{ZkData,KafkaZkClient}.scala.
package registry
