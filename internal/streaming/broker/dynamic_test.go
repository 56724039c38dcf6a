package broker

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/wire"
)

// TestConnectionRateOfAnAddress sets it as Kafka's tools do.
func TestConnectionRateOfAnAddress(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	limit := func(settings map[string]string) {
		t.Helper()
		replace := func(map[string]string) (map[string]string, error) { return settings, nil }
		must.NoError(t, c.brokers[1].registry.AlterEntityConfig(t.Context(), "ips", "127.0.0.1", false, replace))
	}
	// connected reports whether two connections in a row are served.
	connected := func() bool {
		for range 2 {
			client, err := wire.Dial(t.Context(), c.seeds()[0], wire.ClientOptions{})
			must.NoError(t, err)
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if _, err := client.Versions(ctx); err != nil {
				return false
			}
		}
		return true
	}
	limit(map[string]string{"connection_creation_rate": "1"})
	for connected() { // until the broker has read it
	}
	limit(nil)
	for !connected() {
	}
}

// TestDynamicSettingsTakeEffect changes a running broker. internal/process/config has the whole table.
func TestDynamicSettingsTakeEffect(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"unclean.leader.election.enable": "true"})
	b := c.brokers[1]
	admin := kadm.NewClient(c.client())
	set := func(name, value string, brokers ...int32) {
		t.Helper()
		altered, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, brokers...)
		if err != nil || altered[0].Err != nil {
			t.Fatalf("%s: %+v, %v", name, altered, err)
		}
	}
	set("unclean.leader.election.enable", "false")
	set("leader.replication.throttled.rate", "1000", 1)
	set("max.connections", "1", 1)
	c.until("the broker runs with the new settings", func() bool {
		running := b.dynamic.Layers().Running()
		return !running.UncleanLeaderElection && running.LeaderThrottle == 1000 && running.MaxConnections == 1
	})
	conn, err := net.Dial("tcp", b.Endpoints()[0].Address())
	must.NoError(t, err)
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("a connection beyond max.connections: %v", err)
	}
}
