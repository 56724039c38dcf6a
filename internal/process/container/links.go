package container

import (
	"maps"
	"regexp"
	"strings"
)

var (
	// linkName matches the names that only links have.
	linkName = regexp.MustCompile(`_SERVICE_(HOST|PORT(_.+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_[A-Z_]+)?$`)
	// linkAddress matches the value of NAME_PORT. Settings have such names, too: a Service zookeeper-client
	// makes ZOOKEEPER_CLIENT_PORT.
	linkAddress = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// withoutLinks returns the environment without the variables that describe other containers. Kubernetes
// sets them for each Service of the namespace (kubelet/envvars), and Docker for each --link. With a
// neighbour named kafka or zookeeper, they begin like settings.
func withoutLinks(environment map[string]string) map[string]string {
	var copies []string // Docker also copies the variables of the other container
	for name, value := range environment {
		if alias, found := strings.CutSuffix(name, "_NAME"); found && isDockerLink(alias, value) {
			copies = append(copies, alias+"_ENV_")
		}
	}
	own := maps.Clone(environment)
	maps.DeleteFunc(own, func(name, value string) bool {
		alias, named := strings.CutSuffix(name, "_NAME")
		return linkName.MatchString(name) || strings.HasSuffix(name, "_PORT") && linkAddress.MatchString(value) ||
			named && isDockerLink(alias, value) || hasPrefix(name, copies)
	})
	return own
}

// isDockerLink reports whether ALIAS_NAME has the value of a link: /container/alias.
func isDockerLink(alias, value string) bool {
	parts := strings.Split(value, "/")
	return len(parts) == 3 && parts[0] == "" && strings.EqualFold(strings.ReplaceAll(parts[2], "-", "_"), alias)
}
