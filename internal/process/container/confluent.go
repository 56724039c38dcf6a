package container

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/process/config"
)

// The volumes of the image cp-zookeeper.
const (
	confluentData = "/var/lib/zookeeper/data"
	confluentLog  = "/var/lib/zookeeper/log"
)

// confluentWords are the variables that set a key in cp-zookeeper 7.9, without ZOOKEEPER_. The image
// ignores all others.
var confluentWords = strings.Fields(`
	ADMIN_COMMAND_URL ADMIN_ENABLE_SERVER ADMIN_IDLE_TIMEOUT ADMIN_SERVER_ADDRESS ADMIN_SERVER_PORT AUTH_PROVIDER_SASL
	AUTH_PROVIDER_X509 AUTOPURGE_PURGE_INTERVAL AUTOPURGE_SNAP_RETAIN_COUNT CLIENT_CNXN_SOCKET CLIENT_PORT CLIENT_PORT_ADDRESS
	CLIENT_PORT_UNIFICATION CNX_TIMEOUT ELECTION_ALG FORCE_SYNC FSYNC_WARNING_THRESHOLDMS GLOBAL_OUTSTANDING_LIMIT GROUPS INIT_LIMIT
	JUTE_MAX_BUFFER LEADER_SERVES MAX_CLIENT_CNXNS MAX_SESSION_TIMEOUT MIN_SESSION_TIMEOUT PRE_ALLOC_SIZE QUORUM_LISTEN_ON_ALL_IPS
	SECURE_CLIENT_PORT SERVERS SERVER_CNXN_FACTORY SERVER_CNXN_SOCKET SERVER_ID SKIP_ACL SNAP_COUNT SSL_AUTH_PROVIDER SSL_QUORUM
	SYNC_ENABLED SYNC_LIMIT TCP_KEEP_ALIVE TICK_TIME TRACE_FILE WEIGHTS X509_AUTHENTICATION_PROVIDER_SUPER_USER`)

// confluentTLSWords follow ZOOKEEPER_SSL_ and ZOOKEEPER_SSL_QUORUM_. OCPS is the image's typing error.
var confluentTLSWords = strings.Fields(`
	CIPHER_SUITES CLIENT_AUTH CONTEXT_SUPPLIER_CLASS CRL ENABLED_PROTOCOLS HANDSHAKE_DETECTION_TIMEOUT_MILLIS HOSTNAME_VERIFICATION
	KEYSTORE_LOCATION KEYSTORE_PASSWORD KEYSTORE_TYPE OCPS TRUSTSTORE_LOCATION TRUSTSTORE_PASSWORD TRUSTSTORE_TYPE`)

// confluentLists are the variables with several values, and the keys that these get with a number.
var confluentLists = map[string]string{"SERVERS": "server.", "GROUPS": "group.", "WEIGHTS": "weight."}

// isConfluentVariable reports whether a variable has an effect in cp-zookeeper, or names one of our own keys.
func isConfluentVariable(name string) bool {
	words, found := strings.CutPrefix(name, "ZOOKEEPER_")
	tls, isTLS := strings.CutPrefix(words, "SSL_")
	return found && (slices.Contains(confluentWords, words) || strings.HasPrefix(words, "UNDERSTUDY_") ||
		isTLS && slices.Contains(confluentTLSWords, strings.TrimPrefix(tls, "QUORUM_")))
}

func hasConfluentVariables(environment map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(environment)), isConfluentVariable)
}

// isConfluent reports whether the container replaces cp-zookeeper, and not the image zookeeper. Each ignores
// the variables of the other one, so many files have both kinds. The first clue that fits only one decides.
func isConfluent(environment map[string]string, files fs.FS) bool {
	if !hasConfluentVariables(environment) {
		return false
	}
	officialDir := cmp.Or(environment["ZOO_DATA_DIR"], officialData)
	mixed := hasOfficialVariables(environment)
	for _, clue := range []struct{ confluent, official bool }{
		{environment["ZOOKEEPER_SERVERS"] != "", len(strings.Fields(environment["ZOO_SERVERS"])) > 1},
		{hasZnodes(files, confluentData), hasApacheZnodes(files, officialDir)},
		{!mixed, false},
		{environment["ZOOKEEPER_DATA_DIR"] != "" && hasOurZnodes(files, environment["ZOOKEEPER_DATA_DIR"]), hasOurZnodes(files, officialDir)},
		{onVolume(files, confluentData), onVolume(files, officialDir)},
	} {
		if clue.confluent != clue.official {
			return clue.confluent
		}
	}
	return environment["ZOOKEEPER_CLIENT_PORT"]+environment["ZOOKEEPER_SECURE_CLIENT_PORT"] != "" // cp-zookeeper needs one
}

// confluent converts the variables of the image cp-zookeeper: ZOOKEEPER_SSL_CLIENT_AUTH is
// ssl.clientAuth, and ZOOKEEPER_SERVERS lists the members, separated by semicolons.
func confluent(environment map[string]string, files fs.FS) (map[string]string, error) {
	dataDir, logDir, err := confluentFolders(environment, files)
	if err != nil {
		return nil, err
	}
	values := map[string]string{"dataDir": dataDir, "dataLogDir": logDir, "initLimit": "10", "syncLimit": "5"}
	for name, value := range environment {
		words := strings.TrimPrefix(name, "ZOOKEEPER_")
		provider, isProvider := strings.CutPrefix(words, "AUTH_PROVIDER_")
		family := confluentLists[words]
		switch {
		case !isConfluentVariable(name) || words == "SERVER_ID":
		case isProvider:
			values["authProvider."+strings.ToLower(provider)] = value
		case family != "":
			for i, item := range strings.FieldsFunc(value, func(r rune) bool { return r == ';' }) {
				values[family+strconv.Itoa(i+1)] = item
			}
		default:
			if err := set(values, config.ZooKey(strings.NewReplacer("OCPS", "OCSP", "_", "").Replace(words)), name, value); err != nil {
				return nil, err
			}
		}
	}
	added, err := confluentFile(files, "zookeeper")
	maps.Copy(values, added)
	if values["clientPort"] == "" && values["secureClientPort"] == "" {
		values["clientPort"] = clientPort
	}
	return values, err
}

// confluentFile returns the keys in the file that Confluent's images write from their template, and start a server
// with. Here nothing else writes it, so it has only what a command has added.
func confluentFile(files fs.FS, server string) (map[string]string, error) {
	file := "/etc/kafka/" + server + ".properties"
	if template := firstFile(files, server+".properties.template", "/etc/confluent/docker"); template != "" {
		return nil, fmt.Errorf("%s is not read: remove it, and put the keys that you have added there into %s", template, file)
	}
	return readProperties(files, file)
}

// confluentFolders returns dataDir and dataLogDir. In cp-zookeeper no variable changes them. Another folder
// is taken only to keep znodes: if it has them, or if it alone is on a volume. That is the folder of
// ZOOKEEPER_DATA_DIR, or that of the image zookeeper, for which these variables may be leftovers.
func confluentFolders(environment map[string]string, files fs.FS) (dataDir, logDir string, err error) {
	type place struct{ data, log string }
	named := place{path.Clean(cmp.Or(environment["ZOOKEEPER_DATA_DIR"], confluentData)), cmp.Or(environment["ZOOKEEPER_DATA_LOG_DIR"], confluentLog)}
	if named.data != confluentData && hasOurZnodes(files, named.data) && hasZnodes(files, confluentData) {
		return "", "", fmt.Errorf("there are znodes in %s and in ZOOKEEPER_DATA_DIR=%s: remove the variable to use the first, "+
			"or empty the first to use the second", confluentData, named.data)
	}
	places := []place{{confluentData, confluentLog}, named, {officialData, officialLog}}
	index := slices.IndexFunc(places, func(p place) bool { return hasZnodes(files, p.data) })
	if index < 0 {
		index = max(0, slices.IndexFunc(places, func(p place) bool { return onVolume(files, p.data) }))
	}
	chosen := places[index]
	if index > 0 && !onVolume(files, chosen.log) && !hasLog(files, chosen.log) {
		return chosen.data, chosen.data, nil
	}
	return chosen.data, logFolder(files, chosen.data, chosen.log), nil
}

// ignoredVariables names the variables that look like settings of ZooKeeper, and have no effect.
func ignoredVariables(environment, values map[string]string, confluent bool) []config.Warning {
	var warnings []config.Warning
	for _, name := range slices.Sorted(maps.Keys(environment)) {
		message := ""
		switch {
		case confluent && isOfficialVariable(name):
			message = "no effect: this container replaces the image cp-zookeeper"
		case !confluent && isConfluentVariable(name):
			message = "no effect: this container replaces the image zookeeper"
		case name == "ZOOKEEPER_DATA_DIR" && environment[name] == values["dataDir"]:
		case name == "ZOOKEEPER_DATA_LOG_DIR" && environment[name] == values["dataLogDir"]:
		case confluent && strings.HasPrefix(name, "ZOOKEEPER_") && !isConfluentVariable(name):
			message = "no effect, as in the image cp-zookeeper; for other keys, write -Dzookeeper.KEY=VALUE in KAFKA_OPTS"
		}
		if message != "" {
			warnings = append(warnings, config.Warning{Key: name, Message: message})
		}
	}
	return warnings
}
