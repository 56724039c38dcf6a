package broker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/process/faults"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/wire"
)

func TestMain(m *testing.M) { longtest.Overlap(m) }

// testLogger is silent unless UNDERSTUDY_TEST_LOG names a level.
func testLogger(t testing.TB) *slog.Logger {
	var level slog.Level
	if text := os.Getenv("UNDERSTUDY_TEST_LOG"); text == "" || level.UnmarshalText([]byte(text)) != nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})).With("test", t.Name())
}

// testCluster is an ensemble of one and some brokers, in this process.
type testCluster struct {
	t       testing.TB
	dir     string
	servers string // zookeeper.connect
	brokers map[int]*Broker
	extra   map[string]string
	logger  *slog.Logger
	untold  bool     // as with Apache's ensemble: no fast expiry
	dirs    []string // log directories, below the broker's own; default log
	fs      vfs.FS   // of the log directories; nil: the system's
	dial    kgo.Opt  // how clients connect; nil: TCP

	archive    archive.Archive
	authorizer access.Authorizer
	faults     *faults.List // nil: none
}

// newTestCluster starts an ensemble and brokers 1 to n. UNDERSTUDY_TEST_ZOOKEEPER names a
// running ensemble to use instead (an Apache one, say).
func newTestCluster(t testing.TB, n int, extra map[string]string) *testCluster {
	t.Helper()
	c := &testCluster{t: t, dir: t.TempDir(), brokers: map[int]*Broker{}, extra: extra, logger: testLogger(t)}
	if servers := os.Getenv("UNDERSTUDY_TEST_ZOOKEEPER"); servers != "" {
		c.servers = servers + "/" + strings.ReplaceAll(t.Name(), "/", "-") + strconv.FormatInt(time.Now().UnixNano(), 36)
	} else {
		c.servers = membertest.Start(t, member.Config{Logger: testLogger(t)}).Addr()
	}
	for id := 1; id <= n; id++ {
		c.start(id)
	}
	t.Cleanup(func() {
		for id := range c.brokers {
			c.shutdown(id)
		}
	})
	c.awaitAlive(n)
	return c
}

// start starts a broker on its directory.
func (c *testCluster) start(id int) *Broker {
	c.t.Helper()
	must.NoError(c.t, c.tryStart(id))
	return c.brokers[id]
}

func (c *testCluster) tryStart(id int) error {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	return c.tryStartUntil(ctx, id)
}

func (c *testCluster) tryStartUntil(ctx context.Context, id int) error {
	c.t.Helper()
	b := c.newBroker(id)
	if err := b.Start(ctx); err != nil {
		return err
	}
	c.brokers[id] = b
	return nil
}

func (c *testCluster) newBroker(id int) *Broker {
	c.t.Helper()
	dir := filepath.Join(c.dir, strconv.Itoa(id))
	must.NoError(c.t, os.MkdirAll(dir, 0o755))
	names, dirs := c.dirs, []string(nil)
	if names == nil {
		names = []string{"log"}
	}
	for _, name := range names {
		dirs = append(dirs, filepath.Join(dir, name))
	}
	values := map[string]string{
		"broker.id":                        strconv.Itoa(id),
		"listeners":                        "PLAINTEXT://127.0.0.1:0",
		"zookeeper.connect":                c.servers,
		"log.dirs":                         strings.Join(dirs, ","),
		"offsets.topic.replication.factor": "1",
		"offsets.topic.num.partitions":     "3",
		"group.initial.rebalance.delay.ms": "0",
	}
	maps.Copy(values, c.extra)
	settings, _, err := config.ParseBroker(values, false)
	must.NoError(c.t, err)
	cfg := Config{Broker: settings, noFastExpiry: c.untold, FS: c.fs, Archive: c.archive, Authorizer: c.authorizer, Logger: c.logger}
	if c.faults != nil {
		cfg.Faults = c.faults.Broker(id)
	}
	return New(cfg)
}

func (c *testCluster) shutdown(id int) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := c.brokers[id].Shutdown(ctx); err != nil {
		c.t.Errorf("shutdown of broker %d: %v", id, err)
	}
	delete(c.brokers, id)
}

func (c *testCluster) crash(id int) {
	c.brokers[id].Kill()
	delete(c.brokers, id)
}

func (c *testCluster) seeds() []string {
	var addrs []string
	for _, b := range c.brokers {
		addrs = append(addrs, b.Endpoints()[0].Address())
	}
	return addrs
}

func (c *testCluster) client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	options = append([]kgo.Opt{
		kgo.SeedBrokers(c.seeds()...), kgo.MetadataMinAge(10 * time.Millisecond), kgo.AllowAutoTopicCreation(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
	}, options...)
	if c.dial != nil {
		options = append(options, c.dial)
	}
	client, err := kgo.NewClient(options...)
	must.NoError(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// connect opens one connection to a broker, until the test ends.
func (c *testCluster) connect(addr, clientID string) *wire.Client {
	c.t.Helper()
	client, err := wire.Dial(c.t.Context(), addr, wire.ClientOptions{ClientID: clientID})
	must.NoError(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

// registerApacheBroker registers a broker as Apache's do, in the session of broker 1. It has a
// listener, so that the controller does not find it dead.
func (c *testCluster) registerApacheBroker(id cluster.BrokerID) {
	c.t.Helper()
	port := int32(porttest.Listen(c.t).Addr().(*net.TCPAddr).Port)
	apache := cluster.Broker{ID: id, Endpoints: []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: port}}}
	if _, err := c.brokers[1].registry.RegisterBroker(c.t.Context(), registry.Registration{Broker: apache}); err != nil {
		c.t.Fatal(err)
	}
}

// createTopic makes a topic and waits until every broker knows its leaders.
func (c *testCluster) createTopic(name string, partitions int32, factor int16, configs map[string]*string) {
	c.t.Helper()
	if _, err := kadm.NewClient(c.client()).CreateTopic(c.t.Context(), partitions, factor, configs, name); err != nil {
		c.t.Fatalf("create %s: %v", name, err)
	}
	c.await(fmt.Sprintf("leaders of %s", name), func(image *metadata.Image) bool { return image.AllLed(name) })
}

// await waits until every broker's metadata satisfies a condition.
func (c *testCluster) await(what string, condition func(*metadata.Image) bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	for id, b := range c.brokers {
		if _, err := b.metadata.WaitFor(ctx, condition); err != nil {
			c.t.Fatalf("broker %d never saw %s", id, what)
		}
	}
}

// until waits for a condition that has no event.
func (c *testCluster) until(what string, condition func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("never: %s", what)
		}
	}
}

func (c *testCluster) awaitAlive(count int) {
	c.t.Helper()
	c.await(fmt.Sprintf("%d brokers", count), func(image *metadata.Image) bool {
		return len(image.Brokers()) == count && image.ControllerID() != cluster.NoBroker
	})
}

func (c *testCluster) leader(topic string, partition int32) int {
	for _, b := range c.brokers {
		state, _ := b.metadata.Image().Partition(cluster.TopicPartition{Topic: topic, Partition: partition})
		return int(state.Leader)
	}
	return -1
}
