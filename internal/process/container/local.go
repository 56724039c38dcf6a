package container

import (
	"cmp"
	"io/fs"
	"strings"

	"understudy/internal/process/config"
)

const offsetsReplicas = "offsets.topic.replication.factor"

// isOwnController reports whether a broker is its own and only controller, and whether a key names that controller.
func isOwnController(values map[string]string) (is, named bool) {
	controllers, err := controllersOf(values)
	roles := values["process.roles"]
	return err == nil && len(controllers) <= 1 && values["zookeeper.connect"] == "" && roles != "broker" && roles != "controller", len(controllers) > 0
}

// addLocalID gives such a broker the id 1, as the images do, unless a key or its records have an id.
func addLocalID(values map[string]string, files fs.FS) {
	if is, _ := isOwnController(values); is && cmp.Or(values["node.id"], values["broker.id"]) == "" &&
		!hasRecords(files, cmp.Or(values["log.dirs"], values["log.dir"], kafkaDataDir)) {
		values["broker.id"] = "1"
	}
}

// addLocalDefaults adds those of the image confluent-local to such a broker, if no other image would start with its keys.
// Otherwise more brokers may join, and one replica would lose their offsets: it only warns.
func addLocalDefaults(values map[string]string) []config.Warning {
	is, named := isOwnController(values)
	if !is {
		return nil
	}
	if named && values["process.roles"] != "" && values["controller.listener.names"] != "" {
		if values[offsetsReplicas] != "" {
			return nil
		}
		return []config.Warning{{Key: offsetsReplicas, Value: "3", Message: "groups and transactions wait for three brokers. For a " +
			"single one, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR and " +
			"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR to 1"}}
	}
	defaults := map[string]string{offsetsReplicas: "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}
	listeners := values["listeners"] + values["advertised.listeners"]
	address := cmp.Or(listeners, values["host.name"], values["port"], values["advertised.port"], values["advertised.host.name"])
	if address == "" && values[offsetsReplicas] == "" { // with that key, other containers can use the broker without these defaults
		defaults["advertised.listeners"] = withoutConfiguration["advertised.listeners"]
	}
	if strings.Contains(listeners, "PLAINTEXT_HOST://") {
		defaults["listener.security.protocol.map"] = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT"
		defaults["group.initial.rebalance.delay.ms"] = "0"
		// Listeners that work without these defaults keep their meaning.
		if values["listener.security.protocol.map"] == "" || strings.Contains(listeners, "PLAINTEXT_HOST://0.0.0.0") {
			defaults["listeners"] = "PLAINTEXT://:29092,PLAINTEXT_HOST://:9092"
			defaults["advertised.listeners"] = "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092"
		}
	}
	if named && strings.Contains(listeners, "CONTROLLER://") {
		defaults["controller.listener.names"] = "CONTROLLER"
	}
	for key, value := range defaults {
		values[key] = cmp.Or(values[key], value)
	}
	return nil
}
