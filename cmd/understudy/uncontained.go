package main

import (
	"cmp"
	"io/fs"
	"net"
	"slices"
	"strings"

	"understudy/internal/process/config"
	"understudy/internal/process/container"
)

// firstNamespace is the namespace of processes in which Linux starts: PROC_PID_INIT_INO.
const firstNamespace = "pid:[4026531836]"

// inContainer reports whether this process has a container around it.
func inContainer(system string, root fs.FS) bool {
	if system != "linux" {
		return false
	}
	for _, mark := range []string{".dockerenv", "run/.containerenv"} { // of Docker and podman
		if _, err := fs.Stat(root, mark); err == nil {
			return true
		}
	}
	namespace, err := fs.ReadLink(root, "proc/self/ns/pid")
	return err != nil || namespace != firstNamespace
}

// keepLocal makes servers listen on this machine only, unless the user has said where. The defaults of the
// images are for a container, whose ports are closed until the user publishes them.
func keepLocal(plan *container.Plan, environment map[string]string) {
	advertised := cmp.Or(environment["KAFKA_ADVERTISED_LISTENERS"], environment["KAFKA_CFG_ADVERTISED_LISTENERS"])
	namesListeners := environment["KAFKA_LISTENERS"]+environment["KAFKA_CFG_LISTENERS"] != ""
	if plan.Broker != nil && !namesListeners && (advertised == "" || allLocal(strings.Split(advertised, ","))) {
		listeners := strings.Split(cmp.Or(plan.Broker["listeners"], "PLAINTEXT://:9092"), ",")
		for i, listener := range listeners {
			name, address, _ := strings.Cut(listener, "://")
			listeners[i] = name + "://localhost" + address[max(strings.LastIndexByte(address, ':'), 0):]
		}
		plan.Broker["listeners"] = strings.Join(listeners, ",")
		plan.Warnings = append(plan.Warnings, onlyLocal("listeners", plan.Broker["listeners"]))
	}
	var members []string
	for key, value := range plan.Member {
		if strings.HasPrefix(key, "server.") {
			members = append(members, value)
		}
	}
	if !allLocal(members) {
		return // the others have to reach this one
	}
	if port := plan.Member["clientPort"]; port != "" && plan.Member["clientPortAddress"] == "" {
		plan.Member["clientPortAddress"] = "localhost"
		plan.Warnings = append(plan.Warnings, onlyLocal("clientPort", port))
	}
	for key, value := range plan.Member {
		member, port, found := strings.Cut(value, ";")
		if strings.HasPrefix(key, "server.") && found && !strings.Contains(port, ":") {
			plan.Member[key] = member + ";localhost:" + port
			plan.Warnings = append(plan.Warnings, onlyLocal(key, plan.Member[key]))
		}
	}
}

func onlyLocal(key, value string) config.Warning {
	return config.Warning{Key: key, Value: value, Message: "listens on this machine only, because there is no container around it; to change that, set an address"}
}

// allLocal reports whether addresses, with or without the name of a listener, are those of this machine.
func allLocal(addresses []string) bool {
	return !slices.ContainsFunc(addresses, func(address string) bool {
		if _, after, named := strings.Cut(address, "://"); named {
			address = after
		}
		if strings.HasPrefix(address, "[") {
			return !strings.HasPrefix(address, "[::1]")
		}
		host, _, _ := strings.Cut(address, ":")
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	})
}
