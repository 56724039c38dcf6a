package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/web"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/console/consoletest"
)

// stage is a cluster, and a client that may do everything.
type stage struct {
	*understudy.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newStage(t *testing.T, brokers int, properties map[string]string, options ...kgo.Opt) *stage {
	t.Helper()
	all := map[string]string{"offsets.topic.num.partitions": "1", "zookeeper.session.timeout.ms": "30000", "controlled.shutdown.enable": "false"}
	maps.Copy(all, properties)
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: brokers, Faults: true, Properties: all})
	must(t, err)
	t.Cleanup(func() { cluster.Stop(context.Background()) })
	const pause = 20 * time.Millisecond
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.Kafka()...), kgo.MetadataMinAge(pause), kgo.RequestRetries(1000), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	must(t, err)
	t.Cleanup(client.Close)
	return &stage{cluster, t, client, kadm.NewClient(client)}
}

// topic creates a topic, with the given replicas for each partition.
func (s *stage) topic(name string, replicas ...[]int32) {
	s.t.Helper()
	must(s.t, admin.CreateTopic(s.t.Context(), &admin.Client{Client: s.admin, Requests: s.client}, admin.TopicSpec{Name: name, Assignment: replicas}))
}

func (s *stage) write(records ...*kgo.Record) {
	s.t.Helper()
	must(s.t, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s *stage) commit(group, topic string, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	must(s.t, s.admin.CommitAllOffsets(s.t.Context(), group, offsets))
}

// console starts one, by default as a server has it on a loopback address.
func (s *stage) console(config Config) *web.Server {
	s.t.Helper()
	config.Address = cmp.Or(config.Address, "127.0.0.1:0")
	if config.Cluster.Servers == "" {
		config.Ensemble = zkclient.Config{Servers: s.ZooKeeper()}
	}
	server, err := Start(config)
	must(s.t, err)
	s.t.Cleanup(func() { server.Stop(s.t.Context()) })
	return server
}

func (s *stage) reader(config Config) *consoletest.Reader {
	return consoletest.NewReader(s.t, "http://"+local(s.console(config)), nil)
}

// local returns HOST:PORT of a server, with the host that the certificates of tests are for.
func local(server *web.Server) string {
	return "localhost" + strings.TrimSuffix(server.URL()[strings.LastIndex(server.URL(), ":"):], "/")
}
