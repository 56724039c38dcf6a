package config

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
)

// ServiceAddress is a listener whose address belongs to the cluster, not to the machine.
type ServiceAddress struct {
	Listener       string
	Address        netip.AddrPort
	Command        []string // moves an address where announcements do not; empty: there is none
	CommandTimeout time.Duration
}

// serviceAddress needs the listeners.
func (s *settings) serviceAddress(b *Broker) {
	const key, commandKey = "understudy.service.address.listener", "understudy.service.address.command"
	name, command := strings.ToUpper(s.str(key)), strings.Fields(s.str(commandKey))
	if name == "" {
		s.require(len(command) == 0, commandKey, "there is no service address", "set "+key+", or remove the line")
		return
	}
	s.require(len(command) == 0 || filepath.IsAbs(command[0]), commandKey, "does not begin with an absolute path", "write the whole path of the program")
	at := slices.IndexFunc(b.Listeners, func(e cluster.Endpoint) bool { return e.Listener == name })
	if at < 0 {
		s.problems.add(key, name, "is not among the listeners", "name the listener that clients use")
		return
	}
	ip, _ := netip.ParseAddr(b.Listeners[at].Host) // a name gives the zero address, which is not unicast
	shares := func(e cluster.Endpoint) bool {
		other, _ := netip.ParseAddr(e.Host)
		return e.Listener != name && other.Unmap() == ip
	}
	switch {
	case name == b.InterBrokerListener:
		s.problems.add(key, name, "is the listener between brokers", "add a listener for clients, and name that")
	case !ip.IsGlobalUnicast() || ip.Is4In6() || ip.Zone() != "" || b.Listeners[at].Port == 0:
		s.problems.add(key, name, "has no IP address and port that another machine could take",
			"write a free address of the subnet in listeners, such as "+name+"://10.0.0.101:9092; advertised.listeners may have a name")
	case slices.ContainsFunc(slices.Concat(b.Listeners, b.AdvertisedListeners), shares):
		s.problems.add(key, name, "shares its address with another listener", "give it an address of its own")
	default:
		b.ServiceAddress = &ServiceAddress{name, netip.AddrPortFrom(ip, uint16(b.Listeners[at].Port)), command, s.ms(commandKey + ".timeout.ms")}
	}
}
