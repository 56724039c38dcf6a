package config

import (
	"crypto/tls"
	"slices"
	"strings"

	"understudy/internal/security/authentication"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/cluster"
)

// aclAuthorizer is the value of authorizer.class.name for access control lists in ZooKeeper. Kafka 2 and
// KRaft have the same lists under other names.
const (
	aclAuthorizer      = "kafka.security.authorizer.AclAuthorizer"
	oldAclAuthorizer   = "kafka.security.auth.SimpleAclAuthorizer"
	kraftAclAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// aclEnsemble names a ZooKeeper, or a path in it, that has only the lists.
const aclEnsemble = "authorizer.zookeeper.url"

// authorization reads the settings of access control.
func (s *settings) authorization(b *Broker) {
	b.ACLs = s.str("authorizer.class.name") != "" // the table has the possible names
	b.AllowWithoutACL = s.bool("allow.everyone.if.no.acl.found")
	for _, principal := range strings.Split(s.str("super.users"), ";") {
		if principal = strings.TrimSpace(principal); principal != "" {
			s.require(!b.ACLs || strings.Contains(principal, ":"), "super.users", principal+" is no principal", "write User:NAME; separate several by semicolons")
			if strings.Contains(principal, ",User:") {
				s.warn("super.users", principal, "is one user with a comma in its name; separate several by semicolons")
			}
			b.SuperUsers = append(b.SuperUsers, principal)
		}
	}
	if b.ACLs {
		if other := s.values[aclEnsemble]; other != "" && other != s.str("zookeeper.connect") {
			s.problems.add(aclEnsemble, other, "keeps the access control lists apart, and they are read only from zookeeper.connect",
				"add them there with kafka-acls, then remove the key")
		}
		return
	}
	for _, name := range []string{"super.users", "allow.everyone.if.no.acl.found"} {
		if value := s.values[name]; value != "" && !strings.EqualFold(value, "false") {
			s.warn(name, value, "has no effect without access control lists; to use them, set authorizer.class.name="+aclAuthorizer)
		}
	}
}

// tlsKeys are the keys of a listener with TLS. listener.name.NAME.KEY applies to one listener, KEY
// to all.
var tlsKeys = []string{
	"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols", "ssl.endpoint.identification.algorithm", "ssl.key.password",
	"ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.type",
	"ssl.principal.mapping.rules", "ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type",
}

// fileKeys name the files with keys and certificates, or have their content.
var fileKeys = []string{
	"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.password",
	"ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password",
}

// filesOf returns the files that fileKeys name.
func filesOf(text func(name string) string) keystore.Files {
	files := keystore.Files{
		KeyPath: text("ssl.keystore.location"), KeyPassword: text("ssl.keystore.password"), EntryPassword: text("ssl.key.password"),
		TrustPath: text("ssl.truststore.location"), TrustPassword: text("ssl.truststore.password"), TrustPEM: text("ssl.truststore.certificates"),
	}
	if private := text("ssl.keystore.key"); private != "" {
		files.KeyPEM = private + "\n" + text("ssl.keystore.certificate.chain")
	}
	return files
}

// storesOf returns the key store and the trust store of a listener.
func (s *settings) storesOf(listener string) keystore.Files {
	return s.orJVMTrust(filesOf(func(name string) string { return s.ofListener(listener, name) }))
}

// orJVMTrust gives files without a trust store that of the JVM's options, if there is one.
func (s *settings) orJVMTrust(files keystore.Files) keystore.Files {
	if files.TrustPath == "" && files.TrustPEM == "" {
		files.TrustPath, files.TrustPassword = s.values[jvmTrustStore], s.values[jvmTrustStore+"Password"]
	}
	return files
}

// clientAuth returns the value of ssl.client.auth for a listener. As in Kafka, that without the prefix
// of a listener is not for clients that log in by SASL.
func (s *settings) clientAuth(endpoint cluster.Endpoint) string {
	const name = "ssl.client.auth"
	own := "listener.name." + strings.ToLower(endpoint.Listener) + "." + name
	value, given := s.values[own]
	if given || endpoint.Protocol == "SSL" {
		return s.ofListener(endpoint.Listener, name)
	}
	if shared := s.str(name); shared != "none" {
		s.warn(name, shared, "does not apply to listener "+endpoint.Listener+", whose clients log in by SASL; to demand certificates, too, set "+own)
	}
	return value
}

// tlsOf reads the TLS settings of a listener.
func (s *settings) tlsOf(endpoint cluster.Endpoint) authentication.TLS {
	listener := endpoint.Listener
	prefix := "listener.name." + strings.ToLower(listener) + "."
	key := func(name string) string { // the key in effect
		if _, given := s.values[prefix+name]; given {
			return prefix + name
		}
		return name
	}
	text := func(name string) string { return s.ofListener(listener, name) }
	renewal := BrokerLayers{Static: s.values}.StoreChanges()
	var t authentication.TLS
	t.TLS = keystore.TLS{
		Keys:         s.storesOf(listener),
		ClientAuth:   map[string]tls.ClientAuthType{"required": tls.RequireAndVerifyClientCert, "requested": tls.VerifyClientCertIfGiven}[s.clientAuth(endpoint)],
		SkipHostname: text("ssl.endpoint.identification.algorithm") == "",
		Renewal:      &renewal,
	}
	mayBeInEnsemble := s.str(secretKey) != "" // kafka-configs --zookeeper can set the whole key store; the start looks there
	s.require(t.Keys.KeyPath != "" || t.Keys.KeyPEM != "" || mayBeInEnsemble, key("ssl.keystore.location"), "listener "+listener+" has the protocol SSL and no certificate",
		"name a file with its key and certificate (JKS, PKCS#12 or PEM)")
	ignored := ignoredFiles(t.Keys)
	for _, name := range sortedKeys(ignored) {
		s.warn(key(name), text(name), "is not read for listener "+listener+", because "+key(ignored[name])+" replaces the file; keep one of them")
	}
	s.versions(&t.TLS, key("ssl.enabled.protocols"), list(text("ssl.enabled.protocols")))
	s.suites(&t.TLS, key("ssl.cipher.suites"), list(text("ssl.cipher.suites")))
	rules, err := authentication.ParsePrincipalRules(text("ssl.principal.mapping.rules"))
	if err != nil {
		s.problems.add(key("ssl.principal.mapping.rules"), text("ssl.principal.mapping.rules"), err.Error(), "see the documentation of Apache Kafka")
	}
	t.Principals = rules
	return t
}

// ClientTLS sets the versions and cipher suites that the properties of a client allow.
func ClientTLS(properties map[string]string, t *keystore.TLS) error {
	var s settings
	s.versions(t, "ssl.enabled.protocols", list(properties["ssl.enabled.protocols"]))
	s.suites(t, "ssl.cipher.suites", list(properties["ssl.cipher.suites"]))
	return s.problems.err()
}

// contextVersions returns the versions for the name of a Java SSLContext; an empty result means all.
func contextVersions(name string) []string {
	for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
		if strings.EqualFold(name, version) {
			return []string{version}
		}
	}
	if strings.EqualFold(name, "TLS") || strings.EqualFold(name, "SSL") {
		return nil
	}
	return list(name)
}

// versions sets the range of TLS versions.
func (s *settings) versions(t *keystore.TLS, key string, names []string) {
	versions := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}
	var others []string
	for _, name := range names {
		version, known := versions[name]
		if !known {
			others = append(others, name)
			continue
		}
		if t.MinVersion == 0 || version < t.MinVersion {
			t.MinVersion = version
		}
		t.MaxVersion = max(t.MaxVersion, version)
	}
	s.leaveOut(key, others, t.MaxVersion != 0, "write TLSv1.2, TLSv1.3 or both")
}

// suites sets the cipher suites.
func (s *settings) suites(t *keystore.TLS, key string, names []string) {
	suites := tls.CipherSuites()
	var others []string
	for _, name := range names {
		i := slices.IndexFunc(suites, func(suite *tls.CipherSuite) bool { return suite.Name == name })
		if i < 0 {
			others = append(others, name)
			continue
		}
		t.Suites = append(t.Suites, suites[i].ID)
	}
	s.leaveOut(key, others, len(t.Suites) > 0,
		"add a suite with ECDHE and GCM, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, or remove the key")
}

// leaveOut reports the names in a list that TLS does not have here. Many configurations still list
// those of old clients. The rest of the list is no less secure without them, so they stop the start only
// if there is no rest.
func (s *settings) leaveOut(key string, names []string, rest bool, action string) {
	for _, name := range names {
		if !rest {
			s.problems.add(key, name, "is unknown, or not offered because it is outdated", action)
			continue
		}
		warning := Warning{Key: key, Value: name, Message: "is unknown, or not offered because it is outdated: clients cannot use it"}
		if !slices.Contains(s.warnings, warning) { // another listener can have the same key
			s.warnings = append(s.warnings, warning)
		}
	}
}
