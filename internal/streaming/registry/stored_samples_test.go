package registry

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"understudy/internal/checks/must"
)

// withSamples returns a registry whose ensemble has some znodes, each a path and its data.
func withSamples(t *testing.T, znodes ...[2]string) *Registry {
	t.Helper()
	client, _ := connect(t, ensemble(t))
	r := New(client, slog.New(slog.DiscardHandler))
	for _, znode := range slices.Insert(znodes, 0, [2]string{"/understudy"}) {
		must.NoError(t, r.Execute(t.Context(), nil, []Op{{Kind: OpCreate, Path: znode[0], Data: []byte(znode[1])}})[0].Err)
	}
	return r
}

// The sample has the format of commit abbba853. Do not change it.
func TestStoredServiceAddressesOpen(t *testing.T) {
	r := withSamples(t, [][2]string{
		{"/understudy/addresses"},
		{"/understudy/addresses/1,4294967413,10.77.0.101:9094,24", `{"10.77.0.254":[45580,45582]}`},
		{"/understudy/addresses/1,4294967413,10.77.0.101:9094,24,4"},
		{"/understudy/addresses/2,8589934677,[fd77::102]:9094,64", `{"fd77::254":[54510]}`},
		{"/understudy/addresses/3,25,10.0.9.3:9092,0"},
	}...)
	declared, held, err := r.ServiceAddresses(t.Context(), false)
	must.NoError(t, err)
	var got []string
	for _, a := range declared {
		clients, err := r.AddressClients(t.Context(), a)
		must.NoError(t, err)
		got = append(got, fmt.Sprint(a.Owner, a.Epoch, a.Address, a.Subnet, clients))
	}
	want := []string{
		"1 4294967413 10.77.0.101:9094 10.77.0.0/24 [10.77.0.254:45580 10.77.0.254:45582]",
		"2 8589934677 [fd77::102]:9094 fd77::/64 [[fd77::254]:54510]",
		"3 25 10.0.9.3:9092 0.0.0.0/0 []",
	}
	if !slices.Equal(got, want) || len(held) != 1 || held[0].ServiceAddress != declared[0] || held[0].Holder != 4 {
		t.Errorf("declared: %q; held: %v", got, held)
	}
}

// The sample has the format of commit 9ca84c3e. Do not change it.
func TestStoredBalancerLimitsOpen(t *testing.T) {
	r := withSamples(t, [2]string{
		"/understudy/balancer",
		`{"version":1,"limits":[{"kind":"brokers","entity":"1","key":"leader.replication.throttled.rate","value":"1000","former":"5000"}]}`,
	})
	want := []Limit{{Kind: "brokers", Entity: "1", Key: "leader.replication.throttled.rate", Value: "1000", Former: "5000"}}
	if got, err := r.BalancerLimits(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}
