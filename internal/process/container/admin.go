package container

import (
	"strings"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/process/config"
)

// openAdminServer gives probes the admin server that the original images have. It asks for no login, so by default it is
// only open inside the container. It is open to others if the user has asked for it, and clients are not restricted either.
func openAdminServer(values map[string]string) {
	given := func(keys ...string) (text string) {
		for _, key := range keys {
			text += values[key] + values["zookeeper."+key]
		}
		return strings.ToLower(text)
	}
	restricted := given("clientPortAddress", "secureClientPort", jaasFileKey, config.JAASText) != "" ||
		strings.Contains(given("enforce.auth.enabled", "sessionRequireClientSASLAuth"), "true")
	for _, value := range values {
		line, _ := memberlist.ParseMember(value)
		restricted = restricted || line.ClientHost != "" && line.ClientHost != "0.0.0.0"
	}
	switch {
	case given("admin.serverAddress", "understudy.http.address") != "" || given("admin.enableServer") == "false":
	case given("admin.enableServer", "admin.serverPort") == "":
		values["admin.enableServer"] = "true"
	case !restricted:
		values["admin.serverAddress"] = "0.0.0.0"
	}
}
