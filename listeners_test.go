package understudy

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
	"understudy/internal/platform/port/porttest"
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

func TestListenersHaveFixedPorts(t *testing.T) {
	longtest.Slow(t)
	ports, err := port.Spare(4)
	must.NoError(t, err)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Listeners: []Listener{
		{Name: "inside", Ports: ports[:2]}, {Name: "outside", Ports: ports[2:]},
	}})
	must.NoError(t, cluster.KillBroker(2))
	must.NoError(t, cluster.StartBroker(t.Context(), 2))
	var got []string
	for _, endpoint := range cluster.Endpoints() {
		got = append(got, fmt.Sprint(endpoint.Name, endpoint.Brokers))
		must.NoError(t, client(t, endpoint.FranzGo()...).Ping(t.Context()))
	}
	inside := []string{port.Loopback(ports[0]), port.Loopback(ports[1])}
	outside := []string{port.Loopback(ports[2]), port.Loopback(ports[3])}
	if want := []string{fmt.Sprint("INSIDE", inside), fmt.Sprint("OUTSIDE", outside)}; !slices.Equal(got, want) {
		t.Errorf("the endpoints are %v, not %v", got, want)
	}
	if !slices.Equal(cluster.Kafka(), inside) {
		t.Error("Kafka returns", cluster.Kafka())
	}
}

// The setting names two of three listeners, in another order, and not the one between the brokers.
func TestGeneratedListenersAdvertiseAGivenHost(t *testing.T) {
	longtest.Slow(t)
	ports, err := port.Spare(2)
	must.NoError(t, err)
	cluster := start(t, Config{
		Data: t.TempDir(), Brokers: 2,
		Listeners:  []Listener{{Protocol: "SASL_SSL", Ports: ports}, {Protocol: "SSL"}, {}},
		Properties: map[string]string{"advertised.listeners": "plaintext://localhost:0, SASL_SSL://localhost:0"},
	})
	must.NoError(t, cluster.CreateTopic(t.Context(), Topic{Name: "orders", Replicas: 2}))
	must.NoError(t, cluster.KillBroker(2))
	must.NoError(t, cluster.StartBroker(t.Context(), 2))
	if want := []string{port.Local(ports[0]), port.Local(ports[1])}; !slices.Equal(cluster.Kafka(), want) {
		t.Errorf("Kafka returns %v, not %v", cluster.Kafka(), want)
	}
	var got []string
	for _, endpoint := range cluster.Endpoints() {
		writer := client(t, endpoint.FranzGo(kgo.DefaultProduceTopic("orders"))...)
		produce(t, writer, endpoint.Name)
		metadata, err := kadm.NewClient(writer).BrokerMetadata(t.Context())
		must.NoError(t, err)
		got = append(got, endpoint.Name+" "+metadata.Brokers[0].Host)
	}
	if want := []string{"SASL_SSL localhost", "SSL 127.0.0.1", "PLAINTEXT localhost"}; !slices.Equal(got, want) {
		t.Errorf("the brokers advertise %v, not %v", got, want)
	}
}

func TestAnAdvertisedLocalPortIsBound(t *testing.T) {
	longtest.Slow(t)
	ports, err := port.Spare(1)
	must.NoError(t, err)
	properties := map[string]string{"advertised.listeners": "PLAINTEXT://" + port.Local(ports[0])}
	cluster := start(t, Config{Data: t.TempDir(), Properties: properties})
	must.NoError(t, client(t, cluster.Endpoints()[0].FranzGo()...).Ping(t.Context()))
	if _, err := Start(t.Context(), Config{Data: t.TempDir(), Properties: properties}); err == nil || !strings.Contains(err.Error(), "advertised.listeners") {
		t.Errorf("a second cluster with that port: %v", err)
	}
}

func TestBrokersTakeTheNextPorts(t *testing.T) {
	for _, c := range []struct{ given, want []int }{
		{nil, []int{0, 0, 0}},
		{[]int{9092}, []int{9092, 9093, 9094}},
		{[]int{9092, 0}, []int{9092, 0, 0}},
		{[]int{19092, 29092}, []int{19092, 29092, 29093}},
	} {
		if got, err := portsOfAll(c.given, 3); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %v, %v", c.given, got, err)
		}
	}
}

func TestMistakesInListenersAreNamed(t *testing.T) {
	taken := porttest.Listen(t).Addr().(*net.TCPAddr).Port
	free, err := port.Spare(1)
	must.NoError(t, err)
	sasl := []Listener{{Protocol: "SASL_PLAINTEXT"}}
	for want, config := range map[string]Config{
		"the ports of listener SSL: cannot listen": {Listeners: []Listener{{}, {Name: "SSL", Ports: []int{taken}}}},
		"is also in the ports of listener A":       {Listeners: []Listener{{Name: "A", Ports: free}, {Name: "B", Ports: free}}},
		"is also in the Kafka address":             {Kafka: port.Local(free[0]), ZooKeeper: port.Local(free[0])},
		"both have a port":                         {Kafka: port.Local(free[0]), Listeners: []Listener{{Ports: free}}},
		"2 ports for 1 brokers":                    {Listeners: []Listener{{Ports: []int{1, 2}}}},
		`the protocol "SASL"`:                      {Listeners: []Listener{{Protocol: "sasl"}}},
		`the name "A,B"`:                           {Listeners: []Listener{{Name: "a,b"}}},
		"a listener PLAINTEXT already":             {Listeners: []Listener{{}, {}}},
		"the setting listeners has ports":          {Listeners: sasl, Properties: map[string]string{"listeners": "PLAINTEXT://:0"}},
		"sets this key itself":                     {Listeners: sasl, Properties: map[string]string{"inter.broker.listener.name": "A"}},
		"users need a listener with SASL":          {Users: map[string]string{"alice": "secret"}},
		`"alice" needs a name and a password`:      {Listeners: sasl, Users: map[string]string{"alice": ""}},

		"users do not work with the setting listeners": {
			Users: map[string]string{"alice": "secret"}, Properties: map[string]string{"listeners": "SASL_PLAINTEXT://localhost:0"},
		},
		"cannot share port 9011: write PLAINTEXT://127.0.0.1:0": {
			Brokers: 3, Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:9011"},
		},
		"advertised.listeners: 2 brokers cannot share port 9011": {
			Brokers: 2, Properties: map[string]string{"advertised.listeners": "PLAINTEXT://localhost:9011"},
		},
		"each of the listeners SASL_PLAINTEXT": {Listeners: sasl, Properties: map[string]string{"advertised.listeners": "SSL://localhost:0"}},
		"cannot use PLAINTEXT://localhost:0":   {Properties: map[string]string{"advertised.listeners": "PLAINTEXT://127.0.0.1:0,PLAINTEXT://localhost:0"}},
	} {
		config.Data = t.TempDir()
		if _, err := Start(t.Context(), config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s, got %v", want, err)
		}
	}
}
