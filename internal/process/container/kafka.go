package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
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
	innerVariable     = "UNDERSTUDY_INNER_LISTENER" // the Helm chart sets it if it adds the listener EXTERNAL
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

// capitals restores the only keys that have some.
var capitals = strings.NewReplacer(
	"javax.net.ssl.truststorepassword", "javax.net.ssl.trustStorePassword", "javax.net.ssl.truststore", "javax.net.ssl.trustStore")

// withoutConfiguration is what apache/kafka runs without variables and files: a single broker for
// clients on the same machine.
var withoutConfiguration = map[string]string{"listeners": "PLAINTEXT://:9092", "advertised.listeners": "PLAINTEXT://localhost:9092"}

func readKafka(environment map[string]string, files fs.FS) (Plan, error) {
	if isBitnamiKafka(environment, files) {
		return readBitnamiKafka(environment, files)
	}
	values, replaced, err := readApache(environment, files)
	if err != nil {
		return Plan{}, err
	}
	folders, err := chooseLogDirs(values, environment, files)
	if err != nil {
		return Plan{}, err
	}
	addLocalID(values, files)
	plan, err := planKafka(values, environment, files)
	plan.Warnings = slices.Concat(plan.Warnings, replaced, folders)
	return plan, err
}

// planKafka completes the keys in the same way for all images.
func planKafka(values, environment map[string]string, files fs.FS) (Plan, error) {
	config.AddBrokerOptions(values, func(name string) string { return environment[name] })
	shareUsers(values, environment[innerVariable])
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

// readApache reads the variables and files of the images apache/kafka and cp-kafka. It warns of the keys of the
// mounted file that variables replace.
func readApache(environment map[string]string, files fs.FS) (values map[string]string, warnings []config.Warning, err error) {
	mounted, mountedErr := readProperties(files, mountedProperties)
	location, locationErr := readProperties(files, LocationFile)
	settings, settingsErr := kafkaSettings(environment)
	added, addedErr := confluentFile(files, "kafka")
	fallback, fallbackErr := readProperties(files, "/etc/kafka/docker/server.properties")
	if err := cmp.Or(mountedErr, locationErr, settingsErr, addedErr, fallbackErr); err != nil {
		return nil, nil, err
	}
	values = map[string]string{}
	for _, layer := range []map[string]string{mounted, location, settings, added} {
		maps.Copy(values, layer)
	}
	if len(values) == 0 {
		maps.Copy(values, fallback)
	}
	if len(values) == 0 {
		maps.Copy(values, withoutConfiguration)
	}
	warnings = addLocalDefaults(values)
	if isProtected(mounted) && !isProtected(values) {
		return nil, nil, errors.New(mountedProperties + " has listeners with TLS or a login, and the variables replace them all by PLAINTEXT: " +
			"set their protocol in KAFKA_LISTENERS (in the Helm chart: security.protocol), or remove them from the file")
	}
	for _, key := range slices.Sorted(maps.Keys(mounted)) {
		if strings.TrimSpace(mounted[key]) != strings.TrimSpace(values[key]) {
			warnings = append(warnings, config.Warning{Key: key, Message: "a variable replaces the value in " + mountedProperties})
		}
	}
	if err := checkExternal(values, environment[innerVariable]); err != nil {
		return nil, nil, err
	}
	return values, warnings, readSecrets(values, files)
}

// shareUsers gives the listener EXTERNAL the PLAIN users of the inner listener, if it has the same protocol and no users
// of its own. The users of SCRAM belong to all listeners anyway.
func shareUsers(values map[string]string, inner string) {
	const key, external = ".plain.sasl.jaas.config", "listener.name.external"
	protocols := protocolsOf(values)
	users, found := values["listener.name."+strings.ToLower(inner)+key]
	_, decided := values[external+key]
	if found && !decided && values[jaasFileKey] == "" && protocols[inner] != "" && protocols["EXTERNAL"] == protocols[inner] {
		values[external+key] = users
	}
}

// checkExternal fails if the listener EXTERNAL, which the Helm chart adds, has the protocol of the inner listener
// and lacks a key that restricts the clients of that one. The keys are not copied: they could also weaken EXTERNAL.
func checkExternal(values map[string]string, inner string) error {
	protocols := protocolsOf(values)
	if protocols[inner] == "" || protocols["EXTERNAL"] != protocols[inner] {
		return nil
	}
	const external = "listener.name.external."
	prefix := "listener.name." + strings.ToLower(inner) + "."
	clientAuth := cmp.Or(values[external+"ssl.client.auth"], values["ssl.client.auth"], "none")
	// Without a trust store, a certificate of any public authority is valid.
	needsTrust := !strings.EqualFold(clientAuth, "none") && cmp.Or(values["ssl.truststore.location"], values["ssl.truststore.certificates"],
		values[external+"ssl.truststore.location"], values[external+"ssl.truststore.certificates"]) == ""
	for _, name := range slices.Sorted(maps.Keys(values)) {
		key, found := strings.CutPrefix(name, prefix)
		if _, decided := values[external+key]; !found || decided {
			continue
		}
		if key == "ssl.client.auth" && !strings.EqualFold(strings.TrimSpace(values[name]), "none") ||
			strings.Contains(key, "sasl.oauthbearer.expected.") || needsTrust && strings.HasPrefix(key, "ssl.truststore.") {
			return fmt.Errorf("%s does not apply to clients outside, which use the listener EXTERNAL: set %s, too", name, external+key)
		}
	}
	return nil
}

// uses reports whether a listener has a protocol with this part.
func uses(values map[string]string, part string) bool {
	protocols := append(slices.Collect(maps.Values(protocolsOf(values))), values["security.inter.broker.protocol"])
	return slices.ContainsFunc(protocols, func(protocol string) bool { return strings.Contains(protocol, part) })
}

func isProtected(values map[string]string) bool { return uses(values, "SSL") || uses(values, "SASL") }

// kafkaSettings returns the keys that variables set.
func kafkaSettings(environment map[string]string) (map[string]string, error) {
	settings := map[string]string{}
	for name, value := range environment {
		key, found := strings.CutPrefix(name, "KAFKA_")
		if !found || slices.Contains(notKeys, name) {
			continue
		}
		if err := set(settings, capitals.Replace(strings.ToLower(keyOf.Replace(key))), name, value); err != nil {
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

// readSecrets replaces the keys with which the images name files in secretsDir by Kafka's own. A file may be missing
// where the images do not open it: without TLS, and the trust store while clients need no certificate.
func readSecrets(values map[string]string, files fs.FS) error {
	checksClients := false
	for key, value := range values {
		checksClients = checksClients || strings.HasSuffix(key, "ssl.client.auth") && !strings.EqualFold(value, "none")
	}
	for _, store := range []string{"ssl.key", "ssl.keystore", "ssl.truststore"} {
		name, credentials := values[store+".filename"], values[store+".credentials"]
		delete(values, store+".filename")
		delete(values, store+".credentials")
		if !strings.Contains(values["advertised.listeners"], "SSL://") && values[store+".location"] != "" {
			continue // the images then read neither
		}
		needed := uses(values, "SSL") && (store != "ssl.truststore" || checksClients)
		if name != "" && (needed || firstFile(files, name, secretsDir) != "") {
			values[store+".location"] = secretsDir + name
		}
		if credentials == "" || !needed && firstFile(files, credentials, secretsDir) == "" {
			continue
		}
		password, err := readFile(files, secretsDir+credentials)
		if err != nil {
			return fmt.Errorf("KAFKA_%s_CREDENTIALS names %s, which cannot be read: %w; mount it, or remove the variable",
				strings.ToUpper(strings.ReplaceAll(store, ".", "_")), secretsDir+credentials, cmp.Or(errors.Unwrap(err), err))
		}
		values[store+".password"] = strings.TrimRight(string(password), "\r\n")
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
