package config

import (
	"cmp"
	"crypto/tls"
	"strings"

	"understudy/internal/security/keystore"
)

// zooTLSKeys are ZooKeeper's keys for TLS. They exist for the client ports (ssl.) and for the
// traffic between members (ssl.quorum.). others are those that connect.
func zooTLSKeys(prefix, others string) []key {
	quorum := prefix == "ssl.quorum."
	stores := &bounds{allowed: []string{"", "JKS", "PEM", "PKCS12"}, hint: "give JKS, PEM or PKCS12; the content decides"}
	// Java's names. The old versions stop the start only where TLS is on.
	contexts := &bounds{allowed: []string{"", "SSL", "SSLv3", "TLS", "TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"}, hint: "give TLSv1.2 or TLSv1.3"}
	hostnames := key{"clientHostnameVerification", Bool, "false", nil, readOnly, security, "checks the names of clients by their addresses"}
	servers := key{"hostnameVerification", Bool, "true", nil, readOnly, noEffect, "lets clients check the server's name, which is the client's setting"}
	if quorum {
		hostnames = key{"clientHostnameVerification", Bool, "true", nil, readOnly, supported, "Whether the certificate of a member that connects must be for its host in server.N."}
		servers = key{"hostnameVerification", Bool, "true", nil, readOnly, supported, "Whether a member's certificate must be for its host in server.N."}
	}
	keys := []key{
		{"allowReverseDnsLookup", Bool, "false", nil, readOnly, noEffect, "looks up the names of addresses, which is not done"},
		{"ciphersuites", List, "", nil, readOnly, supported, "The cipher suites of TLS 1.2 for " + others + "; empty: all secure ones."},
		{"clientAuth", String, "need", &bounds{allowed: []string{"", "none", "want", "need"}, hint: "give none, want or need"}, readOnly, supported, "Whether " + others + " need a certificate."},
		hostnames,
		{"context.supplier.class", Class, "", nil, readOnly, security, "names a Java class that decides about TLS"},
		{"crl", Bool, "false", nil, readOnly, security, "refuses revoked certificates"},
		{"enabledProtocols", List, "", nil, readOnly, supported, "The versions of TLS for " + others + ": TLSv1.2, TLSv1.3; empty: that of protocol, or both."},
		{"handshakeDetectionTimeoutMillis", Int, "5000", nil, readOnly, noEffect, "limits the wait for the first byte; that is 10 s"},
		servers,
		{"keyStore.location", String, "", nil, readOnly, supported, "The file with the key and the certificate for " + others + ": JKS, PKCS#12 or PEM."},
		{"keyStore.password", Password, "", nil, readOnly, supported, "The password of that file."},
		{"keyStore.passwordPath", String, "", nil, readOnly, supported, "A file that contains the password of the key store."},
		{"keyStore.type", String, "", stores, readOnly, supported, "The format of the key store."},
		{"ocsp", Bool, "false", nil, readOnly, security, "refuses revoked certificates"},
		{"protocol", String, "", contexts, readOnly, supported, "The version of TLS for " + others + ", if enabledProtocols is not set."},
		{"trustStore.location", String, "", nil, readOnly, supported, "The file with the CAs that sign the certificates of " + others + "."},
		{"trustStore.password", Password, "", nil, readOnly, supported, "The password of that file."},
		{"trustStore.passwordPath", String, "", nil, readOnly, supported, "A file that contains the password of the trust store."},
		{"trustStore.type", String, "", stores, readOnly, supported, "The format of the trust store."},
	}
	if !quorum {
		keys = append(keys,
			key{"authProvider", String, "x509", nil, readOnly, security, "names another way to know clients by certificates"},
			key{"sslProvider", String, "JDK", nil, readOnly, noEffect, "chooses a library for TLS"})
	}
	for i := range keys {
		keys[i].name = prefix + keys[i].name
	}
	return keys
}

// foreignTLSKeys are keys of other programs that are found in a zoo.cfg, with what counts instead.
var foreignTLSKeys = map[string]string{
	"ssl.client.enable":                     "secureClientPort turns on TLS",
	"ssl.switch":                            "secureClientPort turns on TLS",
	"ssl.key.password":                      "a key has the password of its key store",
	"ssl.endpoint.identification.algorithm": "members have ssl.quorum.hostnameVerification",
}

// inZoo returns a key as it counts among the values of a zoo.cfg. A setting of TLS protects nothing while that TLS is off.
func (k *key) inZoo(values map[string]string) *key {
	if k.support != security || !strings.HasPrefix(k.name, "ssl.") {
		return k
	}
	on := func(name string) bool { return strings.EqualFold(strings.TrimSpace(values[name]), "true") }
	_, used := values["secureClientPort"]
	used = used || on("client.portUnification")
	if strings.HasPrefix(k.name, "ssl.quorum.") {
		used = on("sslQuorum") || on("portUnification")
	}
	if used {
		return k
	}
	unused := *k
	unused.support, unused.text = noEffect, "is for TLS that is off; with TLS, the server starts only with its default"
	return &unused
}

// zooTLS reads the keys with a prefix for a server. user is the key that turns TLS on.
func (s *settings) zooTLS(prefix, user string) *keystore.TLS {
	t := s.zooClientTLS(prefix)
	demand := cmp.Or(s.str(prefix+"clientAuth"), "need")
	t.ClientAuth = map[string]tls.ClientAuthType{"need": tls.RequireAndVerifyClientCert, "want": tls.VerifyClientCertIfGiven}[demand]
	s.require(t.Keys.KeyPath != "", prefix+"keyStore.location", "is not set, and "+user+" needs a certificate", "name a file with a key and a certificate (JKS, PKCS#12 or PEM)")
	s.require(t.Keys.TrustPath != "" || t.ClientAuth == tls.NoClientCert, prefix+"trustStore.location", "is not set, so that no certificate could be checked",
		"name a file with the certificate of your authority, or set "+prefix+"clientAuth=none")
	return t
}

// zooClientTLS reads the keys that servers and clients have.
func (s *settings) zooClientTLS(prefix string) *keystore.TLS {
	t := &keystore.TLS{
		Keys: keystore.Files{
			KeyPath: s.str(prefix + "keyStore.location"), KeyPassword: s.str(prefix + "keyStore.password"), KeyPasswordPath: s.str(prefix + "keyStore.passwordPath"),
			TrustPath: s.str(prefix + "trustStore.location"), TrustPassword: s.str(prefix + "trustStore.password"), TrustPasswordPath: s.str(prefix + "trustStore.passwordPath"),
		},
		SkipHostname: !s.bool(prefix + "hostnameVerification"),
	}
	if protocols := s.list(prefix + "enabledProtocols"); len(protocols) > 0 {
		s.versions(t, prefix+"enabledProtocols", protocols)
	} else {
		s.versions(t, prefix+"protocol", contextVersions(s.str(prefix+"protocol")))
	}
	s.suites(t, prefix+"ciphersuites", s.list(prefix+"ciphersuites"))
	return t
}

// clientTLS reads the settings of the client ports with TLS.
func (s *settings) clientTLS(c *Zoo) {
	c.SecureClientPort = -1
	if _, given := s.text("secureClientPort"); given {
		c.SecureClientPort = s.int("secureClientPort")
	}
	c.SecureClientHost = strings.Trim(s.str("secureClientPortAddress"), "[]")
	c.UnifiedPort = s.bool("client.portUnification")
	s.require(c.SecureClientHost == "" || c.SecureClientPort >= 0, "secureClientPortAddress", "is set without secureClientPort", "set secureClientPort, for example 2281")
	switch {
	case c.SecureClientPort >= 0:
		c.TLS = s.zooTLS("ssl.", "secureClientPort")
	case c.UnifiedPort:
		c.TLS = s.zooTLS("ssl.", "client.portUnification")
	}
}

// memberTLS reads the settings of TLS between members.
func (s *settings) memberTLS(c *Zoo) {
	c.MembersDialPlain, c.MembersAreMixed = !s.bool("sslQuorum"), s.bool("portUnification")
	joinable := len(c.Members) == 1 && s.bool("reconfigEnabled") && !s.bool("standaloneEnabled") // its quorum port is open
	if len(c.Members) < 2 && !joinable || c.MembersDialPlain && !c.MembersAreMixed {
		return
	}
	c.MemberTLS = s.zooTLS("ssl.quorum.", "sslQuorum")
	c.MemberTLS.AmongEquals = !c.MembersDialPlain
	c.CheckMemberHosts = s.bool("ssl.quorum.hostnameVerification") && s.bool("ssl.quorum.clientHostnameVerification")
}
