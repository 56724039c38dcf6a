package understudy

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// Port 0 must not choose again. The listener C is not advertised, so only its broker knows its port.
func TestRestartKeepsThePortsOfAllListeners(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Faults: true, Properties: map[string]string{
		"listeners":                      "C://127.0.0.1:0,A://127.0.0.1:0,B://localhost:0",
		"advertised.listeners":           "B://localhost:0,A://127.0.0.1:0",
		"listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT",
		"inter.broker.listener.name":     "B",
	}})
	addresses := cluster.Kafka()
	bound := cluster.brokers[0].Ports()
	for _, kind := range []FaultKind{Kill, Restart} {
		provoke(t, cluster, Fault{Kind: kind, Broker: 1})
		provoke(t, cluster, Fault{Kind: kind, Broker: 2})
		heal(t, cluster)
		if now := cluster.Kafka(); !slices.Equal(now, addresses) {
			t.Fatalf("after %s, the addresses %v are %v", kind, addresses, now)
		}
		if now := cluster.brokers[0].Ports(); !slices.Equal(now, bound) {
			t.Fatalf("after %s, the ports %v are %v", kind, bound, now)
		}
	}
	for _, address := range addresses {
		must.NoError(t, client(t, kgo.SeedBrokers(address)).Ping(t.Context()))
	}
}
