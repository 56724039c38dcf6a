package main

import (
	"fmt"
	"io"
	"time"

	"understudy/internal/streaming/cluster"
)

// Programs that start containers, such as Testcontainers, wait for a cue: some words in the log of Apache's server.
// Apache's images log to stdout, and the modules for Rust read nothing else. So a container prints its cues there.

// balancingDelay is how long after its start Apache's controller first checks the balance of leaders. Rust's module for
// cp-kafka runs kafka-configs meanwhile, and takes that cue for the sign that the change has had its effect.
const balancingDelay = 5 * time.Second

func brokerStarted(id cluster.BrokerID) string {
	return fmt.Sprintf("[KafkaServer id=%d] started. Kafka Server started. Transitioning from RECOVERY to RUNNING.", id)
}

// cueBroker returns the timer of the last cue.
func cueBroker(out io.Writer, id cluster.BrokerID) *time.Timer {
	cue(out, brokerStarted(id), "started (kafka.server.KafkaServer)", "Creating new log file")
	return time.AfterFunc(balancingDelay, func() { cue(out, "Checking need to trigger auto leader balancing") })
}

func cueMember(out io.Writer, address string) {
	cue(out, "binding to port "+address, "Started AdminServer", "PrepRequestProcessor (sid:0) started", "ZooKeeper audit is")
}

func cue(out io.Writer, texts ...string) {
	for _, text := range texts {
		fmt.Fprintln(out, "for programs that wait for Apache's log:", text)
	}
}
