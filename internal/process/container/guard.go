package container

import (
	"errors"
	"net"
	"slices"
	"strings"

	"understudy/internal/process/config"
)

// guard protects the member that replaces this container's KRaft controller, and the way to it,
// as well as the controller was protected.
//
//   - If no other container needs the member, it listens on this machine only.
//   - If controllers use TLS, members and brokers do, too, with the same keys. All of them need a
//     certificate.
//   - If controllers use neither TLS nor a login, the member listens where the controller would.
//   - A login without TLS cannot be replaced, so the container does not start.
func guard(plan *Plan, values map[string]string, controllers []controller) error {
	broker, member := plan.Broker, plan.Member
	name, protocol, host := controllerListener(values)
	alone := broker != nil && member != nil && len(controllers) <= 1
	if alone && (len(controllers) == 0 || isLocal(controllers[0].host) || isLocal(host) || protocol != "PLAINTEXT" || needsLogin(values)) {
		member["clientPortAddress"] = "localhost"
		return nil
	}
	switch protocol {
	case "PLAINTEXT":
		if member != nil && host != "" {
			member["clientPortAddress"] = host
		}
		if alone && host != "" && !net.ParseIP(host).IsUnspecified() { // the member is not at localhost then
			broker["zookeeper.connect"] = net.JoinHostPort(host, clientPort)
		}
		if member != nil && needsLogin(values) {
			plan.Warnings = append(plan.Warnings, config.Warning{Key: "controller.listener.names", Value: name,
				Message: "has no login and no TLS, and so neither has port " + clientPort + " of the coordinator: keep both in a private network, or use SSL"})
		}
		return nil
	case "SASL_PLAINTEXT":
		return errors.New("the controllers' listener " + name + " needs a login without TLS, which coordinators in their place cannot check: set its protocol to SSL or SASL_SSL in " +
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, with keys for TLS")
	}
	own := func(key string) string {
		if value, given := values["listener.name."+strings.ToLower(name)+"."+key]; given {
			return value
		}
		return values[key]
	}
	const algorithm = "ssl.endpoint.identification.algorithm"
	_, given := values[algorithm]
	skipHosts := given && own(algorithm) == ""
	if broker != nil {
		broker["zookeeper.ssl.client.enable"] = "true"
		for _, key := range []string{"keystore.location", "keystore.password", "truststore.location", "truststore.password"} {
			broker["zookeeper.ssl."+key] = own("ssl." + key)
		}
		if skipHosts {
			broker["zookeeper.ssl.endpoint.identification.algorithm"] = ""
		}
	}
	if member != nil {
		member["secureClientPort"], member["sslQuorum"] = member["clientPort"], "true"
		delete(member, "clientPort")
		if host != "" {
			member["secureClientPortAddress"] = host
		}
		for _, prefix := range []string{"ssl.", "ssl.quorum."} {
			for _, store := range []string{"keyStore", "trustStore"} {
				member[prefix+store+".location"] = own("ssl." + strings.ToLower(store) + ".location")
				member[prefix+store+".password"] = own("ssl." + strings.ToLower(store) + ".password")
			}
		}
		if skipHosts {
			member["ssl.quorum.hostnameVerification"], member["ssl.quorum.clientHostnameVerification"] = "false", "false"
		}
	}
	return nil
}

// controllerListener returns the name of the controllers' listener, its protocol, and the host to which
// this container's controller is bound.
func controllerListener(values map[string]string) (name, protocol, host string) {
	name, _, _ = strings.Cut(values["controller.listener.names"], ",")
	name = strings.ToUpper(strings.TrimSpace(name))
	protocol = "PLAINTEXT"
	if slices.Contains([]string{"SSL", "SASL_SSL", "SASL_PLAINTEXT"}, name) {
		protocol = name
	}
	for item := range strings.SplitSeq(values["listener.security.protocol.map"], ",") {
		if listener, mapped, found := strings.Cut(item, ":"); found && strings.EqualFold(strings.TrimSpace(listener), name) {
			protocol = strings.ToUpper(strings.TrimSpace(mapped))
		}
	}
	for item := range strings.SplitSeq(values["listeners"], ",") {
		listener, address, found := strings.Cut(strings.TrimSpace(item), "://")
		if found && strings.EqualFold(listener, name) {
			host = strings.Trim(address[:max(strings.LastIndexByte(address, ':'), 0)], "[]")
		}
	}
	return name, protocol, host
}

// needsLogin reports whether the brokers know their clients.
func needsLogin(values map[string]string) bool {
	return values["authorizer.class.name"] != "" || strings.Contains(values["listener.security.protocol.map"], ":S") || strings.Contains(values["listeners"], "SSL://") ||
		strings.Contains(values["listeners"], "SASL_")
}

func isLocal(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
