package config

import (
	"crypto/tls"
	"net"
	"strconv"
	"strings"
)

// adminServer opens the admin server only if zoo.cfg mentions it: many other programs want port 8080.
func (s *settings) adminServer(c *Zoo) {
	c.AdminURL, c.AdminSnapshots = s.str("admin.commandURL"), s.bool("admin.snapshot.enabled")
	mentioned := s.values["admin.enableServer"]+s.values["admin.serverAddress"]+s.values["admin.serverPort"] != ""
	port := ":" + s.str("admin.serverPort")
	taken := strings.HasSuffix(c.HTTPAddress, port) || strings.HasSuffix(c.MetricsAddress, port) // those are opened later
	if mentioned && !taken && s.bool("admin.enableServer") && s.adminTLS(c) {
		c.AdminAddress = net.JoinHostPort(strings.Trim(s.str("admin.serverAddress"), "[]"), strconv.Itoa(s.int("admin.serverPort")))
	}
}

// adminTLS takes the keys of the members, as ZooKeeper does. Wrong ones do not stop the start. It returns
// false if the admin server must stay closed because of them.
func (s *settings) adminTLS(c *Zoo) bool {
	forced := s.bool("admin.forceHttps")
	if !forced && !s.bool("admin.portUnification") {
		return true
	}
	before := len(s.problems)
	t := s.zooClientTLS("ssl.quorum.")
	s.require(t.Keys.KeyPath != "", "ssl.quorum.keyStore.location", "is not set", "")
	if s.bool("admin.needClientAuth") {
		t.ClientAuth = tls.RequireAndVerifyClientCert
		s.require(t.Keys.TrustPath != "", "ssl.quorum.trustStore.location", "is not set", "")
	}
	if len(s.problems) == before {
		c.AdminTLS, c.AdminUnified = t, !forced
		return true
	}
	outcome := map[bool]string{true: "stays closed", false: "has no TLS"}[forced]
	for _, p := range s.problems[before:] {
		s.warn(p.Key, p.Value, p.Reason+", so the admin server "+outcome)
	}
	s.problems = s.problems[:before]
	return !forced
}

// Shown returns the settings that any client of the admin server may read. It leaves out unknown keys,
// whose values can be secrets.
func (c *Zoo) Shown() map[string]string {
	shown := map[string]string{}
	for name, value := range c.Values {
		if k := zooKeys.byName[name]; k != nil {
			shown[name] = k.show(value)
		}
	}
	for line := range strings.Lines(c.Members.Lines()) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		shown[name] = value
	}
	return shown
}
