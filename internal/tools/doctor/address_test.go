package doctor_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// The user connects to broker 1. The address that broker 2 advertises is unknown on the user's machine.
func TestDoctorFindsUnknownAddress(t *testing.T) {
	t.Parallel()
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: 2})
	must.NoError(t, err)
	defer func() { _ = cluster.Stop(context.Background()) }()
	known, unknown := cluster.Kafka()[0], cluster.Kafka()[1]
	requests, err := kgo.NewClient(kgo.SeedBrokers(known), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == unknown {
			return nil, &net.DNSError{Err: "no such host", Name: "b", IsNotFound: true}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}))
	must.NoError(t, err)
	defer requests.Close()
	state, err := admin.ReadBrokers(t.Context(), &admin.Client{Client: kadm.NewClient(requests), Requests: requests})
	must.NoError(t, err)
	want := "Broker 2 does not answer this machine at " + unknown
	found := slices.DeleteFunc(doctor.Diagnose(state), func(f doctor.Finding) bool { return strings.HasPrefix(f.Problem, "The disk of") }) // this machine's
	if len(found) != 1 || !strings.HasPrefix(found[0].Problem, want) {
		t.Errorf("doctor finds %+v", found)
	}
}
