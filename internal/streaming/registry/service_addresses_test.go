package registry

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestServiceAddresses(t *testing.T) {
	client, _ := connect(t, ensemble(t))
	r, ctx := New(client, slog.New(slog.DiscardHandler)), t.Context()
	a := journal.ServiceAddress{Owner: 0, Epoch: 7, Address: netip.MustParseAddrPort("[fd00::1]:9092"), Subnet: netip.MustParsePrefix("fd00::/64")}
	by := func(id cluster.BrokerID) journal.Holding { return journal.Holding{ServiceAddress: a, Holder: id} }
	displacedAfter := func(err error, want ...journal.Holding) {
		t.Helper()
		must.NoError(t, err)
		if got, err := r.DisplacedAddresses(ctx); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	}
	displacedAfter(nil)
	displacedAfter(r.DeclareAddress(ctx, a), by(cluster.NoBroker))
	displacedAfter(r.ReportHolding(ctx, by(0)))
	displacedAfter(r.ReportHolding(ctx, by(1)), by(1))
	displacedAfter(r.WithdrawHolding(ctx, by(1)))
	for _, junk := range []string{"x", "1,2", "1,2,10.0.0.1:9092,33", "1,2,127.0.0.1:9092,8", "1,2,10.0.0.1:9092,24,x"} {
		displacedAfter(r.ensure(ctx, []string{PathServiceAddresses + "/" + junk}))
	}
	clients := []netip.AddrPort{netip.MustParseAddrPort("[fd01::1]:4"), netip.MustParseAddrPort("[fd01::1]:5")}
	must.NoError(t, r.SetAddressClients(ctx, a, clients))
	if got, err := r.AddressClients(ctx, a); err != nil || !slices.Equal(got, clients) {
		t.Errorf("clients: %v, %v", got, err)
	}
	displacedAfter(r.ForgetAddress(ctx, a))
	displacedAfter(r.WithdrawHolding(ctx, by(0)))
}
