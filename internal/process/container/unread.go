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

// A container can have files and variables that the original image obeyed, and that its plan lacks: the image is not
// known here, or another one was guessed. The checks here name them, and stop a server that would be less safe.

// settingsFolders are patterns for the folders in which images have the files that their servers start with.
var settingsFolders = []string{
	"*zookeeper*/conf", "bitnami/*/conf*", "conf", "etc/kafka", "mnt/shared/config", "opt/bitnami/*/conf*",
	"opt/kafka*/config", "opt/kafka*/config/kraft", "opt/*zookeeper*/conf",
}

// The names of these files.
var (
	brokerFiles = []string{"kafka.properties", "server.properties"}
	memberFiles = []string{"environment", "java.env", "zoo.cfg", "zookeeper-env.sh", "zookeeper.properties"}
)

// protections are the keys of brokers and members that keep clients out.
var protections = []string{
	"authorizer.class.name", "ssl.client.auth", "zookeeper.set.acl", "zookeeper.ssl.client.enable",
	"enforce.auth.enabled", "quorum.auth.serverRequireSasl", "secureClientPort", "sessionRequireClientSASLAuth", "sslQuorum",
}

// protectingVariables are the variables of Bitnami's and Confluent's images of ZooKeeper that set one of the protections.
var protectingVariables = map[string]string{
	"ZOO_ENABLE_AUTH": "sessionRequireClientSASLAuth", "ZOO_ENABLE_QUORUM_AUTH": "quorum.auth.serverRequireSasl",
	"ZOO_TLS_CLIENT_ENABLE": "secureClientPort", "ZOO_TLS_QUORUM_ENABLE": "sslQuorum",
	"ZOOKEEPER_SECURE_CLIENT_PORT": "secureClientPort", "ZOOKEEPER_SSL_QUORUM": "sslQuorum",
}

// recorder remembers which files were read.
type recorder struct {
	fs.FS
	read map[string]bool // by absolute path
}

func (r recorder) ReadFile(name string) ([]byte, error) {
	r.read["/"+name] = true
	return fs.ReadFile(r.FS, name)
}

// Stat needs no permission to read, unlike Open.
func (r recorder) Stat(name string) (fs.FileInfo, error) { return fs.Stat(r.FS, name) }

// settingsFiles returns the files in settingsFolders that have one of the names.
func settingsFiles(files fs.FS, names []string) (found []string) {
	for _, pattern := range settingsFolders {
		folders, _ := fs.Glob(files, pattern) // fails only for a malformed pattern
		for _, folder := range folders {
			for _, name := range names {
				if file := firstFile(files, name, "/"+folder); file != "" {
					found = append(found, file)
				}
			}
		}
	}
	return found
}

// lacks names a protection or an ensemble that only the unread settings have, or returns "".
func lacks(used, unread map[string]string) string {
	if isProtected(unread) && !isProtected(used) {
		return "listeners with TLS or a login"
	}
	if hasPeers(unread) && !hasPeers(used) {
		return "the members of an ensemble"
	}
	on := func(values map[string]string, key string) bool {
		value := strings.ToLower(strings.TrimSpace(cmp.Or(values[key], values["zookeeper."+key])))
		return !slices.Contains([]string{"", "0", "false", "no", "none"}, value)
	}
	for _, key := range protections {
		if on(unread, key) && !on(used, key) {
			return key
		}
	}
	return ""
}

func hasPeers(values map[string]string) bool {
	members := 0
	for key := range values {
		if strings.HasPrefix(key, "server.") {
			members++
		}
	}
	return members > 1 || values["dynamicConfigFile"] != ""
}

// checkUnreadFiles adds a warning for each file with one of the names that has settings and was not read. It returns an
// error if the used settings lack something that must not be lost.
func checkUnreadFiles(plan *Plan, used map[string]string, names []string, files recorder) error {
	for _, file := range settingsFiles(files, names) {
		if files.read[file] {
			continue
		}
		values, remedy := unreadSettings(files.FS, file)
		if lost := lacks(used, values); lost != "" {
			return fmt.Errorf("%s sets %s, and is not read: %s, or remove it", file, lost, remedy)
		}
		if len(values) > 0 {
			plan.Warnings = append(plan.Warnings, config.Warning{Key: file, Message: "is not read; " + remedy})
		}
	}
	return nil
}

// unreadSettings returns the keys of a file, and how to make them count. It ignores errors: no server depends on the file.
func unreadSettings(files fs.FS, file string) (values map[string]string, remedy string) {
	values, _ = readProperties(files, file)
	switch path.Base(file) {
	case "kafka.properties", "server.properties":
		return values, "write its keys as variables, or start with the command kafka-server-start " + file
	case "zoo.cfg":
		return values, "set ZOOCFGDIR=" + path.Dir(file) // which includes the scripts next to it
	case "zookeeper.properties":
		return values, "set ZOOCFG=" + file
	}
	values = map[string]string{}
	only := func(name string) ([]byte, error) {
		if name != file {
			return nil, fs.ErrNotExist
		}
		return readFile(files, file)
	}
	if variables, err := config.AfterMemberScripts(path.Dir(file), only, func(string) string { return "" }); err == nil {
		config.AddMemberOptions(values, variables)
	}
	return values, "write its options into the variable JVMFLAGS"
}

// checkUnreadKafka checks the files and variables that are meant for other images of Kafka.
func checkUnreadKafka(plan *Plan, environment map[string]string, files recorder) error {
	if err := checkUnreadFiles(plan, plan.Broker, brokerFiles, files); err != nil {
		return err
	}
	for _, name := range []string{"BROKER_ID_COMMAND", "CUSTOM_INIT_SCRIPT", "HOSTNAME_COMMAND", "PORT_COMMAND", "RACK_COMMAND"} {
		if environment[name] != "" {
			plan.Warnings = append(plan.Warnings, config.Warning{Key: name, Message: "is not run; set the value itself"})
		}
	}
	bitnamis := map[string]string{}
	for key, value := range plan.Broker { // package config warns of these keys
		if rest, found := strings.CutPrefix(key, "cfg."); found {
			bitnamis[rest] = value
		}
	}
	if lost := lacks(plan.Broker, bitnamis); lost != "" && !confirmed(plan, files) {
		return fmt.Errorf("variables with KAFKA_CFG_ set %s, but the others are those of another image than bitnami/kafka: "+
			"use the image's variant -bitnami, or write them without CFG_, or remove them", lost)
	}
	return nil
}

// checkReplacedVariables warns of the keys that only the variables of bitnami/kafka have, if a mounted file replaces these.
// Older versions of the image write them into a file in bitnamiConfig, so there a lost protection is an error.
func checkReplacedVariables(mounted string, used, environment map[string]string, files fs.FS) ([]config.Warning, error) {
	if mounted == "" {
		return nil, nil
	}
	unread, err := bitnamiSettings(environment)
	if err != nil {
		return []config.Warning{{Key: mounted, Message: "replaces the variables"}}, nil //nolint:nilerr // no server depends on them
	}
	var keys []string
	for _, key := range slices.Sorted(maps.Keys(unread)) {
		if unread[key] != used[key] && unread[key] != bitnamiDefaults[key] {
			keys = append(keys, key)
		}
	}
	// Both set the protections before they miss a file or a password.
	_, _ = bitnamiTLS(unread, protocolsOf(unread), environment, files), bitnamiEnsemble(unread, environment, files)
	if lost := lacks(used, unread); lost != "" && path.Dir(mounted) == bitnamiConfig {
		return nil, fmt.Errorf("variables set %s, and %s replaces them: write their keys into the file, or remove the variables or the file", lost, mounted)
	}
	if len(keys) == 0 {
		return nil, nil
	}
	return []config.Warning{{Key: mounted, Message: "replaces the variables, which have other values for " + strings.Join(keys, ", ")}}, nil
}

// checkUnreadVariables checks the variables that would protect a member in another image than the guessed one.
func checkUnreadVariables(plan *Plan, environment map[string]string, files fs.FS) error {
	environment = withFileVariables(environment, files)
	unread := map[string]map[string]string{"ZOO_CFG_EXTRA": {}}
	for entry := range strings.FieldsSeq(environment["ZOO_CFG_EXTRA"]) {
		if key, value, _ := strings.Cut(entry, "="); slices.Contains(protections, key) {
			unread["ZOO_CFG_EXTRA"][key] = value
		}
	}
	for name, key := range protectingVariables {
		unread[name] = map[string]string{key: environment[name]}
	}
	for _, name := range slices.Sorted(maps.Keys(unread)) {
		switch lost := lacks(plan.Member, unread[name]); {
		case lost == "" || plan.Member[lost] != "": // another setting has turned it off
		case !confirmed(plan, files):
			return fmt.Errorf("%s would protect the coordinator, but other variables are those of an image that ignores it: "+
				"remove the variables of the image that you did not use; for Bitnami's, use the image's variant -bitnami", name)
		case !slices.ContainsFunc(plan.Warnings, func(w config.Warning) bool { return w.Key == name }):
			plan.Warnings = append(plan.Warnings, config.Warning{Key: name,
				Message: "no effect: the data or their volume are those of an image that ignores it; for Bitnami's, use the image's variant -bitnami"})
		}
	}
	return nil
}

// confirmed reports whether data, or a volume for them, show that the right image was guessed.
func confirmed(plan *Plan, files fs.FS) bool {
	_, folders, hasData := plan.data()
	return slices.ContainsFunc(folders, func(folder string) bool { return hasData(files, folder) || onVolume(files, folder) })
}
