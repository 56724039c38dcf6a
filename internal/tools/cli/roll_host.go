package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// machineOf returns a host that stays with the machine of a broker. A service address moves when the broker stops: a
// login there would be cut off, or reach another machine.
func machineOf(ctx context.Context, znodes *registry.Registry, broker kadm.BrokerDetail) (string, error) {
	id := cluster.BrokerID(broker.NodeID)
	declared, _, err := znodes.ServiceAddresses(ctx, false)
	if err != nil {
		return "", err
	}
	if declared = slices.DeleteFunc(declared, func(a journal.ServiceAddress) bool { return a.Owner != id }); len(declared) == 0 {
		return broker.Host, nil
	}
	service := slices.MaxFunc(declared, func(a, b journal.ServiceAddress) int { return cmp.Compare(a.Epoch, b.Epoch) }).Address
	registered, err := znodes.Brokers(ctx, false)
	if err != nil {
		return "", err
	}
	at := slices.IndexFunc(registered, func(b cluster.Broker) bool { return b.ID == id })
	if at < 0 {
		return "", fmt.Errorf("broker %d has stopped in the meantime", id)
	}
	return fixedHost(broker.Host, registered[at].Endpoints, service, func(host string) bool {
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an unknown name is no address at all
		return slices.ContainsFunc(found, func(ip netip.Addr) bool { return ip.Unmap() == service.Addr() })
	})
}

// fixedHost returns the advertised host, unless that leads to the service address. Then it takes another listener's.
func fixedHost(advertised string, endpoints []cluster.Endpoint, service netip.AddrPort, leadsThere func(host string) bool) (string, error) {
	moving := map[string]bool{}
	for _, e := range endpoints {
		if leadsThere(e.Host) {
			moving[e.Host] = true
		}
	}
	if len(moving) == 0 { // behind NAT, only the port shows the listener
		for _, e := range endpoints {
			moving[e.Host] = moving[e.Host] || e.Port == int32(service.Port())
		}
	}
	if !moving[advertised] {
		return advertised, nil
	}
	for _, e := range endpoints {
		if !moving[e.Host] && e.Host != "localhost" && !net.ParseIP(e.Host).IsLoopback() {
			return e.Host, nil
		}
	}
	for _, e := range endpoints { // a cluster on one machine
		if !moving[e.Host] {
			return e.Host, nil
		}
	}
	return "", fmt.Errorf("all its listeners lead to the service address %s: advertise the machine's own address for the listener between brokers", service.Addr())
}
