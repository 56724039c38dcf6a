package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// PathServiceAddresses has two kinds of children. Their names say all but the clients, so one listing reads them.
//
//	OWNER,EPOCH,IP:PORT,SUBNETBITS         a declaration; its data are the clients' ports, {"10.0.0.7":[40112]}
//	OWNER,EPOCH,IP:PORT,SUBNETBITS,HOLDER  ephemeral: that broker has taken the address
const PathServiceAddresses = "/understudy/addresses"

// ServiceAddressPath returns the znode of a declaration.
func ServiceAddressPath(a journal.ServiceAddress) string {
	return fmt.Sprintf("%s/%d,%d,%s,%d", PathServiceAddresses, a.Owner, a.Epoch, a.Address, a.Subnet.Bits())
}

func holdingPath(h journal.Holding) string {
	if h.Holder == cluster.NoBroker {
		return ServiceAddressPath(h.ServiceAddress)
	}
	return fmt.Sprintf("%s,%d", ServiceAddressPath(h.ServiceAddress), h.Holder)
}

// parseHolding returns a declaration as a holding without a holder. A name is valid if it is written the same way again.
func parseHolding(name string) (h journal.Holding, valid bool) {
	var address string
	var bits int
	h.Holder = cluster.NoBroker
	_, _ = fmt.Sscan(strings.ReplaceAll(name, ",", " "), &h.Owner, &h.Epoch, &address, &bits, &h.Holder)
	h.Address, _ = netip.ParseAddrPort(address)
	h.Subnet, _ = h.Address.Addr().Prefix(bits)
	return h, h.Subnet.IsValid() && h.Address.Addr().IsGlobalUnicast() && holdingPath(h) == PathServiceAddresses+"/"+name
}

// ServiceAddresses returns the declarations, and what brokers hold. A watch is set only after the first declaration.
func (r *Registry) ServiceAddresses(ctx context.Context, watch bool) (declared []journal.ServiceAddress, held []journal.Holding, err error) {
	listing := r.do(ctx, zkclient.Children(PathServiceAddresses, watch))
	if listing.Err != nil && !errors.Is(listing.Err, ErrNoNode) {
		return nil, nil, fmt.Errorf("list %s: %w", PathServiceAddresses, listing.Err)
	}
	for _, name := range slices.Sorted(slices.Values(listing.Children)) {
		if h, valid := parseHolding(name); valid && h.Holder == cluster.NoBroker {
			declared = append(declared, h.ServiceAddress)
		} else if valid {
			held = append(held, h)
		}
	}
	return declared, held, nil
}

// DisplacedAddresses returns the service addresses that a broker other than their owner holds, or none.
func (r *Registry) DisplacedAddresses(ctx context.Context) ([]journal.Holding, error) {
	declared, held, err := r.ServiceAddresses(ctx, false)
	for _, a := range declared {
		if !slices.ContainsFunc(held, func(h journal.Holding) bool { return h.Address.Addr() == a.Address.Addr() }) {
			held = append(held, journal.Holding{ServiceAddress: a, Holder: cluster.NoBroker})
		}
	}
	return slices.DeleteFunc(held, func(h journal.Holding) bool { return h.Holder == h.Owner }), err
}

// DeclareAddress stores a declaration, unless it is stored already.
func (r *Registry) DeclareAddress(ctx context.Context, a journal.ServiceAddress) error {
	return r.ensure(ctx, []string{pathOwn, PathServiceAddresses, ServiceAddressPath(a)})
}

// ForgetAddress deletes a declaration.
func (r *Registry) ForgetAddress(ctx context.Context, a journal.ServiceAddress) error {
	return r.writeUnless(ctx, zkclient.Delete(ServiceAddressPath(a), AnyVersion), ErrNoNode)
}

// ReportHolding stores a holding for the tools.
func (r *Registry) ReportHolding(ctx context.Context, h journal.Holding) error {
	return r.writeUnless(ctx, zkclient.CreateEphemeral(holdingPath(h), nil), ErrNodeExists)
}

// WithdrawHolding deletes a holding.
func (r *Registry) WithdrawHolding(ctx context.Context, h journal.Holding) error {
	return r.writeUnless(ctx, zkclient.Delete(holdingPath(h), AnyVersion), ErrNoNode)
}

// SetAddressClients stores the far ends of the connections to a service address.
func (r *Registry) SetAddressClients(ctx context.Context, a journal.ServiceAddress, clients []netip.AddrPort) error {
	ports := map[netip.Addr][]uint16{}
	for _, client := range clients {
		ports[client.Addr()] = append(ports[client.Addr()], client.Port())
	}
	data, err := json.Marshal(ports)
	if err != nil {
		return err
	}
	return r.writeUnless(ctx, zkclient.SetData(ServiceAddressPath(a), data, AnyVersion), ErrNoNode)
}

// AddressClients returns what SetAddressClients has stored.
func (r *Registry) AddressClients(ctx context.Context, a journal.ServiceAddress) (clients []netip.AddrPort, err error) {
	result := r.do(ctx, zkclient.GetData(ServiceAddressPath(a), false))
	var ports map[netip.Addr][]uint16
	if err = result.Err; err == nil && len(result.Data) > 0 {
		err = json.Unmarshal(result.Data, &ports)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", ServiceAddressPath(a), err)
	}
	for ip := range ports {
		for _, port := range ports[ip] {
			clients = append(clients, netip.AddrPortFrom(ip, port))
		}
	}
	return clients, nil
}

// PresentHealth returns a view that is no older than the call.
func (r *Registry) PresentHealth(ctx context.Context) (*health.View, error) {
	if err := r.Sync(ctx); err != nil {
		return nil, err
	}
	reports, err := r.Silences(ctx, false)
	if err != nil {
		return nil, err
	}
	brokers, err := r.Brokers(ctx, false)
	return health.Judge(brokers, reports), err
}

// writeUnless ignores the error which says that the write is not needed.
func (r *Registry) writeUnless(ctx context.Context, op zkclient.Op, needless error) error {
	if err := r.do(ctx, op).Err; err != nil && !errors.Is(err, needless) {
		return fmt.Errorf("write %s: %w", op.Path, err)
	}
	return nil
}
