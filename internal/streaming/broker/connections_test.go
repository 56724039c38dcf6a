package broker

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// awaitUnreachable waits until a broker reports exactly these others, and returns the reports.
func (c *testCluster) awaitUnreachable(from int, to ...cluster.BrokerID) (reports []journal.Unreachable) {
	c.t.Helper()
	c.until(fmt.Sprintf("broker %d cannot connect to %v", from, to), func() bool {
		all, err := c.brokers[from].registry.Unreachable(c.t.Context())
		must.NoError(c.t, err)
		reports = slices.DeleteFunc(all, func(r journal.Unreachable) bool { return int(r.From) != from })
		slices.SortFunc(reports, func(a, b journal.Unreachable) int { return int(a.To - b.To) })
		return slices.EqualFunc(reports, to, func(r journal.Unreachable, id cluster.BrokerID) bool { return r.To == id })
	})
	return reports
}

func TestAWrongPasswordIsReportedAsSuch(t *testing.T) {
	longtest.Slow(t)
	const key, login = "listener.name.sasl_plaintext.plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule
		required username="broker" user_broker="right" password=`
	c := newTestCluster(t, 2, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", key: login + `"right";`,
	})
	c.extra[key] = login + `"wrong";`
	c.start(3)
	for _, report := range c.awaitUnreachable(3, 1, 2) {
		if !strings.Contains(report.String(), "Invalid username or password") || !strings.Contains(report.Remedy(), "passwords") {
			t.Errorf("got %s %s", &report, report.Remedy())
		}
	}
	c.awaitUnreachable(1)
	c.shutdown(2)
	c.awaitUnreachable(3, 1)
	c.until("the metric counts one broker", func() bool { return c.brokers[3].witness.Unreachable() == 1 })
	c.crash(3)
}

func TestAControllerNeedsNeitherALoginNorARightAtItsOwnBroker(t *testing.T) {
	c := newTestCluster(t, 1, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule
			required username="broker" user_broker="right" password="wrong";`,
	})
	c.until("the broker has heard its controller", func() bool { return c.brokers[1].metadata.Image().ControllerID() == 1 })
}

func TestARunningBrokerThatRefusesConnectionsIsReported(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 1, nil)
	listener := porttest.Listen(t)
	must.NoError(t, listener.Close())
	endpoint := cluster.Endpoint{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port)}
	_, err := c.brokers[1].registry.RegisterBroker(t.Context(), registry.Registration{Broker: cluster.Broker{ID: 2, Endpoints: []cluster.Endpoint{endpoint}}})
	must.NoError(t, err)
	report := c.awaitUnreachable(1, 2)[0]
	if report.FromAddress != c.seeds()[0] || report.ToAddress != endpoint.Address() || !strings.Contains(report.Remedy(), "firewalls") {
		t.Errorf("got %s %s", &report, report.Remedy())
	}
}

// noClusterAction allows everything, but while it is set, not what brokers do among themselves.
type noClusterAction struct {
	access.Authorizer
	set atomic.Bool
}

func (n *noClusterAction) Allows(_ *access.Origin, operation access.Operation, _ access.Resource) bool {
	return operation != access.ClusterAction || !n.set.Load()
}

func TestALostRightIsReported(t *testing.T) {
	longtest.Slow(t)
	c, authorizer := newTestCluster(t, 0, nil), &noClusterAction{Authorizer: access.Everybody{}}
	c.authorizer = authorizer
	c.start(1)
	c.start(2)
	c.awaitAlive(2)
	c.createTopic("t", 2, 2, nil)
	authorizer.set.Store(true)
	defer authorizer.set.Store(false)
	if report := c.awaitUnreachable(1, 2)[0]; !strings.Contains(report.String(), "ClusterAction") {
		t.Errorf("got %s", &report)
	}
	authorizer.set.Store(false)
	c.awaitUnreachable(1)
}
