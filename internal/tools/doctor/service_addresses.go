package doctor

import (
	"fmt"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// CheckServiceAddresses names the service addresses that are not with their owners.
func CheckServiceAddresses(displaced []journal.Holding) (found Findings) {
	for _, h := range displaced {
		remedy := fmt.Sprintf("Broker %d takes it back when it returns.", h.Owner)
		if h.Holder == cluster.NoBroker {
			remedy = fmt.Sprintf("Clients wait there for their own timeouts. Look into the logs of the brokers with service addresses in %s.", h.Subnet)
		}
		found.add(Warning, h.String(), remedy+" If you have retired the address, delete the znode "+registry.ServiceAddressPath(h.ServiceAddress)+".")
	}
	return found
}
