// Package versions runs the released versions of clients against `understudy start`, each with a cluster of its own.
//
// The scenarios are written once, in Go. For each family of clients, testdata has a driver: a small program that gets
// the servers' addresses and the client's version as arguments, and a command on each line of stdin. It answers with a
// line of "ok" and the results, or of "failed" and the reason. Drivers change as few of the client's defaults as they can.
//
// Clients of Kafka use the topics "input" and "output", and the group "readers". Value i goes to partition i modulo 3.
//
//	produce CODEC VALUE…         writes to input
//	join [KEY=VALUE…]            subscribes to input, with further settings
//	poll                         returns the values that arrive soon
//	commit                       commits the offsets of all polled values
//	leave                        closes the consumer
//	transact END OFFSET VALUE…   writes to output, with the group's offset in partition 0; END is commit or abort
//	create TOPIC                 creates a topic with two partitions and three replicas
//	describe                     returns the number of brokers, and the state of the group
//	administer TOPIC             tries the other admin calls, and deletes the topic
//
// Clients of ZooKeeper have these commands:
//
//	exercise     tries the client's operations or recipes
//	hold PATH    creates an ephemeral znode, and watches it
//	changed      waits for that watch, and returns the znode's data
//	close        ends the session
package versions
