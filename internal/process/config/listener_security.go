package config

import (
	"slices"
	"strings"

	"understudy/internal/security/authentication"
)

// Kafka lets one listener have its own value of any key, as listener.name.NAME.KEY, and one of its mechanisms as
// listener.name.NAME.MECHANISM.KEY.

// listenerKey splits such a key. k is nil for other names.
func listenerKey(name string) (listener, mechanism string, k *key) {
	rest, found := strings.CutPrefix(name, "listener.name.")
	if !found {
		return "", "", nil
	}
	listener, rest, _ = strings.Cut(rest, ".")
	if first, after, _ := strings.Cut(rest, "."); slices.Contains(authentication.Mechanisms, strings.ToUpper(first)) {
		mechanism, rest = first, after
	}
	return listener, mechanism, brokerKeys.byName[rest]
}

// listenerSecurity takes a key of one listener that concerns TLS or logins. It returns false for other keys.
func (s *settings) listenerSecurity(name, value string) bool {
	_, mechanism, k := listenerKey(name)
	if k == nil || !strings.HasPrefix(k.name, "ssl.") && !strings.HasPrefix(k.name, "sasl.") && k.name != sessionSuffix && k.support != security {
		return false
	}
	if k.name == "ssl.client.auth" {
		value = strings.ToLower(value) // Kafka checks only the spelling of the key for all listeners
	}
	own := *k
	own.name = name
	switch {
	case mechanism != strings.ToLower(mechanism):
		s.problems.add(name, "[hidden]", "has a mechanism with capital letters, so that Kafka ignores it", "write "+strings.ToLower(name))
		return true
	case k.support == security && isBuiltIn(k.name, mechanism, value), k.name == jaasSuffix && mechanism != "":
		own.support = supported
	case k.name == jaasSuffix:
		own.support, own.text = noEffect, "needs the mechanism before "+jaasSuffix+", and Kafka ignores it, too"
	case k.support == security && !k.isDefault(value):
		s.refuseSecurity(name, "[hidden]", k.text)
		return true
	case k.support != supported:
	case mechanism == "" && (slices.Contains(tlsKeys, k.name) || slices.Contains(saslKeys, k.name)):
	case k.name == sessionSuffix, slices.Contains(oauthKeys, k.name) && (mechanism == "" || mechanism == "oauthbearer"):
	case k.name == "sasl.mechanism.inter.broker.protocol":
		own.support, own.text = noEffect, "counts only without the prefix of a listener, in Kafka, too"
	default:
		s.problems.add(name, k.show(value), "cannot be set with this prefix", "set "+k.name)
		return true
	}
	s.take(&own, value, "Kafka")
	return true
}

// ofListener returns the value of a key that one listener can have for itself.
func (s *settings) ofListener(listener, name string) string {
	if value, given := s.values["listener.name."+strings.ToLower(listener)+"."+name]; given {
		return value
	}
	return s.str(name)
}

// ofMechanism returns the value of a key that one mechanism of a listener can have for itself.
func (s *settings) ofMechanism(listener, mechanism, name string) string {
	if value, given := s.values["listener.name."+strings.ToLower(listener+"."+mechanism)+"."+name]; given {
		return value
	}
	return s.ofListener(listener, name)
}

// builtInClasses are Kafka's own Java classes whose work is done here, by key, with the mechanisms that they serve.
var builtInClasses = map[string]map[string]string{
	"sasl.server.callback.handler.class": {
		"PlainServerCallbackHandler": "plain", "ScramServerCallbackHandler": "scram", "SaslServerCallbackHandler": "gssapi",
		"OAuthBearerValidatorCallbackHandler": "oauthbearer",
	},
	"sasl.login.callback.handler.class": {"OAuthBearerLoginCallbackHandler": "", "AbstractLogin$DefaultLoginCallbackHandler": ""},
	"sasl.client.callback.handler.class": {
		"SaslClientCallbackHandler": "", "KerberosClientCallbackHandler": "", "OAuthBearerSaslClientCallbackHandler": "",
	},
	"sasl.login.class":         {"DefaultLogin": "", "KerberosLogin": "", "OAuthBearerRefreshingLogin": ""},
	"ssl.engine.factory.class": {"DefaultSslEngineFactory": ""},
	"principal.builder.class":  {"DefaultPrincipalBuilder": ""}, // the default's name before Kafka 1.0
}

// isBuiltIn reports whether a key names such a class. The mechanism is "" for a key without one.
func isBuiltIn(name, mechanism, class string) bool {
	serves, known := builtInClasses[name][class[strings.LastIndexByte(class, '.')+1:]]
	return known && strings.HasPrefix(class, "org.apache.kafka.common.security.") && (mechanism == "" || strings.HasPrefix(mechanism, serves))
}
