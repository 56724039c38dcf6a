package config

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/security/authentication"
	"understudy/internal/security/keystore"
)

// oauthKeys configure the mechanism OAUTHBEARER. listener.name.NAME.KEY applies to one listener, KEY
// to all.
var oauthKeys = []string{
	"sasl.oauthbearer.clock.skew.seconds", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.expected.issuer",
	"sasl.oauthbearer.jwks.endpoint.refresh.ms", "sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.sub.claim.name",
	"sasl.oauthbearer.token.endpoint.url",
}

const unsignedTokensKey = "understudy.sasl.oauthbearer.unsigned.enable"

// oauthOf reads how a listener checks tokens. The options are those of its JAAS text.
func (s *settings) oauthOf(listener string, options map[string]string) authentication.OAuth {
	text := func(name string) string {
		return s.ofMechanism(listener, authentication.OAuthBearer, "sasl.oauthbearer."+name)
	}
	whole := func(name string) int64 {
		value, _ := strconv.ParseInt(text(name), 10, 64) // it was checked when it was read
		return value
	}
	address := text("jwks.endpoint.url")
	if address == "" && strings.EqualFold(s.str(unsignedTokensKey), "true") {
		s.warn(unsignedTokensKey, "true", "every client of listener "+listener+" can log in as any user")
		return authentication.OAuth{Unsigned: &authentication.Unsigned{Options: options}}
	}
	s.require(schemeOf(address) != "", "sasl.oauthbearer.jwks.endpoint.url", "has no address of public keys, so that tokens cannot be checked",
		"set it to the https address (JWKS) of your authorization server; in tests, "+unsignedTokensKey+"=true accepts unsigned tokens")
	return authentication.OAuth{
		KeysURL: address, Refresh: duration(whole("jwks.endpoint.refresh.ms"), time.Millisecond),
		Issuer: text("expected.issuer"), Audiences: list(text("expected.audience")), UserClaim: text("sub.claim.name"),
		Skew:     duration(whole("clock.skew.seconds"), time.Second),
		TokenURL: text("token.endpoint.url"), ClientID: options["clientId"], ClientSecret: options["clientSecret"], Scope: options["scope"],
		Keys: s.jaasKeys(listener, options),
	}
}

// schemeOf returns file, http or https, or "" if an address is none of these.
func schemeOf(address string) string {
	parsed, err := url.Parse(address)
	if err != nil {
		return ""
	}
	isFile := parsed.Scheme == "file" && parsed.Path != ""
	isWeb := (parsed.Scheme == "http" || parsed.Scheme == "https") && parsed.Host != ""
	if !isFile && !isWeb {
		return ""
	}
	return parsed.Scheme
}

// jaasKeys reads the options of a JAAS text that are for connections to the authorization server. Kafka
// takes them from there only.
func (s *settings) jaasKeys(listener string, options map[string]string) keystore.Files {
	for _, name := range sortedKeys(options) {
		k := brokerKeys.byName[name]
		known := name == "ssl.enabled.protocols" || slices.Contains(storeKeys, name) || k != nil && (k.support == noEffect || k.isDefault(options[name]))
		if strings.HasPrefix(name, "ssl.") && !known {
			s.refuseSecurity("listener.name."+strings.ToLower(listener)+".oauthbearer."+jaasSuffix, "[hidden]", "has "+name+" for connections to the authorization server")
		}
	}
	return s.orJVMTrust(filesOf(func(name string) string { return options[name] }))
}

// UnboundTokens returns the listeners that accept tokens without an expected issuer or audience. values are the settings
// of a broker, which can be Apache's.
func UnboundTokens(values map[string]string) (listeners []string) {
	s := &settings{table: brokerKeys, values: values}
	for _, endpoint := range s.endpoints("listeners", s.securityProtocols()) {
		unset := func(name string) bool {
			return s.ofMechanism(endpoint.Listener, authentication.OAuthBearer, "sasl.oauthbearer.expected."+name) == ""
		}
		enabled := slices.Contains(list(s.ofListener(endpoint.Listener, "sasl.enabled.mechanisms")), authentication.OAuthBearer)
		if enabled && strings.HasPrefix(endpoint.Protocol, "SASL_") && (unset("issuer") || unset("audience")) {
			listeners = append(listeners, endpoint.Listener)
		}
	}
	return listeners
}
