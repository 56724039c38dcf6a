package config

import (
	"maps"
	"slices"
	"strings"

	"understudy/internal/security/keystore"
)

// Administrators renew certificates with kafka-configs: it sets listener.name.NAME.ssl.keystore.location of one broker,
// often to the path that it has. Passwords are stored encrypted.

// storeKey returns the key that a dynamic setting overrides if it is about the key store or trust store of a listener
// with TLS; otherwise nil.
func (b BrokerLayers) storeKey(name string) *key {
	listener, mechanism, k := listenerKey(name)
	if k == nil || mechanism != "" || !slices.Contains(storeKeys, k.name) || !slices.Contains(b.tlsListeners(), listener) {
		return nil
	}
	return k
}

var storeKeys = append([]string{"ssl.keystore.type", "ssl.truststore.type"}, fileKeys...)

// NamesStore reports whether one of some dynamic settings is about the key store or trust store of a listener.
func NamesStore(values map[string]string, listener string) bool {
	return slices.ContainsFunc(storeKeys, func(name string) bool {
		_, given := values["listener.name."+strings.ToLower(listener)+"."+name]
		return given
	})
}

// ignoredFiles returns the keys for paths that have no effect, each with the key whose PEM text replaces the file.
func ignoredFiles(files keystore.Files) map[string]string {
	ignored := map[string]string{}
	if files.KeyPath != "" && files.KeyPEM != "" {
		ignored["ssl.keystore.location"] = "ssl.keystore.key"
	}
	if files.TrustPath != "" && files.TrustPEM != "" {
		ignored["ssl.truststore.location"] = "ssl.truststore.certificates"
	}
	return ignored
}

// CheckNamedFiles returns an error if dynamic settings name a file that a listener with these stores does not read.
func CheckNamedFiles(values map[string]string, listener string, files keystore.Files) error {
	var s settings
	ignored := ignoredFiles(files)
	for _, name := range sortedKeys(ignored) {
		if own := "listener.name." + strings.ToLower(listener) + "." + name; values[own] != "" {
			s.problems.add(own, values[own], "would not be read, because "+ignored[name]+" replaces the file", "give the new PEM text there, or remove that key")
		}
	}
	return s.problems.err()
}

// tlsListeners returns names in lower case.
func (b BrokerLayers) tlsListeners() (names []string) {
	s := &settings{table: brokerKeys, values: b.Static}
	for _, endpoint := range s.endpoints("listeners", s.securityProtocols()) {
		if strings.HasSuffix(endpoint.Protocol, "SSL") {
			names = append(names, strings.ToLower(endpoint.Listener))
		}
	}
	return names
}

// Stores returns the key stores and trust stores that are in effect, by listener. As in Kafka, a password that cannot be
// decrypted is left out, and the other settings count. The error names it.
func (b BrokerLayers) Stores() (map[string]keystore.Files, error) {
	s, stores := &settings{table: brokerKeys, values: maps.Clone(b.Static)}, map[string]keystore.Files{}
	for _, listener := range b.tlsListeners() {
		for _, name := range storeKeys {
			known := len(s.problems)
			own := "listener.name." + listener + "." + name
			value, given := b.Dynamic[own]
			if given && brokerKeys.byName[name].typ == Password {
				value = s.decrypt(own, value)
			}
			if given && len(s.problems) == known {
				s.values[own] = strings.TrimSpace(value)
			}
		}
		stores[strings.ToUpper(listener)] = s.storesOf(listener)
	}
	return stores, s.problems.err()
}

// StoreChanges says how a certificate that kafka-configs sets may differ from the present one.
func (b BrokerLayers) StoreChanges() keystore.Changes {
	s := &settings{table: brokerKeys, values: b.Static}
	return keystore.Changes{Subject: s.bool("ssl.allow.dn.changes"), Names: s.bool("ssl.allow.san.changes")}
}

// Encrypted returns next, the new settings of the layer Dynamic, with its new passwords as they are stored.
func (b BrokerLayers) Encrypted(next map[string]string) (map[string]string, error) {
	s, stored := &settings{table: brokerKeys, values: b.Static}, maps.Clone(next)
	for _, name := range sortedKeys(next) {
		if old, found := b.Dynamic[name]; found && old == next[name] {
			continue
		}
		if k := b.storeKey(name); k != nil && k.typ == Password {
			stored[name] = s.encrypt(name, next[name])
		}
	}
	return stored, s.problems.err()
}

// Reencrypt encrypts those of a broker's dynamic settings with password.encoder.secret that only
// password.encoder.old.secret decrypts. It reports whether there were any.
func (b BrokerLayers) Reencrypt(dynamic map[string]string) (changed bool) {
	s := &settings{table: brokerKeys, values: b.Static}
	secret, old := s.str(secretKey), s.str("password.encoder.old.secret")
	if secret == "" || old == "" {
		return false
	}
	for name, stored := range dynamic {
		if _, err := decryptPassword(stored, secret); err == nil {
			continue
		}
		if password, err := decryptPassword(stored, old); err == nil {
			dynamic[name], changed = s.encrypt(name, password), true
		}
	}
	return changed
}
