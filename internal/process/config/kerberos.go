package config

import (
	"strings"

	"understudy/internal/security/kerberos"
)

// The first two keys apply to all listeners of a broker, or to one as listener.name.NAME.KEY. The last
// one is for the members of an ensemble.
const (
	serviceKey     = "sasl.kerberos.service.name"
	rulesKey       = "sasl.kerberos.principal.to.local.rules"
	authToLocalKey = "security.auth_to_local"
)

// These replace the default realm of krb5.conf, and its servers.
const (
	realmKey = "java.security.krb5.realm"
	kdcKey   = "java.security.krb5.kdc"
)

// kerberosOf reads who a server is from the options of a Krb5LoginModule, which come from the key
// source.
func (s *settings) kerberosOf(source string, options map[string]string) kerberos.Config {
	if options["keyTab"] == "" || options["principal"] == "" {
		s.problems.add(source, "", "does not name the key of this server",
			`write com.sun.security.auth.module.Krb5LoginModule required keyTab="FILE" principal="SERVICE/HOST@REALM";`)
	}
	c := kerberos.Config{Path: s.str(krb5File), Keytab: options["keyTab"], Principal: options["principal"], Realm: s.str(realmKey), KDCs: s.str(kdcKey)}
	s.require((c.Realm == "") == (c.KDCs == ""), realmKey, "and "+kdcKey+" need each other", "set both or neither")
	return c
}

// kerberosRules reads how a server names its clients.
func (s *settings) kerberosRules(key, value string) kerberos.Rules {
	rules, err := kerberos.ParseRules(value)
	if err != nil {
		s.problems.add(key, value, err.Error(), "write DEFAULT, or see the documentation of Apache Kafka")
	}
	return rules
}

func (s *settings) memberKerberos(options map[string]string) *kerberos.Config {
	c := s.kerberosOf(jaasFile, options)
	c.Rules = s.kerberosRules(authToLocalKey, s.str(authToLocalKey))
	c.KeepHost, c.KeepRealm = !s.bool("kerberos.removeHostFromPrincipal"), !s.bool("kerberos.removeRealmFromPrincipal")
	return &c
}

// quorumKerberos reads who a member is to the others. It knows them as SERVICE/HOST, and only if they
// are of the default realm.
func (s *settings) quorumKerberos(options map[string]string) *kerberos.Config {
	c := s.kerberosOf(jaasFile, options)
	c.Rules, c.KeepHost = s.kerberosRules(authToLocalKey, "DEFAULT"), true
	return &c
}

// quorumService reads the name of the other members, without the realm: krb5.conf has that of each host.
func (s *settings) quorumService() string {
	const key = "quorum.auth.kerberos.servicePrincipal"
	name, _, _ := strings.Cut(s.str(key), "@")
	service, host, _ := strings.Cut(name, "/")
	s.require(service != "" && host != "", key, "is not SERVICE/HOST", "write it as zookeeper/_HOST")
	return name
}
