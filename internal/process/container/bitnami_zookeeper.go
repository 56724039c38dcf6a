package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/process/config"
)

// bitnamiZooKeys are the keys that the variables of the image bitnami/zookeeper set.
var bitnamiZooKeys = map[string]string{
	"ZOO_4LW_COMMANDS_WHITELIST":         "4lw.commands.whitelist",
	"ZOO_ADMIN_SERVER_PORT_NUMBER":       "admin.serverPort",
	"ZOO_AUTOPURGE_INTERVAL":             "autopurge.purgeInterval",
	"ZOO_AUTOPURGE_RETAIN_COUNT":         "autopurge.snapRetainCount",
	"ZOO_DATA_LOG_DIR":                   "dataLogDir",
	"ZOO_INIT_LIMIT":                     "initLimit",
	"ZOO_MAX_CLIENT_CNXNS":               "maxClientCnxns",
	"ZOO_MAX_CNXNS":                      "maxCnxns",
	"ZOO_MAX_SESSION_TIMEOUT":            "maxSessionTimeout",
	"ZOO_PEER_TYPE":                      "peerType",
	"ZOO_PORT_NUMBER":                    "clientPort",
	"ZOO_PRE_ALLOC_SIZE":                 "preAllocSize",
	"ZOO_PROMETHEUS_METRICS_PORT_NUMBER": "metricsProvider.httpPort",
	"ZOO_SNAPCOUNT":                      "snapCount",
	"ZOO_SYNC_LIMIT":                     "syncLimit",
	"ZOO_TICK_TIME":                      "tickTime",
}

// bitnamiZooDefaults are those of the image. Its health check asks ruok.
var bitnamiZooDefaults = map[string]string{
	"dataDir": bitnamiZooKeeper + "/data", "clientPort": clientPort, "tickTime": "2000", "initLimit": "10", "syncLimit": "5",
	"maxSessionTimeout": "40000", "4lw.commands.whitelist": "srvr,mntr,ruok",
}

const bitnamiZooConfig = "/opt/bitnami/zookeeper/conf"

// bitnamiZooConfigs are where zoo.cfg can be mounted.
var bitnamiZooConfigs = []string{bitnamiZooConfig, bitnamiZooKeeper + "/conf"}

// isBitnamiZooKeeper reports whether the container replaces bitnami/zookeeper. Files for other images
// often have a leftover such as ALLOW_ANONYMOUS_LOGIN=yes, which must not move their data.
func isBitnamiZooKeeper(environment map[string]string, files fs.FS) bool {
	znodes := func(folder string) bool { return hasZnodes(files, folder) }
	if replacesBitnami(environment, files, bitnamiZooKeeper, znodes, confluentData, cmp.Or(environment["ZOO_DATA_DIR"], officialData)) {
		return true
	}
	if has(environment, "ZOO_MY_ID", "ZOOKEEPER_CLIENT_PORT", "ZOOKEEPER_SECURE_CLIENT_PORT") {
		return false
	}
	protected := slices.ContainsFunc([]string{"ZOO_ENABLE_AUTH", "ZOO_ENABLE_QUORUM_AUTH", "ZOO_TLS_CLIENT_ENABLE", "ZOO_TLS_QUORUM_ENABLE"},
		func(name string) bool { return isYes(environment[name]) })
	servers := environment["ZOO_SERVERS"]
	return protected || denies(environment, "ALLOW_ANONYMOUS_LOGIN") || servers != "" && !strings.Contains(servers, "=")
}

// bitnamiZoo converts the variables of the image bitnami/zookeeper.
func bitnamiZoo(environment map[string]string, files fs.FS) (map[string]string, error) {
	values := maps.Clone(bitnamiZooDefaults)
	for name, key := range bitnamiZooKeys {
		if environment[name] != "" {
			values[key] = environment[name]
		}
	}
	for name, key := range map[string]string{
		"ZOO_ENABLE_ADMIN_SERVER": "admin.enableServer", "ZOO_LISTEN_ALLIPS_ENABLED": "quorumListenOnAllIPs", "ZOO_RECONFIG_ENABLED": "reconfigEnabled",
	} {
		if environment[name] != "" {
			values[key] = strconv.FormatBool(isYes(environment[name]))
		}
	}
	if isYes(environment["ZOO_ENABLE_PROMETHEUS_METRICS"]) {
		values["metricsProvider.className"] = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
	} else {
		delete(values, "metricsProvider.httpPort")
	}
	err := errors.Join(bitnamiMembers(values, environment["ZOO_SERVERS"]), bitnamiZooTLS(values, environment, files))
	if err != nil {
		return nil, err
	}
	for name, value := range environment {
		if key, found := strings.CutPrefix(name, "ZOO_CFG_"); found {
			if err := set(values, strings.ReplaceAll(key, "_", "."), name, value); err != nil {
				return nil, err
			}
		}
	}
	return values, nil
}

// bitnamiMembers reads host:2888:3888,host:2888:3888, optionally with their numbers: host:2888:3888::1.
func bitnamiMembers(values map[string]string, text string) error {
	servers := items(text)
	if len(servers) < 2 {
		return nil // it runs alone
	}
	for i, server := range servers {
		address, number, numbered := strings.Cut(server, "::")
		if !numbered {
			number = strconv.Itoa(i + 1)
		}
		key := "server." + number
		if values[key] != "" {
			return fmt.Errorf("ZOO_SERVERS has the number %s twice", number)
		}
		values[key] = address + ";" + values["clientPort"]
	}
	return nil
}

func bitnamiZooTLS(values, environment map[string]string, files fs.FS) error {
	for _, side := range []struct{ variables, keys, on, value string }{
		{"ZOO_TLS_CLIENT_", "ssl.", "secureClientPort", cmp.Or(environment["ZOO_TLS_PORT_NUMBER"], "3181")},
		{"ZOO_TLS_QUORUM_", "ssl.quorum.", "sslQuorum", "true"},
	} {
		if !isYes(environment[side.variables+"ENABLE"]) {
			continue
		}
		values[side.on] = side.value
		auth := side.variables + "AUTH"
		if side.on == "sslQuorum" {
			auth = side.variables + "CLIENT_AUTH"
		}
		values[side.keys+"clientAuth"] = cmp.Or(environment[auth], "need")
		for _, store := range []string{"keyStore", "trustStore"} {
			variable := side.variables + strings.ToUpper(store)
			password, err := secret(environment, files, variable+"_PASSWORD")
			if err != nil {
				return err
			}
			values[side.keys+store+".location"], values[side.keys+store+".password"] = environment[variable+"_FILE"], password
		}
	}
	return nil
}

// bitnamiZooLogins reads the users. Bitnami's image keeps other clients out by an ACL on the root,
// even with ALLOW_ANONYMOUS_LOGIN=yes. Here they get no session.
func bitnamiZooLogins(values, environment map[string]string, files fs.FS) error {
	if err := bitnamiMemberLogins(values, environment, files); err != nil {
		return err
	}
	if !isYes(environment["ZOO_ENABLE_AUTH"]) {
		text := strings.ToLower(environment["ZOO_ENABLE_AUTH"])
		if !slices.Contains([]string{"", "no", "false", "0"}, text) && !isYes(environment["ALLOW_ANONYMOUS_LOGIN"]) {
			return fmt.Errorf("ZOO_ENABLE_AUTH=%s: write yes or no", environment["ZOO_ENABLE_AUTH"])
		}
		if denies(environment, "ALLOW_ANONYMOUS_LOGIN") {
			return fmt.Errorf("ALLOW_ANONYMOUS_LOGIN=%s, and no client can log in: allow it, or set ZOO_ENABLE_AUTH=yes with ZOO_SERVER_USERS and ZOO_SERVER_PASSWORDS",
				environment["ALLOW_ANONYMOUS_LOGIN"])
		}
		return nil
	}
	known, err := usersOf(environment, files, "ZOO_SERVER")
	if err != nil {
		return err
	}
	values["sessionRequireClientSASLAuth"] = "true"
	if values[jaasFileKey] != "" {
		return nil
	}
	if len(known) == 0 {
		return errors.New("ZOO_ENABLE_AUTH is on, and no client can log in: set ZOO_SERVER_USERS and ZOO_SERVER_PASSWORDS")
	}
	values[config.JAASText] += digestSection("Server", accepting(known...))
	return nil
}

// bitnamiMemberLogins makes the members log in to each other.
func bitnamiMemberLogins(values, environment map[string]string, files fs.FS) error {
	if !isYes(environment["ZOO_ENABLE_QUORUM_AUTH"]) {
		return nil
	}
	for _, key := range []string{"enableSasl", "learnerRequireSasl", "serverRequireSasl"} {
		setDefault(values, "quorum.auth."+key, "true")
	}
	if values[jaasFileKey] != "" {
		return nil
	}
	known, knownErr := usersOf(environment, files, "ZOO_QUORUM_SERVER")
	own, ownErr := userOf(environment, files, "ZOO_QUORUM_LEARNER")
	if err := errors.Join(knownErr, ownErr); err != nil {
		return err
	}
	if len(known) == 0 || own.name == "" || own.password == "" {
		return errors.New("ZOO_ENABLE_QUORUM_AUTH is on, and no member can log in: set ZOO_QUORUM_LEARNER_USER, ZOO_QUORUM_LEARNER_PASSWORD, " +
			"ZOO_QUORUM_SERVER_USERS and ZOO_QUORUM_SERVER_PASSWORDS")
	}
	values[config.JAASText] += digestSection("QuorumServer", accepting(known...)) + digestSection("QuorumLearner", own.options())
	return nil
}

// bitnamiZooClient returns the file with which the image's zkCli.sh logs in.
func bitnamiZooClient(environment map[string]string, files fs.FS) (map[string]string, error) {
	clientFiles := map[string]string{}
	client, err := userOf(environment, files, "ZOO_CLIENT")
	if client.name != "" && isYes(environment["ZOO_ENABLE_AUTH"]) {
		clientFiles[bitnamiZooConfig+"/client_jaas.conf"] = digestSection("Client", client.options())
	}
	return clientFiles, err
}
