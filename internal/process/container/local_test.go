package container

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestDefaultsOfConfluentLocal(t *testing.T) {
	const (
		listeners = "LISTENERS=PLAINTEXT://k:29092,CONTROLLER://k:29093,PLAINTEXT_HOST://0.0.0.0:9092 "
		voter     = listeners + "NODE_ID=1 CONTROLLER_QUORUM_VOTERS=1@k:29093"
		local     = "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092"
	)
	for _, test := range []struct {
		variables, replicas, advertised string
		warns                           bool
	}{
		{"NUM_PARTITIONS=3", "111", "PLAINTEXT://localhost:9092", false},
		{listeners, "111", local, false},
		{listeners + "ADVERTISED_LISTENERS=PLAINTEXT://k:1 OFFSETS_TOPIC_REPLICATION_FACTOR=2", "211", "PLAINTEXT://k:1", false},
		{listeners + "ZOOKEEPER_CONNECT=z:2181", "", "", false},
		{voter + " PROCESS_ROLES=broker,controller", "111", local, false},
		{voter + " PROCESS_ROLES=broker", "", "", false},
		{voter + ",2@l:29093", "", "", false},
		{voter + " PROCESS_ROLES=broker,controller CONTROLLER_LISTENER_NAMES=CONTROLLER", "", "", true},
	} {
		environment := map[string]string{}
		for variable := range strings.FieldsSeq(test.variables) {
			name, value, _ := strings.Cut(variable, "=")
			environment["KAFKA_"+name] = value
		}
		plan, err := Read(Kafka, environment, fstest.MapFS{})
		keys := plan.Broker
		replicas := keys[offsetsReplicas] + keys["transaction.state.log.replication.factor"] + keys["transaction.state.log.min.isr"]
		warns := strings.Contains(fmt.Sprint(plan.Warnings), "three brokers")
		if err != nil || replicas != test.replicas || keys["advertised.listeners"] != test.advertised || warns != test.warns {
			t.Errorf("%+v: %+v, %v", test, plan, err)
		}
	}
}
