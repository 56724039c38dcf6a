// Package container converts the environment of a container to the configuration of the servers in
// it. It knows the variables, files and defaults of the images apache/kafka, confluentinc/cp-kafka,
// bitnami/kafka, zookeeper, confluentinc/cp-zookeeper and bitnami/zookeeper, so that understudy's
// image can replace them.
//
// It starts nothing, and checks only what it has to understand: package config checks the keys.
package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// Plan says which servers a container runs.
type Plan struct {
	Broker      map[string]string // the keys of its server.properties; nil: no broker
	Member      map[string]string // the keys of its zoo.cfg; nil: no member of an ensemble
	Warnings    []config.Warning  // settings that were replaced, or have no effect
	Users       map[string]string // the passwords of the SCRAM users to store before the broker starts
	EnsembleKey string            // PEM text that replaces the content of zookeeper.ssl.keystore.location
	ClientFiles map[string]string // the files to write for the tools in the container, by their paths

	SchemaRegistry string // the address of one next to the broker; "": none
}

// The roles of a container.
const (
	Kafka     = "kafka"
	ZooKeeper = "zookeeper"
)

// Read returns the plan for a role. Without a role, variables and volumes decide.
func Read(role string, environment map[string]string, root fs.FS) (plan Plan, err error) {
	environment = withoutDefaults(withoutLinks(environment))
	files := recorder{root, map[string]bool{}}
	if role == ZooKeeper || role == "" && isZooKeeper(environment, files) {
		plan, err = readZooKeeper(environment, files)
		if err == nil && !has(environment, "ZOOCFG", "ZOO_CONF_DIR") { // otherwise the user has chosen among the files
			err = checkUnreadFiles(&plan, plan.Member, memberFiles, files)
		}
	} else {
		plan, err = readKafka(environment, files)
		if err == nil && plan.Broker != nil {
			err = checkUnreadKafka(&plan, environment, files)
		}
	}
	if err == nil {
		addRegistry(&plan, environment[RegistryVariable])
		err = cmp.Or(checkClaim(&plan, environment[claimVariable], files), checkUnusedVolumes(&plan, files))
	}
	return plan, err
}

// withoutDefaults removes the variables that the shell of the image has set for scripts, unless a script has changed them.
func withoutDefaults(environment map[string]string) map[string]string {
	defaults := strings.Fields(environment["UNDERSTUDY_IMAGE_DEFAULTS"])
	own := maps.Clone(environment)
	maps.DeleteFunc(own, func(name, value string) bool { return slices.Contains(defaults, name+"="+value) })
	return own
}

// isZooKeeper reports whether the container replaces an image of ZooKeeper. These images ignore the
// variables of Kafka, so only those count without which no image of Kafka serves other containers. If both
// servers are configured, as by one file of variables for all containers, the volumes decide.
func isZooKeeper(environment map[string]string, files fs.FS) bool {
	volume := func(folder string) bool { return hasZnodes(files, folder) || onVolume(files, folder) }
	stored := hasZnodes(files, officialData) || volume(confluentData) || volume(officialLog) || hasZnodes(files, bitnamiZooKeeper+"/data")
	mounted := firstFile(files, "zoo.cfg", append([]string{"/conf"}, bitnamiZooConfigs...)...) != ""
	kafka := slices.ContainsFunc([]string{"ZOOKEEPER_CONNECT", "PROCESS_ROLES", "LISTENERS", "ADVERTISED_LISTENERS"}, func(words string) bool {
		return environment["KAFKA_"+words]+environment["KAFKA_CFG_"+words] != ""
	}) || firstFile(files, mountedProperties, "/") != "" || firstFile(files, "server.properties", bitnamiKafka+"/config", bitnamiConfig) != ""
	configured := mounted || hasConfluentVariables(environment) || has(environment, "ZOO_", "ZOOCFG", "ALLOW_ANONYMOUS_LOGIN")
	logDirs := append(items(environment["KAFKA_LOG_DIRS"]+","+environment["KAFKA_CFG_LOG_DIRS"]), kafkaDataDir, bitnamiKafka+"/data")
	records := onVolume(files, kafkaDataDir) || firstFile(files, "meta.properties", logDirs...) != ""
	if kafka {
		return configured && stored && !records
	}
	if settings, err := kafkaSettings(environment); err != nil || len(settings) > 0 {
		return configured && !records
	}
	return configured || (stored || hintsAtZooKeeper(environment, files)) && !records
}

// hintsAtZooKeeper reports whether a container has the options, files or volumes of any image of ZooKeeper. Many of these
// images run without a variable.
func hintsAtZooKeeper(environment map[string]string, files fs.FS) bool {
	volumes := dataVolumes(files)
	if findData(files, volumes, hasRecords) != "" {
		return false
	}
	return has(environment, "JVMFLAGS", "SERVER_JVMFLAGS") || len(settingsFiles(files, []string{"zoo.cfg"})) > 0 ||
		findData(files, volumes, hasZnodes) != "" || strings.Contains(strings.Join(volumes, " "), "zookeeper")
}

func has(environment map[string]string, prefixes ...string) bool {
	for name := range environment {
		if hasPrefix(name, prefixes) {
			return true
		}
	}
	return false
}

func hasPrefix(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// readProperties reads a mounted properties file. It returns nil if there is none.
func readProperties(files fs.FS, file string) (map[string]string, error) {
	text, err := readFile(files, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	values, err := config.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return values, nil
}

// readFile reads a file by its absolute path.
func readFile(files fs.FS, name string) ([]byte, error) {
	return fs.ReadFile(files, strings.TrimPrefix(path.Clean(name), "/"))
}
