package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// bitnamiDefaults are the lines of Kafka's own server.properties that Bitnami's image keeps.
var bitnamiDefaults = map[string]string{
	"log.dirs": bitnamiKafka + "/data", "num.partitions": "1",
	"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
}

// bitnamiNames are the variables that are not named like their keys.
var bitnamiNames = map[string]string{
	"KAFKA_LOGS_DIRS": "log.dirs", "KAFKA_SEGMENT_BYTES": "log.segment.bytes", "KAFKA_MAX_MESSAGE_BYTES": "message.max.bytes",
	"KAFKA_ZOOKEEPER_CONNECT_TIMEOUT_MS": "zookeeper.connection.timeout.ms",
	"KAFKA_KRAFT_CLUSTER_ID":             "understudy.cluster.id", "KAFKA_CLUSTER_ID": "understudy.cluster.id",
}

// bitnamiAliases are the keys that the image also takes from a variable without CFG. It ignores all others.
var bitnamiAliases = strings.Fields(`
	advertised.listeners auto.create.topics.enable broker.id controller.quorum.voters default.replication.factor delete.topic.enable
	inter.broker.listener.name listener.security.protocol.map listeners log.dirs log.flush.interval.messages log.flush.interval.ms
	log.message.format.version log.retention.bytes log.retention.hours log.segment.bytes message.max.bytes node.id num.io.threads
	num.network.threads num.partitions num.recovery.threads.per.data.dir offsets.topic.replication.factor process.roles
	socket.receive.buffer.bytes socket.request.max.bytes socket.send.buffer.bytes ssl.endpoint.identification.algorithm
	transaction.state.log.min.isr transaction.state.log.replication.factor zookeeper.connect zookeeper.connection.timeout.ms`)

func isBitnamiAlias(key string) bool {
	return slices.Contains(bitnamiAliases, key) || strings.HasPrefix(key, "understudy.")
}

// ignoredByBitnami names the variables that would set a key in the other images of Kafka.
func ignoredByBitnami(environment map[string]string) (warnings []config.Warning) {
	for _, name := range slices.Sorted(maps.Keys(environment)) {
		if rest, found := strings.CutPrefix(name, "KAFKA_"); found && config.IsBrokerKey(bitnamiKey(rest)) && !isBitnamiAlias(bitnamiKey(rest)) {
			warnings = append(warnings, config.Warning{Key: name, Message: "no effect, as in the image bitnami/kafka; write KAFKA_CFG_" + rest})
		}
	}
	return warnings
}

const bitnamiConfig = "/opt/bitnami/kafka/config"

// bitnamiCopy matches the path to which the image copies a mounted file, and has its name.
var bitnamiCopy = regexp.MustCompile(`/opt/bitnami/kafka/conf(?:ig)?/([^\s"',;:]+)`)

// bitnamiFile returns the path of a mounted configuration file or certificate, or "".
func bitnamiFile(environment map[string]string, files fs.FS, name string) string {
	return firstFile(files, name, cmp.Or(environment["KAFKA_MOUNTED_CONF_DIR"], bitnamiKafka+"/config"), bitnamiConfig, "/opt/bitnami/kafka/conf")
}

// isBitnamiKafka reports whether the container replaces bitnami/kafka. Files for other images often
// have a leftover such as ALLOW_PLAINTEXT_LISTENER=yes, which must not move their data.
func isBitnamiKafka(environment map[string]string, files fs.FS) bool {
	records := func(folder string) bool { return hasRecords(files, folder) }
	return replacesBitnami(environment, files, bitnamiKafka, records, kafkaDataDir) ||
		has(environment, "KAFKA_CFG_ZOOKEEPER_CONNECT", "KAFKA_CFG_PROCESS_ROLES", "KAFKA_CFG_LISTENERS") &&
			environment["KAFKA_ZOOKEEPER_CONNECT"]+environment["KAFKA_PROCESS_ROLES"] == ""
}

// readBitnamiKafka reads the variables and files of the image bitnami/kafka. A mounted file replaces
// the variables for keys.
func readBitnamiKafka(environment map[string]string, files fs.FS) (plan Plan, err error) {
	environment = withFileVariables(environment, files)
	for old, name := range map[string]string{
		"KAFKA_BROKER_USER": "KAFKA_CLIENT_USERS", "KAFKA_BROKER_PASSWORD": "KAFKA_CLIENT_PASSWORDS",
		"KAFKA_CLIENT_LISTENER": "KAFKA_CLIENT_LISTENER_NAME", "KAFKA_CFG_TLS_CLIENT_AUTH": "KAFKA_TLS_CLIENT_AUTH",
		"KAFKA_CFG_TLS_TYPE": "KAFKA_TLS_TYPE",
	} {
		environment[name] = cmp.Or(environment[old], environment[name])
		delete(environment, old)
	}
	const authorizer = "AUTHORIZER_CLASS_NAME"
	if environment["KAFKA_"+authorizer] != "" && environment["UNDERSTUDY_IMAGE"] != "bitnami" && !has(environment, "KAFKA_CFG_") {
		return Plan{}, errors.New("the volume is that of bitnami/kafka, which ignores KAFKA_" + authorizer +
			": write KAFKA_CFG_" + authorizer + ", or mount the folder with the records at " + kafkaDataDir)
	}
	var values map[string]string
	mounted := bitnamiFile(environment, files, "server.properties")
	if mounted != "" {
		values, err = readProperties(files, mounted)
	} else {
		values, err = bitnamiSettings(environment)
	}
	if err != nil {
		return Plan{}, err
	}
	if values["zookeeper.connect"]+values["process.roles"] == "" && mounted != "" &&
		has(environment, "KAFKA_CFG_ZOOKEEPER_CONNECT", "KAFKA_ZOOKEEPER_CONNECT", "KAFKA_CFG_PROCESS_ROLES") {
		return Plan{}, errors.New(mounted + " replaces all variables, and has neither zookeeper.connect nor process.roles: " +
			"complete it, or write its keys as KAFKA_CFG_ variables and remove it")
	}
	if err := overrideBitnami(values, environment["KAFKA_EXTRA_FLAGS"]); err != nil {
		return Plan{}, err
	}
	if values["log.dir"] == "" {
		setDefault(values, "log.dirs", bitnamiDefaults["log.dirs"])
	}
	config.AddBrokerOptions(values, func(name string) string { return environment[name] })
	for key, value := range values {
		values[key] = bitnamiCopy.ReplaceAllStringFunc(value, func(copied string) string {
			return cmp.Or(bitnamiFile(environment, files, bitnamiCopy.FindStringSubmatch(copied)[1]), copied)
		})
	}
	setDefault(values, jaasFileKey, bitnamiFile(environment, files, "kafka_jaas.conf"))
	listeners := protocolsOf(values)
	for name, protocol := range listeners {
		if protocol == "PLAINTEXT" && denies(environment, "ALLOW_PLAINTEXT_LISTENER") {
			return Plan{}, fmt.Errorf("ALLOW_PLAINTEXT_LISTENER=%s, and the listener %s has neither TLS nor a login: allow it, or give it another protocol",
				environment["ALLOW_PLAINTEXT_LISTENER"], name)
		}
	}
	logins, err := readBitnamiLogins(environment, files)
	if err == nil && mounted == "" {
		err = errors.Join(bitnamiTLS(values, listeners, environment, files), logins.configure(values, listeners), bitnamiEnsemble(values, environment, files))
	}
	if err != nil {
		return Plan{}, err
	}
	replaced, err := checkReplacedVariables(mounted, values, environment, files)
	if err != nil {
		return Plan{}, err
	}
	if plan, err = planKafka(values, environment, files); err != nil || plan.Broker == nil {
		return plan, err
	}
	plan.Warnings = slices.Concat(plan.Warnings, replaced, ignoredByBitnami(environment), checkLogDirs(values, files))
	plan.Users = logins.scramUsers(values)
	client := logins.clientProperties(values, listeners, environment)
	plan.ClientFiles = map[string]string{bitnamiConfig + "/producer.properties": client, bitnamiConfig + "/consumer.properties": client}
	plan.EnsembleKey, err = bitnamiEnsembleKey(values, environment, files)
	return plan, err
}

// overrideBitnami applies the arguments that the image appends to the command of Kafka.
func overrideBitnami(values map[string]string, arguments string) error {
	for i, argument := range strings.Split(arguments, "--override") {
		key, value, found := strings.Cut(strings.TrimSpace(strings.TrimPrefix(argument, "=")), "=")
		if i > 0 && found {
			values[key] = value
		} else if key != "" {
			return errors.New("KAFKA_EXTRA_FLAGS has other arguments than --override KEY=VALUE: remove them")
		}
	}
	return nil
}

// bitnamiSettings returns the keys that variables set, and the defaults of the image.
func bitnamiSettings(environment map[string]string) (map[string]string, error) {
	for _, name := range []string{"BROKER_ID", "KAFKA_BROKER_ID", "KAFKA_NODE_ID", "KAFKA_CONTROLLER_QUORUM_VOTERS"} {
		if environment[name+"_COMMAND"] != "" {
			return nil, fmt.Errorf("%s_COMMAND is not run: set KAFKA_CFG_%s to its result", name, strings.TrimPrefix(name, "KAFKA_"))
		}
	}
	values := maps.Clone(bitnamiDefaults)
	// Without the prefix CFG, the image takes only names that it knows. These have priority.
	for _, prefix := range []string{"KAFKA_CFG_", "KAFKA_"} {
		for name, value := range environment {
			rest, found := strings.CutPrefix(name, prefix)
			key := cmp.Or(bitnamiNames[name], bitnamiKey(rest))
			if !found || prefix == "KAFKA_" && bitnamiNames[name] == "" && !isBitnamiAlias(key) {
				continue
			}
			if err := set(values, key, name, value); err != nil {
				return nil, err
			}
		}
	}
	var voters []string
	for _, item := range items(environment["KAFKA_INITIAL_CONTROLLERS"]) { // id@host:port:directory
		voters = append(voters, item[:max(strings.LastIndexByte(item, ':'), 0)])
	}
	setDefault(values, "controller.quorum.voters", strings.Join(voters, ","))
	if values["process.roles"] != "" {
		setDefault(values, "controller.listener.names", "CONTROLLER")
	}
	return values, nil
}

// bitnamiKey converts the rest of a variable's name. The names of two listeners have an underscore.
func bitnamiKey(words string) string {
	key := strings.ToLower(keyOf.Replace(words))
	return strings.NewReplacer("listener.name.sasl.ssl.", "listener.name.sasl_ssl.", "listener.name.sasl.plaintext.", "listener.name.sasl_plaintext.").Replace(key)
}

// protocolsOf returns the security protocols of the listeners, by their names.
func protocolsOf(values map[string]string) map[string]string {
	mapped, protocols := map[string]string{}, map[string]string{}
	for _, item := range items(values["listener.security.protocol.map"]) {
		name, protocol, _ := strings.Cut(item, ":")
		mapped[strings.ToUpper(name)] = strings.ToUpper(protocol)
	}
	for _, item := range items(cmp.Or(values["listeners"], values["advertised.listeners"], "PLAINTEXT://:9092")) {
		name, _, _ := strings.Cut(item, "://")
		name = strings.ToUpper(name)
		protocols[name] = cmp.Or(mapped[name], name)
	}
	return protocols
}

// bitnamiTLS names the key stores, which have fixed names. Keys that are set remain.
func bitnamiTLS(values, listeners, environment map[string]string, files fs.FS) error {
	encrypted := false
	for name, protocol := range listeners {
		if !strings.HasSuffix(protocol, "SSL") {
			continue
		}
		encrypted = true
		setDefault(values, "listener.name."+strings.ToLower(name)+".ssl.client.auth", environment["KAFKA_TLS_"+name+"_CLIENT_AUTH"])
	}
	if !encrypted {
		return nil
	}
	setDefault(values, "ssl.client.auth", cmp.Or(environment["KAFKA_TLS_CLIENT_AUTH"], "required"))
	password, err := secret(environment, files, "KAFKA_CERTIFICATE_PASSWORD")
	if err != nil {
		return err
	}
	find := func(name string) string { // the message about a missing file names its usual place
		return cmp.Or(bitnamiFile(environment, files, "certs/"+name), bitnamiConfig+"/certs/"+name)
	}
	extension := "." + strings.ToLower(cmp.Or(environment["KAFKA_TLS_TYPE"], "JKS"))
	setDefault(values, "ssl.truststore.location", cmp.Or(environment["KAFKA_TLS_TRUSTSTORE_FILE"], find("kafka.truststore"+extension)))
	setDefault(values, "ssl.key.password", password)
	if extension != ".pem" {
		setDefault(values, "ssl.keystore.location", find("kafka.keystore"+extension))
		setDefault(values, "ssl.keystore.password", password)
		setDefault(values, "ssl.truststore.password", password)
		return nil
	}
	for key, name := range map[string]string{"ssl.keystore.key": "kafka.keystore.key", "ssl.keystore.certificate.chain": "kafka.keystore.pem"} {
		content, err := readFile(files, find(name))
		if err != nil {
			return fmt.Errorf("a listener needs a certificate: %w", err)
		}
		setDefault(values, key, string(content))
	}
	return nil
}

// bitnamiEnsemble reads how the broker connects to ZooKeeper.
func bitnamiEnsemble(values, environment map[string]string, files fs.FS) error {
	protocol := strings.ToUpper(environment["KAFKA_ZOOKEEPER_PROTOCOL"])
	if !slices.Contains([]string{"", "PLAINTEXT", "SASL", "SSL", "SASL_SSL"}, protocol) {
		return fmt.Errorf("KAFKA_ZOOKEEPER_PROTOCOL=%s: write PLAINTEXT, SASL, SSL or SASL_SSL", protocol)
	}
	login, err := userOf(environment, files, "KAFKA_ZOOKEEPER")
	if err != nil {
		return err
	}
	logsIn := strings.Contains(protocol, "SASL") || protocol == "" && login.name != ""
	if logsIn && values[jaasFileKey] == "" {
		if login.name == "" || login.password == "" {
			return errors.New("the broker logs in to ZooKeeper: set KAFKA_ZOOKEEPER_USER and KAFKA_ZOOKEEPER_PASSWORD")
		}
		values[config.JAASText] = digestSection("Client", login.options())
	}
	if !strings.Contains(protocol, "SSL") {
		return nil
	}
	values["zookeeper.ssl.client.enable"] = "true"
	extension := "." + strings.ToLower(cmp.Or(environment["KAFKA_ZOOKEEPER_TLS_TYPE"], "JKS"))
	if denies(environment, "KAFKA_ZOOKEEPER_TLS_VERIFY_HOSTNAME") {
		values["zookeeper.ssl.endpoint.identification.algorithm"] = ""
	}
	for _, store := range []string{"keystore", "truststore"} {
		password, err := secret(environment, files, "KAFKA_ZOOKEEPER_TLS_"+strings.ToUpper(store)+"_PASSWORD")
		if err != nil {
			return err
		}
		location := cmp.Or(environment["KAFKA_ZOOKEEPER_TLS_"+strings.ToUpper(store)+"_FILE"],
			bitnamiFile(environment, files, "certs/zookeeper."+store+extension))
		setDefault(values, "zookeeper.ssl."+store+".location", location)
		setDefault(values, "zookeeper.ssl."+store+".password", password)
	}
	return nil
}

// bitnamiEnsembleKey returns the broker's certificate for ZooKeeper with its key, if these are in two PEM
// files. The image appends one to the other.
func bitnamiEnsembleKey(values, environment map[string]string, files fs.FS) (string, error) {
	store, keyFile := values["zookeeper.ssl.keystore.location"], bitnamiFile(environment, files, "certs/zookeeper.keystore.key")
	if !strings.EqualFold(environment["KAFKA_ZOOKEEPER_TLS_TYPE"], "PEM") || store == "" || keyFile == "" {
		return "", nil
	}
	certificate, err := readFile(files, store)
	if err != nil || strings.Contains(string(certificate), "PRIVATE KEY-----") {
		return "", err
	}
	key, err := readFile(files, keyFile)
	return string(certificate) + "\n" + string(key), err
}
