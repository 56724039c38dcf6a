package broker

import (
	"net/netip"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestTheLastServiceAddressIsForgotten(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	for owner, address := range map[cluster.BrokerID]string{1: "192.0.2.1:9092", 2: "192.0.2.2:9092"} {
		must.NoError(t, c.brokers[1].registry.DeclareAddress(t.Context(), journal.ServiceAddress{
			Owner: owner, Epoch: 1, Address: netip.MustParseAddrPort(address), Subnet: netip.MustParsePrefix("192.0.2.0/24"),
		}))
	}
	c.shutdown(1)
	c.start(1)
	c.until("only the other broker's address", func() bool {
		declared, _, err := c.brokers[1].registry.ServiceAddresses(t.Context(), false)
		return err == nil && len(declared) == 1 && declared[0].Owner == 2
	})
}
