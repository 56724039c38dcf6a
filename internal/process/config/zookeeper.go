package config

import (
	"cmp"
	"slices"
	"strings"

	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
)

// zookeeperSecurity reads how the broker connects to its ensemble, and protects its znodes.
func (s *settings) zookeeperSecurity(b *Broker) {
	if s.bool("zookeeper.ssl.client.enable") {
		b.ZooKeeperTLS = &keystore.TLS{
			Keys: s.orJVMTrust(keystore.Files{
				KeyPath: s.str("zookeeper.ssl.keystore.location"), KeyPassword: s.str("zookeeper.ssl.keystore.password"),
				TrustPath: s.str("zookeeper.ssl.truststore.location"), TrustPassword: s.str("zookeeper.ssl.truststore.password"),
			}),
			SkipHostname: !strings.EqualFold(s.str("zookeeper.ssl.endpoint.identification.algorithm"), "HTTPS"),
		}
		protocols := s.list("zookeeper.ssl.enabled.protocols")
		if len(protocols) == 0 {
			protocols = contextVersions(s.values["zookeeper.ssl.protocol"])
		}
		s.versions(b.ZooKeeperTLS, "zookeeper.ssl.enabled.protocols", protocols)
		s.suites(b.ZooKeeperTLS, "zookeeper.ssl.cipher.suites", s.list("zookeeper.ssl.cipher.suites"))
	}
	section := s.str("zookeeper.sasl.clientconfig")
	_, found := s.logins[section]
	if s.bool("zookeeper.sasl.client") && (found || s.values["zookeeper.sasl.clientconfig"] != "") { // Client is optional
		login, isKerberos := s.zookeeperClientLogin(section)
		b.ZooKeeperUser, b.ZooKeeperPassword = login["username"], login["password"]
		if isKerberos {
			b.ZooKeeperKerberos = s.zookeeperKerberos(login, s.values)
			b.ZooKeeperUser = b.ZooKeeperKerberos.Principal
		}
	}
	b.ZooKeeperACLs = s.bool("zookeeper.set.acl")
	s.require(b.zookeeperClient().HasIdentity() || !b.ZooKeeperACLs, "zookeeper.set.acl", "is set, and the broker has no identity that an ACL could name",
		"set "+jaasFile+" or zookeeper.ssl.keystore.location")
}

// zookeeperKerberos reads who a client of ZooKeeper is from its login, and who the servers are from its properties.
func (s *settings) zookeeperKerberos(login, properties map[string]string) *kerberos.Config {
	own := s.kerberosOf(jaasFile, login)
	own.Peer, _, _ = strings.Cut(cmp.Or(properties["zookeeper.server.principal"], properties["zookeeper.sasl.client.username"]), "@")
	return &own
}

// ZooKeeperClient says how a tool connects to an ensemble.
type ZooKeeperClient struct {
	TLS            *keystore.TLS    // nil: without TLS
	User, Password string           // "": it does not log in
	Kerberos       *kerberos.Config // replaces the password; may be nil
}

// HasIdentity reports whether the client has a login or a certificate, which the ACL of a znode can name.
func (c *ZooKeeperClient) HasIdentity() bool {
	hasCertificate := c.TLS != nil && c.TLS.Keys.KeyPath != ""
	return c.User != "" || hasCertificate
}

func (b *Broker) zookeeperClient() *ZooKeeperClient {
	return &ZooKeeperClient{b.ZooKeeperTLS, b.ZooKeeperUser, b.ZooKeeperPassword, b.ZooKeeperKerberos}
}

// ParseZooKeeperClient reads the properties of ZooKeeper's own client (zookeeper.client.secure …), or
// those of a broker (zookeeper.ssl.client.enable …), which Kafka's tools take. It ignores all others.
func ParseZooKeeperClient(values map[string]string) (*ZooKeeperClient, error) {
	own := map[string]string{}
	for name, value := range values {
		if IsZooKeeperClientKey(name) {
			own[name] = value
		}
	}
	ignore := func(*settings, string, string) bool { return true }
	if _, found := own["zookeeper.ssl.client.enable"]; found {
		s, b := newSettings(brokerKeys, own, false, "Kafka", ignore), &Broker{}
		s.zookeeperSecurity(b)
		return b.zookeeperClient(), s.problems.err()
	}
	s, c := newSettings(zooKeys, bare(own), false, "ZooKeeper", ignore), &ZooKeeperClient{}
	if strings.EqualFold(own["zookeeper.client.secure"], "true") {
		c.TLS = s.zooClientTLS("ssl.")
	}
	section := cmp.Or(own["zookeeper.sasl.clientconfig"], "Client")
	if _, given := s.logins[section]; given && !strings.EqualFold(own["zookeeper.sasl.client"], "false") { // it can be for Kafka's clients
		login, isKerberos := s.zookeeperClientLogin(section)
		c.User, c.Password = login["username"], login["password"]
		if isKerberos {
			c.Kerberos = s.zookeeperKerberos(login, own)
			c.User = c.Kerberos.Principal
		}
	}
	return c, s.problems.err()
}

// IsZooKeeperClientKey reports whether a property is for connections to ZooKeeper.
func IsZooKeeperClientKey(name string) bool {
	return strings.HasPrefix(name, "zookeeper.") || slices.Contains([]string{jaasFile, krb5File, realmKey, kdcKey}, name)
}
