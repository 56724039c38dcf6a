package config

import (
	"slices"
	"strings"

	"understudy/internal/security/kerberos"
)

// authentication reads who the clients are.
func (s *settings) authentication(c *Zoo) {
	c.SuperDigest = s.str("DigestAuthenticationProvider.superDigest")
	c.SuperX509 = s.str("X509AuthenticationProvider.superUser")
	for _, name := range sortedKeys(s.values) {
		switch value := s.values[name]; {
		case strings.HasPrefix(name, "authProvider."):
			s.authProvider(name, value)
		case strings.HasPrefix(name, "superUser") && value != "":
			c.SuperUsers = append(c.SuperUsers, value)
		}
	}
	if s.logins != nil && s.logins[s.str("sasl.serverconfig")] == nil { // it can be for members, or shared with a broker
		s.warn(jaasFile, s.str(jaasFile), "has no section "+s.str("sasl.serverconfig")+", so no client can log in by SASL")
	} else if s.hasLogins() {
		options, isKerberos := s.zookeeperLogin(s.str("sasl.serverconfig"))
		if isKerberos {
			c.Kerberos = s.memberKerberos(options)
		} else {
			c.Passwords = s.passwords(options)
		}
	}
	c.KeepFailedLogins, c.Audit = s.bool("allowSaslFailedClients"), s.bool("audit.enable")
	source := "enforce.auth.schemes"
	switch {
	case s.bool("sessionRequireClientSASLAuth"):
		source, c.RequiredSchemes = "sessionRequireClientSASLAuth", []string{"sasl"}
	case s.bool("enforce.auth.enabled"):
		c.RequiredSchemes = s.list(source)
		s.require(len(c.RequiredSchemes) > 0, source, "is not set, and enforce.auth.enabled needs it", "name the schemes, for example x509,sasl")
	}
	for _, scheme := range c.RequiredSchemes {
		s.require(scheme != "sasl" || c.Passwords != nil || c.Kerberos != nil, source, "requires sasl, and no client can log in", "name a JAAS file in "+jaasFile)
		s.require(scheme != "x509" || c.TLS != nil, source, "requires x509, and no port has TLS", "set secureClientPort")
		s.require(slices.Contains([]string{"sasl", "x509", "digest", "ip"}, scheme), source, "has "+scheme+", which no client can have", "use sasl, x509, digest or ip")
	}
}

// The keys that name the sections of members in the JAAS file.
const (
	learnerSection = "quorum.auth.learner.saslLoginContext"
	serverSection  = "quorum.auth.server.saslLoginContext"
)

// MemberLogin says how the members of an ensemble log in to each other.
type MemberLogin struct {
	Passwords map[string]string // of the users as which other members can connect
	Accepts   *kerberos.Config  // the service to which they can log in instead
	Required  bool              // they must log in

	// User and Password, or Proves, are those of this member. Without either it does not log in.
	User, Password string
	Proves         *kerberos.Config
	Service        string // the others in Kerberos, as SERVICE/HOST
}

// memberLogin reads the keys of quorum.auth. Each of the three needs the one before, as in ZooKeeper.
func (s *settings) memberLogin(c *Zoo) {
	const enable, learner, server = "quorum.auth.enableSasl", "quorum.auth.learnerRequireSasl", "quorum.auth.serverRequireSasl"
	s.require(s.bool(enable) || !s.bool(learner), learner, "is set without "+enable, "set "+enable+"=true")
	s.require(s.bool(learner) || !s.bool(server), server, "is set without "+learner, "set "+learner+"=true")
	if !s.bool(enable) {
		return
	}
	s.require(s.hasLogins(), enable, "is set, and no member can log in", "name the JAAS file in "+jaasFile)
	login := &MemberLogin{Required: s.bool(server)}
	c.MemberLogin = login
	if options, isKerberos := s.zookeeperLogin(s.str(serverSection)); isKerberos {
		login.Accepts = s.quorumKerberos(options)
	} else {
		login.Passwords = s.usersOf(jaasFile, options)
	}
	if !s.bool(learner) {
		return
	}
	if options, isKerberos := s.zookeeperClientLogin(s.str(learnerSection)); isKerberos {
		login.Proves, login.Service = s.quorumKerberos(options), s.quorumService()
	} else {
		login.User, login.Password = options["username"], options["password"]
		s.require(s.logins == nil || login.User != "" && login.Password != "", learner,
			"is set, and the section "+s.str(learnerSection)+" has no username and password", "see docs/security.md")
	}
}

// passwords returns the users whom a DigestLoginModule knows.
func (s *settings) passwords(options map[string]string) map[string]string {
	passwords := s.usersOf(jaasFile, options)
	if password := s.str("SASLAuthenticationProvider.superPassword"); password != "" {
		passwords["super"] = password
	}
	return passwords
}

// authProvider checks a line authProvider.NAME=CLASS.
func (s *settings) authProvider(name, class string) {
	switch strings.TrimPrefix(class, "org.apache.zookeeper.server.auth.") {
	case "DigestAuthenticationProvider", "IPAuthenticationProvider", "X509AuthenticationProvider":
	case "SASLAuthenticationProvider":
		if !s.hasLogins() {
			s.problems.add(name, class, "is set, and no client can log in", "name the JAAS file in "+jaasFile+", which is an option of ZooKeeper's JVM")
		}
	default:
		s.refuseSecurity(name, class, "adds another way to authenticate than passwords, addresses, certificates and SASL")
	}
}
