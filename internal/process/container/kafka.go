package container

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// LocationFile has the keys of a broker that depend on its pod's place in Kubernetes.
const LocationFile = "/mnt/location/server.properties"

const (
	mountedProperties = "/mnt/shared/config/server.properties"
	secretsDir        = "/etc/kafka/secrets/"
	jaasFileKey       = "java.security.auth.login.config"
	kafkaDataDir      = "/var/lib/kafka/data"
)

// notKeys are variables of the start scripts, of Java and of its loggers. Of these, only the options
// for logins have an effect: see config.BrokerVariables.
var notKeys = []string{
	"KAFKA_GC_LOG_OPTS", "KAFKA_HEAP_OPTS", "KAFKA_JMX_HOSTNAME", "KAFKA_JMX_OPTS", "KAFKA_JMX_PORT",
	"KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_LOG4J_LOGGERS", "KAFKA_LOG4J_OPTS", "KAFKA_LOG4J_ROOT_LOGLEVEL",
	"KAFKA_OPTS", "KAFKA_TOOLS_LOG4J_LOGLEVEL", "KAFKA_VERSION",
}

// keyOf converts the rest of a variable's name: A_B is a.b, A__B is a_b, A___B is a-b.
var keyOf = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// withoutConfiguration is what apache/kafka runs without variables and files: a single broker for
// clients on the same machine.
var withoutConfiguration = map[string]string{
	"broker.id": "1", "listeners": "PLAINTEXT://:9092", "advertised.listeners": "PLAINTEXT://localhost:9092",
	"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
}

func readKafka(environment map[string]string, files fs.FS) (Plan, error) {
	if isBitnamiKafka(environment, files) {
		return readBitnamiKafka(environment, files)
	}
	values, err := readApache(environment, files)
	if err != nil {
		return Plan{}, err
	}
	warnings, err := chooseLogDir(values, environment, files)
	if err != nil {
		return Plan{}, err
	}
	plan, err := planKafka(values, environment, files)
	plan.Warnings = append(plan.Warnings, warnings...)
	return plan, err
}

// chooseLogDir decides on KAFKA_LOG_DIR, which apache/kafka obeys and cp-kafka ignores. The records show which image was
// meant, and then the volumes.
func chooseLogDir(values, environment map[string]string, files fs.FS) ([]config.Warning, error) {
	named := path.Clean(values["log.dir"])
	if environment["KAFKA_LOG_DIR"] == "" || values["log.dirs"] != "" || named == kafkaDataDir {
		return nil, nil
	}
	there, usual := firstFile(files, "meta.properties", items(named)...) != "", firstFile(files, "meta.properties", kafkaDataDir) != ""
	if there && usual {
		return nil, fmt.Errorf("there are records in %s and in KAFKA_LOG_DIR=%s: name the right folder in KAFKA_LOG_DIRS", kafkaDataDir, named)
	}
	if !usual && (there || onVolume(files, named) || !onVolume(files, kafkaDataDir)) {
		return nil, nil
	}
	values["log.dirs"] = kafkaDataDir
	return []config.Warning{{Key: "KAFKA_LOG_DIR", Message: "no effect, as in the image cp-kafka: the records are in " + kafkaDataDir +
		"; for another folder, set KAFKA_LOG_DIRS"}}, nil
}

// planKafka completes the keys in the same way for all images.
func planKafka(values, environment map[string]string, files fs.FS) (Plan, error) {
	config.AddBrokerOptions(values, func(name string) string { return environment[name] })
	if err := config.ResolveProviders(values); err != nil {
		return Plan{}, err
	}
	if values["log.dirs"] == "" && values["log.dir"] == "" {
		values["log.dirs"] = kafkaDataDir
	}
	if values["listeners"] == "" && values["advertised.listeners"] != "" {
		values["listeners"] = onAllInterfaces(values["advertised.listeners"])
	}
	if id := environment["CLUSTER_ID"]; id != "" {
		values["understudy.cluster.id"] = id
	}
	// The containers of a cluster start together: like cp-kafka, wait for ZooKeeper.
	values["zookeeper.connection.timeout.ms"] = cmp.Or(values["zookeeper.connection.timeout.ms"], "40000")
	return replaceKRaft(values, files)
}

// readApache reads the variables and files of the images apache/kafka and cp-kafka.
func readApache(environment map[string]string, files fs.FS) (map[string]string, error) {
	values := map[string]string{}
	for _, file := range []string{mountedProperties, LocationFile} {
		mounted, err := readProperties(files, file)
		if err != nil {
			return nil, err
		}
		maps.Copy(values, mounted)
	}
	settings, err := kafkaSettings(environment)
	if err != nil {
		return nil, err
	}
	maps.Copy(values, settings)
	if len(values) == 0 {
		maps.Copy(values, withoutConfiguration)
	}
	return values, readSecrets(values, files)
}

// kafkaSettings returns the keys that variables set.
func kafkaSettings(environment map[string]string) (map[string]string, error) {
	settings := map[string]string{}
	for name, value := range environment {
		key, found := strings.CutPrefix(name, "KAFKA_")
		if !found || slices.Contains(notKeys, name) {
			continue
		}
		if err := set(settings, strings.ToLower(keyOf.Replace(key)), name, value); err != nil {
			return nil, err
		}
	}
	return settings, nil
}

// set sets a key to the value of a variable. The images write it into a properties file, where
// backslashes have a meaning.
func set(values map[string]string, key, variable, text string) error {
	value, err := config.ParsePropertyValue(text)
	if err != nil {
		return fmt.Errorf("%s: %w", variable, err)
	}
	values[key] = value
	return nil
}

// readSecrets replaces the keys with which the images name files in secretsDir by Kafka's own.
func readSecrets(values map[string]string, files fs.FS) error {
	for _, store := range []string{"ssl.keystore", "ssl.truststore"} {
		if name := values[store+".filename"]; name != "" {
			values[store+".location"] = secretsDir + name
		}
		delete(values, store+".filename")
	}
	for _, secret := range []string{"ssl.key", "ssl.keystore", "ssl.truststore"} {
		if name := values[secret+".credentials"]; name != "" {
			password, err := readFile(files, secretsDir+name)
			if err != nil {
				return fmt.Errorf("%s.credentials names a file that cannot be read: %w", secret, err)
			}
			values[secret+".password"] = strings.TrimRight(string(password), "\r\n")
		}
		delete(values, secret+".credentials")
	}
	return nil
}

// onAllInterfaces returns listeners for advertised ones: the same names and ports on all interfaces.
func onAllInterfaces(advertised string) string {
	listeners := strings.Split(advertised, ",")
	for i, listener := range listeners {
		name, address, _ := strings.Cut(listener, "://")
		listeners[i] = name + "://0.0.0.0" + address[max(strings.LastIndexByte(address, ':'), 0):]
	}
	return strings.Join(listeners, ",")
}
