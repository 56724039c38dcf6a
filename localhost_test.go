package understudy

import (
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

func TestServersAnswerAtEveryAddressOfLocalhost(t *testing.T) {
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Faults: true})
	check := func() {
		t.Helper()
		for _, address := range append(cluster.Kafka(), cluster.ZooKeeper()) {
			if !strings.HasPrefix(address, "127.0.0.1:") {
				t.Errorf("a server names %s", address)
			}
			porttest.OnlyLocal(t, address)
		}
	}
	check()
	must.NoError(t, cluster.KillBroker(2))
	must.NoError(t, cluster.StartBroker(t.Context(), 2))
	_, err := cluster.Provoke(t.Context(), Fault{Kind: StopEnsemble})
	must.NoError(t, err)
	must.NoError(t, cluster.Heal(t.Context()))
	check()
}
