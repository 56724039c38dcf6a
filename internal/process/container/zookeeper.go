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
	bitnami := isBitnamiZooKeeper(withFileVariables(environment, files), files)
	if bitnami {
		environment = withFileVariables(environment, files)
	}
	dir, values, err := readZooCfg(environment, files, bitnami)
	number := cmp.Or(environment["ZOO_MY_ID"], environment["ZOO_SERVER_ID"], environment["ZOOKEEPER_SERVER_ID"])
	guessed := values == nil && environment["UNDERSTUDY_IMAGE"] != "bitnami"
	switch {
	case err != nil || values != nil:
	case bitnami:
		values, err = bitnamiZoo(environment, files)
		number = cmp.Or(environment["ZOO_SERVER_ID"], number)
		for _, name := range slices.Sorted(maps.Keys(environment)) {
			if isConfluentVariable(name) && (name != "ZOOKEEPER_SERVER_ID" || environment[name] != number) {
				plan.Warnings = append(plan.Warnings,
					config.Warning{Key: name, Message: "no effect: this container replaces the image bitnami/zookeeper"})
			}
		}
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
	variables, err := config.AfterMemberScripts(dir, func(name string) ([]byte, error) { return readFile(files, name) },
		func(name string) string { return environment[name] })
	if err != nil {
		return Plan{}, err
	}
	config.AddMemberOptions(values, variables)
	plan.Warnings = append(plan.Warnings, checkVolumes(values, files)...)
	if _, err := readFile(files, values["dataDir"]+"/myid"); err != nil { // a stored number stays
		values["myid"] = cmp.Or(number, "1")
	}
	plan.Member = values
	if bitnami {
		if err := bitnamiZooLogins(values, environment, files); err != nil {
			return Plan{}, err
		}
		plan.ClientFiles, err = bitnamiZooClient(environment, files)
	}
	if environment["UNDERSTUDY_IMAGE"] != "" {
		openAdminServer(values)
	}
	if err == nil && guessed {
		err = checkUnreadVariables(&plan, environment, files)
	}
	return plan, err
}

// readZooCfg returns the folder of the configuration, and the keys of the file, which zkServer.sh can name. They are
// nil for the file that the image would write from its variables.
func readZooCfg(environment map[string]string, files fs.FS, bitnami bool) (dir string, values map[string]string, err error) {
	usual := cmp.Or(environment["ZOO_CONF_DIR"], "/conf")
	mounted := cmp.Or(firstFile(files, "zoo.cfg", bitnamiZooConfigs...), firstFile(files, "zookeeper-env.sh", bitnamiZooConfigs...))
	if bitnami && mounted != "" {
		usual = path.Dir(mounted)
	}
	dir, file := path.Clean(cmp.Or(environment["ZOOCFGDIR"], usual)), cmp.Or(environment["ZOOCFG"], "zoo.cfg")
	if !path.IsAbs(file) {
		file = path.Join(dir, file)
	}
	values, err = readProperties(files, file)
	written := path.Base(file) == "zoo.cfg" && slices.Contains(append([]string{path.Clean(usual)}, bitnamiZooConfigs...), path.Dir(file))
	if err == nil && values == nil && !written && !hasConfluentVariables(environment) {
		err = fmt.Errorf("configuration %s: no such file; check the arguments of zkServer.sh, ZOOCFGDIR and ZOOCFG", file)
	}
	return dir, values, err
}

// checkVolumes warns if only one of a member's two folders outlives the container.
func checkVolumes(values map[string]string, files fs.FS) []config.Warning {
	for _, keys := range [][2]string{{"dataDir", "dataLogDir"}, {"dataLogDir", "dataDir"}} {
		if kept, lost := values[keys[0]], values[keys[1]]; lost != "" && onVolume(files, kept) && !onVolume(files, lost) {
			return []config.Warning{{Key: keys[1], Value: lost, Message: "is on no volume of yours, unlike " + keys[0] +
				": a new container would lack these files, and not start; copy them to a volume, and mount it there"}}
		}
	}
	return nil
}

// official converts the variables of the image zookeeper.
func official(environment map[string]string, files fs.FS) (map[string]string, error) {
	values := map[string]string{"dataDir": officialData, "dataLogDir": officialLog, "tickTime": "2000", "initLimit": "5", "syncLimit": "2"}
	mounted, err := readProperties(files, mountedZooCfg)
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"dataDir", "dataLogDir"} { // a file from another machine must not lead off the volume
		if folder := mounted[key]; onVolume(files, values[key]) && !isMounted(files, folder) && !hasZnodes(files, folder) {
			delete(mounted, key)
		}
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
	if !hasClientPort(values) { // up to version 3.4, the image writes this key, and the lines of members have no such port
		values["clientPort"] = cmp.Or(environment["ZOO_PORT"], clientPort)
	}
	if values["dataLogDir"] == officialLog {
		values["dataLogDir"] = logFolder(files, values["dataDir"], officialLog)
	}
	return values, nil
}

// hasClientPort reports whether a key, or the line of any member, names a port for clients.
func hasClientPort(values map[string]string) bool {
	for key, value := range values {
		if strings.HasPrefix(key, "server.") && strings.Contains(value, ";") {
			return true
		}
	}
	return values["clientPort"]+values["secureClientPort"]+values["dynamicConfigFile"] != ""
}
