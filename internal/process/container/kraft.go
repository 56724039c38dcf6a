package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/process/config"
)

// kraftKeys set up KRaft controllers. understudy has members of an ensemble in their place.
var kraftKeys = []string{
	"controller.listener.names", "controller.quorum.bootstrap.servers", "controller.quorum.voters", "metadata.log.dir", "process.roles",
	"sasl.mechanism.controller.protocol",
}

const clientPort = "2181" // of members

// replaceKRaft decides which servers a container of a Kafka image runs. A configuration without
// ZooKeeper needs an ensemble: a member in the place of each KRaft controller, in the same container and
// with the same port between them.
func replaceKRaft(values map[string]string, files fs.FS) (Plan, error) {
	plan := Plan{Broker: values}
	if values["zookeeper.connect"] == "" {
		controllers, err := controllersOf(values)
		if err != nil {
			return Plan{}, err
		}
		roles := cmp.Or(values["process.roles"], "broker,controller")
		if strings.Contains(roles, "controller") {
			if plan.Member, err = memberFor(values, controllers, files); err != nil {
				return Plan{}, err
			}
		}
		values["zookeeper.connect"] = ensembleAt(controllers, plan.Member != nil)
		if !strings.Contains(roles, "broker") {
			plan.Broker = nil
		}
		if err := guard(&plan, values, controllers); err != nil {
			return Plan{}, err
		}
		if plan.Broker == nil && plan.Member == nil {
			return Plan{}, fmt.Errorf("process.roles=%s: write broker, controller, or both", roles)
		}
	}
	removeListeners(values, strings.Split(values["controller.listener.names"], ","))
	for _, key := range kraftKeys {
		if values[key] != "" {
			plan.Warnings = append(plan.Warnings, config.Warning{Key: key, Value: values[key], Message: "sets up KRaft: coordinators take the place of its controllers"})
		}
		delete(values, key)
	}
	return plan, nil
}

// removeListeners removes listeners by their names.
func removeListeners(values map[string]string, names []string) {
	for _, key := range []string{"listeners", "advertised.listeners"} {
		if values[key] == "" {
			continue
		}
		values[key] = strings.Join(slices.DeleteFunc(strings.Split(values[key], ","), func(listener string) bool {
			found, _, _ := strings.Cut(strings.TrimSpace(listener), "://")
			return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), found) })
		}), ",")
	}
}

// controller is a KRaft controller as brokers know it.
type controller struct {
	id         int // -1: not known
	host, port string
}

// controllersOf reads controller.quorum.voters (id@host:port,…), or else
// controller.quorum.bootstrap.servers (host:port,…).
func controllersOf(values map[string]string) ([]controller, error) {
	key := "controller.quorum.voters"
	if values[key] == "" {
		key = "controller.quorum.bootstrap.servers"
	}
	if values[key] == "" {
		return nil, nil
	}
	var controllers []controller
	for item := range strings.SplitSeq(values[key], ",") {
		number, address, numbered := strings.Cut(strings.TrimSpace(item), "@")
		id := -1
		if !numbered {
			address = number
		} else if parsed, err := strconv.ParseInt(number, 10, 31); err == nil && parsed >= 0 {
			id = int(parsed)
		} else {
			return nil, fmt.Errorf("%s: %q does not begin with a controller's number: write 1@host:port", key, item)
		}
		colon := strings.LastIndexByte(address, ':')
		if colon < 1 {
			return nil, fmt.Errorf("%s: %q has no host and port", key, item)
		}
		controllers = append(controllers, controller{id, address[:colon], address[colon+1:]})
	}
	return controllers, nil
}

// ensembleAt returns the zookeeper.connect for the members that replace controllers.
func ensembleAt(controllers []controller, here bool) string {
	if here && len(controllers) <= 1 {
		return "localhost:" + clientPort
	}
	var addresses []string
	for _, c := range controllers {
		addresses = append(addresses, c.host+":"+clientPort)
	}
	return strings.Join(addresses, ",")
}

// memberFor returns the zoo.cfg of the member that replaces this container's controller.
func memberFor(values map[string]string, controllers []controller, files fs.FS) (map[string]string, error) {
	dir, _, _ := strings.Cut(cmp.Or(values["metadata.log.dir"], values["log.dirs"], values["log.dir"]), ",")
	// Brokers ignore this folder of a log directory, where KRaft has its metadata.
	dir = path.Join(strings.TrimSpace(dir), "__cluster_metadata-0")
	if _, err := fs.Stat(files, strings.TrimPrefix(dir+"/quorum-state", "/")); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s holds the metadata of Apache Kafka's KRaft mode, which cannot be read: use an empty volume", dir)
	}
	zooCfg := map[string]string{
		"dataDir": dir, "clientPort": clientPort, "maxClientCnxns": "0", "4lw.commands.whitelist": "*",
		// A session may be as short as a broker's default, 3 s.
		"tickTime": "500", "initLimit": "20", "syncLimit": "10", "maxSessionTimeout": "60000",
	}
	if len(controllers) <= 1 {
		return zooCfg, nil
	}
	self := cmp.Or(values["node.id"], values["broker.id"])
	for _, c := range controllers {
		if c.id < 0 {
			return nil, errors.New("controller.quorum.bootstrap.servers names several controllers without their numbers: set KAFKA_CONTROLLER_QUORUM_VOTERS=1@host:port,2@host:port,…")
		}
		// Kafka's numbers begin with 0, ZooKeeper's with 1.
		member := strconv.Itoa(c.id + 1)
		zooCfg["server."+member] = c.host + ":" + c.port + ":" + c.port
		if strconv.Itoa(c.id) == self {
			zooCfg["myid"] = member
		}
	}
	if zooCfg["myid"] == "" {
		return nil, fmt.Errorf("node.id %q is not among the controllers %s", self, values["controller.quorum.voters"])
	}
	// As a KRaft controller: the container's own name may not be known yet.
	zooCfg["quorumListenOnAllIPs"] = "true"
	return zooCfg, nil
}
