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

// holder returns the broker that should have an address, or NoBroker. An owner whose disk hangs keeps it: that broker
// sends its clients away itself.
func (all declarations) holder(view *health.View, a journal.ServiceAddress) cluster.BrokerID {
	if all.outdated(view, a) {
		return cluster.NoBroker
	}
	if found := view.Verdict.Of(a.Epoch); view.Broker(a.Owner) != nil && (found == nil || found.Cause() != journal.Silent) {
		return a.Owner
	}
	for _, b := range view.Ring(a.Owner) {
		neighbour := func(its journal.ServiceAddress) bool { return its.Epoch == b.Epoch && its.Subnet == a.Subnet }
		if view.Verdict.Of(b.Epoch) == nil && slices.ContainsFunc(all, neighbour) {
			return b.ID
		}
	}
	return cluster.NoBroker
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

// duties returns the addresses for which a broker should stand in, and the declarations that have ended.
func (all declarations) duties(view *health.View, self cluster.BrokerID) (standIn, ended []journal.ServiceAddress) {
	for _, a := range all {
		if all.outdated(view, a) {
			ended = append(ended, a)
		} else if a.Owner != self && all.holder(view, a) == self {
			standIn = append(standIn, a)
		}
	}
	return standIn, ended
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
