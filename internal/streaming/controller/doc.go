// Package controller makes the cluster's decisions. The broker that holds the ephemeral znode
// /controller is the controller. It elects the partitions' leaders, and notifies all brokers.
//
// The package has two layers:
//
//   - Core is deterministic. Step takes an event and the time, and returns Effects: znode
//     operations, requests to brokers, replies and log lines. The shell passes the results of the
//     operations to Complete, which returns the next Effects. No other event may come in between.
//     So tests can run the whole controller as a function.
//   - Controller is the shell. One goroutine owns the core, and executes its operations through the
//     registry. Each write is fenced by the controller epoch. One channel per broker sends the
//     requests in order, and watches the connection. A recorder writes the elections to the journal
//     afterwards.
//
// A wave of elections costs bytes, not round trips. The core decides from cached state, the
// conditional writes of a chunk are in flight together, and the core reads only the conflicting
// states again.
//
// Kafka's controller waits until the session of a dead broker ends. This one does not. When the
// connection to a broker closes, new connections are refused, and the ensemble confirms that the
// process is gone (channel.go), the controller treats the broker as one that is shutting down: it
// moves the leaders away, and removes the broker from the ISRs. If the same incarnation answers after
// all, the controller uses it again. The other brokers watch the controller in the same way, and
// one of them takes over (incumbent.go).
//
// One transaction deletes /controller, creates it again and raises /controller_epoch. It fails if there
// has been another election since the dead controller's. Apache's ensemble does not tell whether a process
// is gone. There, two refused connections count as evidence, if the broker has been reached before.
//
// A reassignment ends without the full replicas that it keeps, if that costs no copy (reassign.go).
// Otherwise the moves off two full brokers would wait for each other.
//
// # What an event costs
//
// An event visits only the partitions on its brokers, and those that are not at rest (index.go). A new controller
// elects for failed brokers before it reads the other partitions (early.go). An election overtakes the creation of many
// topics (pause.go), a large request for reassignments (reassign_parts.go), and large ISR changes
// (inbox.go). These costs grow with the cluster:
//
//   - A takeover reads all states, and then tells each broker about all partitions. That last step is one event, and
//     a later election queues behind its requests. A broker that starts is told the same.
//   - A watch does not say which child has changed. So a change of the brokers reads all registrations, and a new or
//     deleted topic lists all topics.
//   - Each UpdateMetadata goes to all brokers, and lists all brokers. They share its encoding.
//   - The recorder lists all leaders after a large wave, and at most once in newcomersPause for new topics.
//
// # After a restart or a restore
//
// An election after an inquiry (inquiry.go) leaves a gap in the leader epochs (stateWriter.gap), in case
// no broker has noticed a restore yet. Producer ids follow the clock for the same reason.
//
// A broker whose logs know later epochs than the ensemble says so in its registration
// (cluster.Broker.EpochFloor), and the controller raises all epochs above them. In states that are older
// than that report, it takes a new session for a restart. A report lasts only as long as its broker's
// process, and Apache's controllers ignore it.
//
// Reference: Kafka 3.9 core/src/main/scala/kafka/controller.
package controller
