package journal

import (
	"fmt"
	"net/netip"

	"understudy/internal/streaming/cluster"
)

// ServiceAddress is a broker's declaration that another one may hold its address for clients. It outlasts the broker.
type ServiceAddress struct {
	Owner   cluster.BrokerID
	Epoch   cluster.BrokerEpoch // the registration that has declared it
	Address netip.AddrPort
	Subnet  netip.Prefix // within which it can move
}

// Holding says which broker has a service address.
type Holding struct {
	ServiceAddress
	Holder cluster.BrokerID // NoBroker: none
}

func (h Holding) String() string {
	if h.Holder == cluster.NoBroker {
		return fmt.Sprintf("No broker holds %s, the service address of broker %d.", h.Address.Addr(), h.Owner)
	}
	return fmt.Sprintf("Broker %d holds %s, the service address of broker %d, and refuses connections there.", h.Holder, h.Address.Addr(), h.Owner)
}
