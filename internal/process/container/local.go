package container

import (
	"cmp"
	"strings"

	"understudy/internal/process/config"
)

const offsetsReplicas = "offsets.topic.replication.factor"

// addLocalDefaults adds those of the image confluent-local to a broker that is its own only controller, if no other image
// would start with its keys. Otherwise more brokers may join, and one replica would lose their offsets: it only warns.
func addLocalDefaults(values map[string]string) []config.Warning {
	controllers, roles := cmp.Or(values["controller.quorum.voters"], values["controller.quorum.bootstrap.servers"]), values["process.roles"]
	if values["zookeeper.connect"] != "" || strings.Contains(controllers, ",") || roles == "broker" || roles == "controller" {
		return nil
	}
	if controllers != "" && roles != "" && values["controller.listener.names"] != "" {
		if values[offsetsReplicas] != "" {
			return nil
		}
		return []config.Warning{{Key: offsetsReplicas, Value: "3", Message: "groups and transactions wait for three brokers. For a " +
			"single one, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR and " +
			"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR to 1"}}
	}
	defaults := map[string]string{offsetsReplicas: "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}
	listeners := values["listeners"] + values["advertised.listeners"]
	if listeners == "" && cmp.Or(values["host.name"], values["port"], values["advertised.port"], values["advertised.host.name"]) == "" {
		defaults["advertised.listeners"] = withoutConfiguration["advertised.listeners"]
	}
	if strings.Contains(listeners, "PLAINTEXT_HOST://") {
		defaults["listener.security.protocol.map"] = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT"
		defaults["group.initial.rebalance.delay.ms"] = "0"
	}
	if strings.Contains(listeners, "PLAINTEXT_HOST://0.0.0.0") {
		defaults["advertised.listeners"] = "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092"
	}
	if controllers != "" && strings.Contains(listeners, "CONTROLLER://") {
		defaults["controller.listener.names"] = "CONTROLLER"
	}
	for key, value := range defaults {
		values[key] = cmp.Or(values[key], value)
	}
	return nil
}
