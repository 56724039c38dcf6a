package serviceaddress

import (
	"net/netip"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// declarations are the service addresses of all brokers, also of those that are down.
type declarations []journal.ServiceAddress

// holder returns the first of the candidates for an address, or NoBroker.
func (all declarations) holder(view *health.View, a journal.ServiceAddress) cluster.BrokerID {
	return append(all.candidates(view, a), cluster.NoBroker)[0]
}

// candidates returns the brokers that may have an address: its owner, or else the stand-ins in their order. An owner
// whose disk hangs keeps it: that broker sends its clients away itself.
func (all declarations) candidates(view *health.View, a journal.ServiceAddress) (ids []cluster.BrokerID) {
	if all.outdated(view, a) {
		return nil
	}
	if found := view.Verdict.Of(a.Epoch); view.Broker(a.Owner) != nil && (found == nil || found.Cause() != journal.Silent) {
		return []cluster.BrokerID{a.Owner}
	}
	for _, b := range view.Ring(a.Owner) {
		neighbour := func(its journal.ServiceAddress) bool { return its.Epoch == b.Epoch && its.Subnet == a.Subnet }
		if view.Verdict.Of(b.Epoch) == nil && slices.ContainsFunc(all, neighbour) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// outdated reports whether a declaration has ended. Each registration makes its own, so a broker that returns without
// the key, or as Apache's, has none. The address of a broker that is down can pass to a new one.
func (all declarations) outdated(view *health.View, a journal.ServiceAddress) bool {
	if owner := view.Broker(a.Owner); owner != nil {
		return owner.Epoch != a.Epoch
	}
	return advertiser(view, a.Address.Addr()) != cluster.NoBroker || slices.ContainsFunc(all, func(other journal.ServiceAddress) bool {
		return other.Epoch > a.Epoch && (other.Owner == a.Owner || other.Address.Addr() == a.Address.Addr())
	})
}

// takers returns the candidates that should take an address. That is the first one that has succeeded. While there is
// none, the address is vacant, and one more tries after each turn.
func takers(a journal.ServiceAddress, candidates []cluster.BrokerID, holdings []journal.Holding, turns int) (ids []cluster.BrokerID, vacant bool) {
	for _, id := range candidates {
		if slices.Contains(holdings, journal.Holding{ServiceAddress: a, Holder: id}) {
			return []cluster.BrokerID{id}, false
		}
	}
	return candidates[:min(1+turns, len(candidates))], true
}

// advertiser returns a registered broker that has an address in one of its endpoints, or NoBroker.
func advertiser(view *health.View, ip netip.Addr) cluster.BrokerID {
	for _, b := range view.Brokers {
		for _, endpoint := range b.Endpoints {
			if host, err := netip.ParseAddr(endpoint.Host); err == nil && host == ip {
				return b.ID
			}
		}
	}
	return cluster.NoBroker
}
