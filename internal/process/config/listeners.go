package config

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/cluster"
)

// securityProtocols maps listener names to protocols (listener.security.protocol.map).
func (s *settings) securityProtocols() map[string]string {
	protocols := map[string]string{}
	for _, item := range s.list("listener.security.protocol.map") {
		name, protocol, found := strings.Cut(item, ":")
		name, protocol = strings.ToUpper(strings.TrimSpace(name)), strings.ToUpper(strings.TrimSpace(protocol))
		if !found || name == "" {
			s.problems.add("listener.security.protocol.map", item, "not of the form NAME:PROTOCOL", "write NAME:PLAINTEXT")
			continue
		}
		if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
			s.problems.add("listener.security.protocol.map", item, "no security protocol "+strconv.Quote(protocol),
				"write PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL after "+name+":")
			continue
		}
		protocols[name] = protocol
	}
	return protocols
}

// endpoints parses NAME://host:port,…
func (s *settings) endpoints(key string, protocols map[string]string) []cluster.Endpoint {
	var endpoints []cluster.Endpoint
	names, ports := map[string]bool{}, map[string]bool{}
	for _, item := range s.list(key) {
		endpoint, reason := parseEndpoint(item)
		if reason != "" {
			s.problems.add(key, item, reason, "write NAME://host:port, for example PLAINTEXT://127.0.0.1:9092")
			continue
		}
		protocol, known := protocols[endpoint.Listener]
		switch {
		case !known:
			s.problems.add(key, item, "listener name "+endpoint.Listener+" has no security protocol",
				"add "+endpoint.Listener+":PLAINTEXT to listener.security.protocol.map")
			continue
		case names[endpoint.Listener]:
			s.problems.add(key, item, "listener name "+endpoint.Listener+" is used twice", "give each listener a name of its own")
			continue
		}
		endpoint.Protocol = protocol
		names[endpoint.Listener] = true
		address := endpoint.Address()
		if key == "listeners" && endpoint.Port != 0 && ports[address] {
			s.problems.add(key, item, "address "+address+" is used twice", "give each listener a port of its own")
			continue
		}
		ports[address] = true
		endpoints = append(endpoints, endpoint)
	}
	return endpoints
}

func parseEndpoint(text string) (endpoint cluster.Endpoint, reason string) {
	name, address, found := strings.Cut(text, "://")
	if !found || name == "" {
		return endpoint, "not an address with a listener name"
	}
	separator := strings.LastIndexByte(address, ':')
	if separator < 0 {
		return endpoint, "has no port"
	}
	port, err := strconv.ParseUint(address[separator+1:], 10, 16)
	if err != nil {
		return endpoint, "has no port from 0 to 65535"
	}
	host := address[:separator]
	if strings.HasPrefix(host, "[") != strings.HasSuffix(host, "]") {
		return endpoint, "has unbalanced brackets"
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if strings.ContainsAny(host, "/ []") || strings.ContainsRune(host, ':') && !validIPv6(host) {
		return endpoint, "has no valid host"
	}
	return cluster.Endpoint{Listener: strings.ToUpper(name), Host: host, Port: int32(port)}, ""
}

func validIPv6(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && address.Is6()
}

// listeners sets the broker's listeners, the advertised listeners and the inter-broker listener.
func (s *settings) listeners(b *Broker) {
	protocols := s.securityProtocols()
	b.Listeners = s.endpoints("listeners", protocols)
	s.require(len(s.list("listeners")) > 0, "listeners", "there is none", "write PLAINTEXT://:9092")
	advertisedKey := "listeners"
	b.AdvertisedListeners = append([]cluster.Endpoint(nil), b.Listeners...)
	b.TLS, b.SASL = map[string]authentication.TLS{}, map[string]authentication.SASL{}
	for i, endpoint := range b.Listeners {
		if endpoint.Host == "::" { // Kafka would register it; clients on other machines can only use a name
			b.AdvertisedListeners[i].Host = ""
		}
		if strings.HasSuffix(endpoint.Protocol, "SSL") {
			b.TLS[endpoint.Listener] = s.tlsOf(endpoint)
		}
		if strings.HasPrefix(endpoint.Protocol, "SASL_") {
			b.SASL[endpoint.Listener] = s.saslOf(endpoint.Listener)
		}
	}
	if s.str("advertised.listeners") != "" {
		advertisedKey = "advertised.listeners"
		b.AdvertisedListeners = s.endpoints("advertised.listeners", protocols)
	}
	for _, endpoint := range b.AdvertisedListeners {
		if endpoint.Host == "0.0.0.0" || endpoint.Host == "::" {
			s.problems.add(advertisedKey, endpoint.Listener+"://"+endpoint.Address(),
				"nobody can connect to "+endpoint.Host, "set advertised.listeners to an address that clients and brokers reach")
		}
		if !hasListener(b.Listeners, endpoint.Listener) && advertisedKey == "advertised.listeners" && len(b.Listeners) > 0 {
			s.problems.add(advertisedKey, endpoint.Listener, "is not among the listeners", "add it to listeners or remove it here")
		}
	}
	s.passwordsInPublic(b)
	s.interBroker(b, protocols)
	s.listenerKeys(b, protocols)
}

// sharedAddresses are not routed in the Internet (RFC 6598). Pods and VPNs use them.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// passwordsInPublic refuses listeners on which clients would send passwords or tokens unencrypted
// over the Internet.
func (s *settings) passwordsInPublic(b *Broker) {
	for _, endpoint := range append(slices.Clone(b.Listeners), b.AdvertisedListeners...) {
		address, err := netip.ParseAddr(endpoint.Host)
		readable := func(mechanism string) bool {
			return mechanism == authentication.Plain || mechanism == authentication.OAuthBearer
		}
		public := err == nil && address.IsGlobalUnicast() && !address.IsPrivate() && !sharedAddresses.Contains(address)
		if endpoint.Protocol == "SASL_PLAINTEXT" && public && slices.ContainsFunc(b.SASL[endpoint.Listener].Enabled, readable) {
			s.problems.add("listeners", endpoint.Listener+"://"+endpoint.Address(),
				"clients would send their passwords unencrypted over a public network", "use the protocol SASL_SSL, or only the mechanisms SCRAM-SHA-256 and SCRAM-SHA-512")
			return
		}
	}
}

// listenerKeys checks the names in the keys listener.name.NAME.KEY. One that no listener could have is a
// typing error, which could turn off a protection.
func (s *settings) listenerKeys(b *Broker, protocols map[string]string) {
	for _, key := range sortedKeys(s.values) {
		rest, found := strings.CutPrefix(key, "listener.name.")
		name, suffix, _ := strings.Cut(rest, ".")
		_, declared := protocols[strings.ToUpper(name)]
		switch {
		case !found || name == strings.ToLower(name) && hasListener(b.Listeners, strings.ToUpper(name)):
		case s.isSafeToIgnore(suffix), turnsCheckOff(suffix, s.values[key]):
			s.warn(key, "", "no effect: "+name+" is not the name of a listener in lower case")
		case name != strings.ToLower(name):
			s.problems.add(key, "[hidden]", "has a name with capital letters, so that Kafka ignores it", "write listener.name."+strings.ToLower(name)+"."+suffix)
		case declared:
			s.warn(key, "", "no effect: listeners does not have "+strings.ToUpper(name))
		default:
			s.problems.add(key, "[hidden]", "there is no listener "+strings.ToUpper(name), "correct the name, or remove the line")
		}
	}
}

// isSafeToIgnore reports whether a listener without its value of a key lets in no more clients than with it.
func (s *settings) isSafeToIgnore(key string) bool {
	return strings.HasPrefix(key, "ssl.keystore.") || key == "ssl.key.password" || strings.HasSuffix(key, jaasSuffix) && !s.hasLogins()
}

// turnsCheckOff reports whether a listener is no safer with this value than with any other.
func turnsCheckOff(key, value string) bool {
	return (key == "ssl.endpoint.identification.algorithm" && value == "") || (key == "ssl.client.auth" && value == "none")
}

func (s *settings) interBroker(b *Broker, protocols map[string]string) {
	protocol := s.str("security.inter.broker.protocol")
	_, protocolGiven := s.values["security.inter.broker.protocol"]
	name := strings.ToUpper(s.str("inter.broker.listener.name"))
	key := "inter.broker.listener.name"
	switch {
	case name != "" && protocolGiven:
		s.problems.add(key, name, "security.inter.broker.protocol is set too", "keep one of them")
		return
	case name == "":
		name, key = protocol, "security.inter.broker.protocol"
	}
	if config, used := b.TLS[name]; used {
		config.AmongEquals, config.ToItself = true, true
		b.TLS[name] = config
	}
	if config, used := b.SASL[name]; used {
		getsTokens := config.OAuth.Unsigned != nil || schemeOf(config.OAuth.TokenURL) != ""
		s.require(config.Mechanism != authentication.OAuthBearer || getsTokens, "sasl.oauthbearer.token.endpoint.url",
			"has no address at which brokers get tokens for each other", "set it to an https address, or to file:/PATH")
		s.require((config.User != "" || s.loginsUnreadable()) && slices.Contains(config.Enabled, config.Mechanism), "sasl.mechanism.inter.broker.protocol",
			"brokers cannot log in to each other on listener "+name, "enable the mechanism there, and give username and password in its sasl.jaas.config")
	}
	b.InterBrokerListener = name
	if !hasListener(b.AdvertisedListeners, name) && len(b.AdvertisedListeners) > 0 {
		s.problems.add(key, name, "no advertised listener has this name",
			"add it to advertised.listeners, or name one of them in inter.broker.listener.name")
	}
}

func hasListener(endpoints []cluster.Endpoint, name string) bool {
	return slices.ContainsFunc(endpoints, func(e cluster.Endpoint) bool { return e.Listener == name })
}
