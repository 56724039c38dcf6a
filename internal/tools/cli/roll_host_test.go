package cli

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

func TestFixedHost(t *testing.T) {
	service := netip.MustParseAddrPort("10.0.0.101:9092")
	leadsThere := func(host string) bool { return host == "10.0.0.101" || host == "kafka1" }
	for listeners, want := range map[string]string{ // the first has the port 9092, and roll uses it
		"10.0.0.101 10.0.0.1":    "10.0.0.1",
		"kafka1 localhost host1": "host1",
		"203.0.113.1 10.0.0.1":   "10.0.0.1",
		"host1 kafka1 other":     "host1",
		"kafka1 kafka1":          "",
	} {
		var endpoints []cluster.Endpoint
		for i, host := range strings.Fields(listeners) {
			endpoints = append(endpoints, cluster.Endpoint{Host: host, Port: 9092 + int32(i)})
		}
		if got, err := fixedHost(endpoints[0].Host, endpoints, service, leadsThere); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", listeners, got, err, want)
		}
	}
}

// The broker has no real service address, which needs root. Its declaration names the port of the listener for clients.
func TestRollAvoidsTheServiceAddress(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 1, map[string]string{
		"listeners": "CLIENTS://127.0.0.1:0,INSIDE://localhost:0", "inter.broker.listener.name": "INSIDE",
		"listener.security.protocol.map": "CLIENTS:PLAINTEXT,INSIDE:PLAINTEXT",
	})
	roll := "roll --accept-downtime --settle 0s --run .${IFS}" + s.file("echo at $BROKER_HOST.; false")
	s.expect(roll, `at 127\.0\.0\.1\.`)
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: s.ZooKeeper()})
	s.must(err)
	defer session.Abandon()
	address := netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), netip.MustParseAddrPort(s.Kafka()[0]).Port())
	s.must(registry.New(session, slog.New(slog.DiscardHandler)).DeclareAddress(t.Context(),
		journal.ServiceAddress{Owner: 1, Epoch: 1 << 40, Address: address, Subnet: netip.MustParsePrefix("192.0.2.0/24")}))
	s.expect(roll, `at localhost\.`)
}
