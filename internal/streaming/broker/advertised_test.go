package broker

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// alterBroker changes one setting of a broker, as kafka-configs does.
func (c *testCluster) alterBroker(id int, op kadm.IncrementalOp, name, value string) error {
	c.t.Helper()
	change := []kadm.AlterConfig{{Op: op, Name: name, Value: &value}}
	altered, err := kadm.NewClient(c.client()).AlterBrokerConfigs(c.t.Context(), change, int32(id))
	must.NoError(c.t, err)
	return altered[0].Err
}

// awaitHost waits until all brokers tell clients a broker's host, and their witnesses ask it there.
func (c *testCluster) awaitHost(id int, host string) {
	c.t.Helper()
	port := c.brokers[id].Endpoints()[0].Port
	isThere := func(b cluster.Broker) bool {
		return int(b.ID) == id && b.Endpoints[0].Host == host && b.Endpoints[0].Port == port
	}
	c.await("the address is announced", func(image *metadata.Image) bool { return slices.ContainsFunc(image.Brokers(), isThere) })
	for _, b := range c.brokers {
		c.until("the witness knows the address", func() bool { return slices.ContainsFunc(b.witness.Brokers(), isThere) })
	}
}

func TestAdvertisedListenersChangeWhileTheBrokerRuns(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.createTopic("songs", 1, 2, nil)
	for id, b := range c.brokers { // the controller, and another one
		epoch := b.Epoch()
		must.NoError(t, c.alterBroker(id, kadm.SetConfig, "advertised.listeners", "PLAINTEXT://localhost:0"))
		c.awaitHost(id, "localhost")
		if b.Epoch() != epoch {
			t.Errorf("broker %d has registered again", id)
		}
	}
	must.NoError(t, c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "songs"}).FirstErr())

	c.shutdown(2)
	c.start(2)
	c.awaitHost(2, "localhost")
	must.NoError(t, c.alterBroker(2, kadm.DeleteConfig, "advertised.listeners", ""))
	c.awaitHost(2, "127.0.0.1")

	for _, wrong := range []string{
		"localhost:1", "PLAINTEXT://0.0.0.0:1", "SSL://localhost:1", "PLAINTEXT://" + c.brokers[1].Endpoints()[0].Address(),
	} {
		if err := c.alterBroker(2, kadm.SetConfig, "advertised.listeners", wrong); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

// Apache's broker can have stored the address of a listener that server.properties lacks.
func TestUnfitAdvertisedListenersAreIgnored(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	must.NoError(t, c.brokers[1].registry.AlterBrokerConfig(t.Context(), 1, false, func(map[string]string) (map[string]string, error) {
		return map[string]string{"advertised.listeners": "GONE://localhost:1"}, nil
	}))
	c.shutdown(1)
	c.start(1)
	c.awaitHost(1, "127.0.0.1")
	must.NoError(t, c.alterBroker(1, kadm.SetConfig, "max.connections", "100"))
}
