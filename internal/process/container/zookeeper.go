package container

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// The volumes of the image zookeeper.
const (
	officialData = "/data"
	officialLog  = "/datalog"
)

// mountedZooCfg has keys that variables can replace, like the file of a broker next to it.
const mountedZooCfg = "/mnt/shared/config/zoo.cfg"

// zooKeys are the keys that the variables of the image zookeeper set.
var zooKeys = map[string]string{
	"ZOO_4LW_COMMANDS_WHITELIST":    "4lw.commands.whitelist",
	"ZOO_ADMINSERVER_ENABLED":       "admin.enableServer",
	"ZOO_AUTOPURGE_PURGEINTERVAL":   "autopurge.purgeInterval",
	"ZOO_AUTOPURGE_SNAPRETAINCOUNT": "autopurge.snapRetainCount",
	"ZOO_DATA_DIR":                  "dataDir",
	"ZOO_DATA_LOG_DIR":              "dataLogDir",
	"ZOO_INIT_LIMIT":                "initLimit",
	"ZOO_MAX_CLIENT_CNXNS":          "maxClientCnxns",
	"ZOO_STANDALONE_ENABLED":        "standaloneEnabled",
	"ZOO_SYNC_LIMIT":                "syncLimit",
	"ZOO_TICK_TIME":                 "tickTime",
}

// jvmProperty is the definition of a system property in a shell script.
var jvmProperty = regexp.MustCompile(`-D[^\s"'\\]+`)

// isOfficialVariable reports whether a variable has an effect in the image zookeeper.
func isOfficialVariable(name string) bool {
	return zooKeys[name] != "" || slices.Contains([]string{"ZOO_CFG_EXTRA", "ZOO_CONF_DIR", "ZOO_MY_ID", "ZOO_SERVERS"}, name)
}

func hasOfficialVariables(environment map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(environment)), isOfficialVariable)
}

// readZooKeeper plans a container with a member. A mounted zoo.cfg replaces all variables except
// the member's number and Bitnami's logins.
func readZooKeeper(environment map[string]string, files fs.FS) (plan Plan, err error) {
	bitnami := isBitnamiZooKeeper(environment, files)
	dir := cmp.Or(environment["ZOO_CONF_DIR"], "/conf")
	if mounted := firstFile(files, "zoo.cfg", bitnamiZooConfigs...); bitnami && mounted != "" {
		dir = path.Dir(mounted)
	}
	number := cmp.Or(environment["ZOO_MY_ID"], environment["ZOO_SERVER_ID"], environment["ZOOKEEPER_SERVER_ID"])
	values, err := readProperties(files, dir+"/zoo.cfg")
	switch {
	case err != nil || values != nil:
	case bitnami:
		values, err = bitnamiZoo(environment, files)
		number = cmp.Or(environment["ZOO_SERVER_ID"], number)
	case isConfluent(environment, files):
		values, err = confluent(environment, files)
		number = cmp.Or(environment["ZOOKEEPER_SERVER_ID"], number)
		plan.Warnings = ignoredVariables(environment, values, true)
	default:
		values, err = official(environment, files)
		if environment["ZOO_SERVERS"] == "" { // its only member has the number 1
			number = environment["ZOO_MY_ID"]
		}
		plan.Warnings = ignoredVariables(environment, values, false)
	}
	if err != nil {
		return Plan{}, err
	}
	script, err := readFile(files, dir+"/java.env") // it sets variables for the JVM
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Plan{}, err
	}
	config.AddMemberOptions(values, func(name string) string {
		return environment[name] + " " + strings.Join(jvmProperty.FindAllString(string(script), -1), " ")
	})
	if _, err := readFile(files, values["dataDir"]+"/myid"); err != nil { // a stored number stays
		values["myid"] = cmp.Or(number, "1")
	}
	plan.Member = values
	if !bitnami {
		return plan, nil
	}
	if err := bitnamiZooLogins(values, environment, files); err != nil {
		return Plan{}, err
	}
	plan.ClientFiles, err = bitnamiZooClient(environment, files)
	return plan, err
}

// official converts the variables of the image zookeeper.
func official(environment map[string]string, files fs.FS) (map[string]string, error) {
	values := map[string]string{"dataDir": officialData, "dataLogDir": officialLog, "tickTime": "2000", "initLimit": "5", "syncLimit": "2"}
	mounted, err := readProperties(files, mountedZooCfg)
	if err != nil {
		return nil, err
	}
	maps.Copy(values, mounted)
	for name, key := range zooKeys {
		if value := environment[name]; value != "" {
			values[key] = value
		}
	}
	servers := cmp.Or(environment["ZOO_SERVERS"], "server.1=localhost:2888:3888;"+clientPort)
	for _, entry := range strings.Fields(servers + " " + environment["ZOO_CFG_EXTRA"]) {
		key, value, _ := strings.Cut(entry, "=")
		if err := set(values, key, "ZOO_CFG_EXTRA", value); err != nil {
			return nil, err
		}
	}
	return values, nil
}
