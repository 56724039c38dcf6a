package broker

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/must"
	"understudy/internal/platform/kafkaversion"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// olderID is the id of the broker that registerOlderBroker adds.
const olderID = 9

// registerOlderBroker adds a broker that lists the versions of a release of Apache Kafka, describes some settings, and
// gives empty answers otherwise. It returns the version of the last request, by key.
func (c *testCluster) registerOlderBroker(release *kversion.Versions, settings map[string]string) *sync.Map {
	c.t.Helper()
	server, listener, seen := wire.NewServer(wire.ServerOptions{}), porttest.Listen(c.t), &sync.Map{}
	answer := func(request *wire.Request) {
		seen.Store(kmsg.Key(request.Key), request.Version)
		response := request.Body.ResponseKind()
		switch response := response.(type) {
		case *kmsg.ApiVersionsResponse:
			release.EachMaxKeyVersion(func(key, newest int16) {
				response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: newest})
			})
		case *kmsg.DescribeConfigsResponse:
			var described kmsg.DescribeConfigsResponseResource
			for name, value := range settings {
				described.Configs = append(described.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
			}
			response.Resources = append(response.Resources, described)
		}
		request.Reply(response)
	}
	for _, key := range []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeConfigs, kmsg.UpdateMetadata} {
		newest, _ := release.LookupMaxKeyVersion(key.Int16())
		server.Handle(key.Int16(), 0, newest, answer)
	}
	server.Serve(listener, "PLAINTEXT")
	server.Enable()
	c.t.Cleanup(func() { server.Close(c.t.Context()) })
	endpoint, err := registry.ParseEndpoint("PLAINTEXT://" + listener.Addr().String())
	must.NoError(c.t, err)
	_, err = c.brokers[1].registry.RegisterBroker(c.t.Context(), registry.Registration{Broker: cluster.Broker{ID: olderID, Endpoints: []cluster.Endpoint{endpoint}}})
	must.NoError(c.t, err)
	return seen
}

func TestNextToKafka28(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	seen := c.registerOlderBroker(kversion.V2_8_0(), map[string]string{kafkaversion.ProtocolKey: "2.8-IV1"})
	c.until("UpdateMetadata in 2.8's version", func() bool { version, _ := seen.Load(kmsg.UpdateMetadata); return version == int16(7) })
	b := c.start(2)
	if origin := c.brokers[1].wayBack().Origin; origin.String() != "2.8" {
		t.Errorf("the way back leads to %s", origin)
	}
	for id, want := range map[cluster.BrokerID]error{olderID: nil, 1: kerr.StaleBrokerEpoch, 7: kerr.StaleBrokerEpoch} {
		if err := b.senders.IsBroker(id, cluster.UnknownBrokerEpoch); !errors.Is(err, want) {
			t.Errorf("a fetch of broker %d without an epoch: %v", id, err)
		}
	}
	c.awaitAlive(3)
	if _, err := b.peers.Ask(t.Context(), olderID, &kmsg.AddPartitionsToTxnRequest{Version: 4}); !errors.Is(err, wire.ErrNotServed) {
		t.Errorf("the verification of a transaction: %v", err)
	}
	taken, err := b.registry.TakeProducerIDs(t.Context(), b.id)
	must.NoError(t, err)
	if next, err := b.allocateProducerIDs(t.Context()); err != nil || next.Start < taken+registry.ProducerIDBlockSize {
		t.Errorf("the block after %d: %+v, %v", taken, next, err)
	}
}

func TestRefusedNextToOlderKafka(t *testing.T) {
	t.Parallel()
	for want, peer := range map[string]struct {
		release  *kversion.Versions
		settings map[string]string
		topic    map[string]*string
	}{
		"before 2.8":             {release: kversion.V2_7_0()},
		"raise that key to 3.3":  {release: kversion.V3_3_0(), settings: map[string]string{kafkaversion.ProtocolKey: "2.7"}},
		"remove that key":        {release: kversion.V2_8_0(), settings: map[string]string{kafkaversion.ProtocolKey: "2.8", kafkaversion.BrokerFormatKey: "0.10.2"}},
		"(1, such as telemetry)": {release: kversion.V2_8_0(), topic: map[string]*string{kafkaversion.TopicFormatKey: new("0.10.0")}},
	} {
		c := newTestCluster(t, 1, map[string]string{"controlled.shutdown.enable": "false"})
		c.createTopic("telemetry", 1, 1, peer.topic)
		c.registerOlderBroker(peer.release, peer.settings)
		dir := filepath.Join(c.dir, "2", "log")
		must.NoError(t, os.MkdirAll(dir, 0o755))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("#\n#Mon May 03 10:00:00 UTC 2021\nversion=0\nbroker.id=2\n"), 0o644))
		for _, id := range []int{2, 3} { // on Apache's files, and on an empty disk
			if err := fmt.Sprint(c.tryStart(id)); !strings.Contains(err, want) || !strings.Contains(err, interbroker.StopAll) {
				t.Errorf("broker %d: %s; want %q", id, err, want)
			}
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("the refused start has written files: %v", entries)
		}
	}
}

// An old line takes no feature away, and the broker knows which of them have closed the way back.
func TestWayBack(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		kafkaversion.ProtocolKey: "2.8", "transaction.state.log.num.partitions": "1",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
	})
	c.createTopic("t", 1, 1, nil)
	work := func(name string, option kgo.Opt, want ...interbroker.Format) {
		t.Helper()
		producer := c.client(kgo.TransactionalID(name), option)
		must.NoError(t, producer.BeginTransaction())
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		must.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		consumer := c.client(kgo.ConsumerGroup(name), kgo.ConsumeTopics("t"), kgo.Balancers(kgo.StickyBalancer()), option)
		must.NoError(t, consumer.CommitRecords(t.Context(), consume(t, consumer, 1)...))
		report := c.brokers[1].wayBack()
		maps.DeleteFunc(report.Unreadable, func(_ interbroker.Format, places []string) bool { return len(places) == 0 })
		if !slices.Equal(slices.Sorted(maps.Keys(report.Unreadable)), want) || len(report.Unchecked) > 0 {
			t.Errorf("after the %s clients: %+v, want %v", name, report, want)
		}
	}
	work("old", kgo.MaxVersions(kversion.V2_8_0()))
	must.NoError(t, os.Mkdir(filepath.Join(c.dir, "1", "log", "t-1.0-stray"), 0o755))
	work("new", kgo.ServerSideBalancer(), interbroker.ConsumerGroup, interbroker.StrayFolder, interbroker.TransactionEpochs)
}

// Without leader epochs, only the high watermark shows which old messages a former leader shares with its successor.
func TestDivergingOldMessages(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.createTopic("t", 1, 2, nil)
	c.shutdown(2)
	c.shutdown(1)
	for id, values := range map[string]string{"1": "abcde", "2": "abX"} {
		builder := record.NewBuilder(record.DefaultOptions())
		for _, value := range []byte(values) {
			builder.Append(time.Now().UnixMilli(), nil, []byte{value})
		}
		batch, err := builder.Build()
		must.NoError(t, err)
		messages, err := messageset.Downgrade(nil, batch, 1, 0, 1<<20)
		must.NoError(t, err)
		dir := filepath.Join(c.dir, id, "log")
		must.NoError(t, os.RemoveAll(filepath.Join(dir, "t-0")))
		must.NoError(t, os.Mkdir(filepath.Join(dir, "t-0"), 0o755))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "t-0", "00000000000000000000.log"), messages, 0o644))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "replication-offset-checkpoint"), []byte("0\n1\nt 0 2\n"), 0o644))
	}
	c.start(1)
	c.start(2)
	c.await("both in sync", func(image *metadata.Image) bool {
		p, _ := image.Partition(cluster.TopicPartition{Topic: "t"})
		return p.Leader >= 0 && len(p.ISR) == 2
	})
	c.shutdown(1)
	var read []byte
	for _, r := range consume(t, c.client(kgo.ConsumeTopics("t")), 5) {
		read = append(read, r.Value...)
	}
	if string(read) != "abcde" {
		t.Errorf("broker 2 has %s", read)
	}
}
