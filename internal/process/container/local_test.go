package container

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

// readVariables takes the names without KAFKA_.
func readVariables(variables string, files fstest.MapFS) (Plan, error) {
	environment := map[string]string{}
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		environment["KAFKA_"+name] = value
	}
	return Read(Kafka, environment, files)
}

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
		{"OFFSETS_TOPIC_REPLICATION_FACTOR=1", "111", "", false},
		{listeners, "111", local, false},
		{"LISTENERS=PLAINTEXT://:29092,PLAINTEXT_HOST://:9092", "111", local, false},
		{listeners + "ADVERTISED_LISTENERS=PLAINTEXT://k:1 OFFSETS_TOPIC_REPLICATION_FACTOR=2", "211", "PLAINTEXT://k:1", false},
		{listeners + "ZOOKEEPER_CONNECT=z:2181", "", "", false},
		{voter + " PROCESS_ROLES=broker,controller", "111", local, false},
		{voter + " PROCESS_ROLES=broker", "", "", false},
		{voter + ",2@l:29093", "", "", false},
		{voter + " PROCESS_ROLES=broker,controller CONTROLLER_LISTENER_NAMES=CONTROLLER", "", "", true},
	} {
		plan, err := readVariables(test.variables, nil)
		keys := plan.Broker
		replicas := keys[offsetsReplicas] + keys["transaction.state.log.replication.factor"] + keys["transaction.state.log.min.isr"]
		warns := strings.Contains(fmt.Sprint(plan.Warnings), "three brokers")
		if err != nil || replicas != test.replicas || keys["advertised.listeners"] != test.advertised || warns != test.warns {
			t.Errorf("%+v: %+v, %v", test, plan, err)
		}
	}
}

func TestIDAndPortsOfALocalBroker(t *testing.T) {
	const mapped = "ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:19092"
	used := fstest.MapFS{kafkaDataDir[1:] + "/meta.properties": {Data: []byte("broker.id=1001")}}
	for _, test := range []struct {
		variables string
		files     fstest.MapFS
		id, port  string
	}{
		{"NUM_PARTITIONS=3", nil, "1", ":9092"},
		{"NUM_PARTITIONS=3", used, "", ":9092"},
		{"", used, "", ":9092"},
		{"NODE_ID=2", nil, "", ":9092"},
		{mapped, nil, "1", ":9092"},
		{mapped + " LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT", nil, "1", ":19092"},
		{mapped + " ZOOKEEPER_CONNECT=z:2181", nil, "", ":19092"},
	} {
		plan, err := readVariables(test.variables, test.files)
		if err != nil || plan.Broker["broker.id"] != test.id || !strings.HasSuffix(plan.Broker["listeners"], test.port) {
			t.Errorf("%+v: %+v, %v", test, plan, err)
		}
	}
}
