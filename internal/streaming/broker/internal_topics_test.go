package broker

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// Brokers are clients of their own cluster. These tests give them what would stop another client.

const smallDiskBytes = 2 << 20

func smallDisks(c *testCluster) {
	disks := vfs.NewMem()
	for id := 1; id <= 3; id++ {
		disks.SetCapacity(filepath.Join(c.dir, strconv.Itoa(id), "log"), smallDiskBytes)
	}
	c.fs = disks
}

// fillDisks leaves less than the reserve on each of smallDisks, and waits until all brokers know it of all.
func (c *tieredCluster) fillDisks() {
	c.t.Helper()
	for _, b := range c.brokers {
		c.fs.(*vfs.Mem).Fill(b.config.LogDirs[0], smallDiskBytes/11)
	}
	for _, b := range c.brokers {
		c.until("reports of all full disks", func() bool { return len(b.witness.Verdict())-len(b.witness.Unresponsive()) == len(c.brokers) })
	}
}

func (c *tieredCluster) awaitInSync(topic string) {
	c.t.Helper()
	c.await("full ISRs of "+topic, func(image *metadata.Image) bool {
		lacksOne := func(p *metadata.Partition) bool { return len(p.ISR) < len(p.Replicas) }
		return image.AllLed(topic) && !slices.ContainsFunc(image.Topic(topic).Partitions, lacksOne)
	})
}

func TestFullDisksEmptyWhenTheStoreReturns(t *testing.T) {
	c := newTieredCluster(t, 3, 1, nil, smallDisks)
	c.awaitInSync(cluster.RemoteMetadataTopic)
	c.refuse("down")
	c.set("segment.bytes", "50000")
	c.set("file.delete.delay.ms", "0")
	const count = 600 // as many bytes as the reserve
	c.produce(0, 0, count)
	c.fillDisks()
	c.store.SetHook(nil)
	c.awaitLocalStart(0, count)
	c.produce(0, count, count+1)
	c.expect(0, count+1)
}

// meagreBrokers is onlyClusterAction for the listener of the brokers.
type meagreBrokers struct{ access.Everybody }

func (meagreBrokers) Allows(from *access.Origin, operation access.Operation, _ access.Resource) bool {
	return (from.Listener == "BROKERS") == (operation == access.ClusterAction)
}

// starveOthers sets default quotas of a byte per second. Only the test's clients have larger ones.
func (c *tieredCluster) starveOthers() {
	c.t.Helper()
	q := &quotaTest{T: c.t, c: c.testCluster}
	for _, key := range []string{"producer_byte_rate", "consumer_byte_rate"} {
		must.NoError(c.t, kerr.ErrorForCode(cmp.Or(q.alter(key, 1e9, "client-id", "kgo"), q.alter(key, 1, "client-id", "<default>"))))
	}
	for _, b := range c.brokers {
		c.until("the quotas apply", func() bool {
			_, limited := b.quotas.Fetched.Meter("", "any", time.Now())
			return limited
		})
	}
}

func TestInternalTopicsWorkWithoutRoomQuotaAndRights(t *testing.T) {
	writes := map[string]func(*tieredCluster){
		cluster.OffsetsTopic: func(c *tieredCluster) {
			must.NoError(c.t, c.admin.CommitAllOffsets(c.t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", At: 1}}}))
		},
		cluster.TransactionsTopic: func(c *tieredCluster) {
			_, _, err := c.client(kgo.TransactionalID("x")).ProducerID(c.t.Context())
			must.NoError(c.t, err)
		},
		cluster.RemoteMetadataTopic: func(c *tieredCluster) {
			c.store.SetHook(nil)
			c.awaitLocalStart(0, 20) // so every broker has read the events
		},
	}
	for _, rules := range cluster.InternalTopics {
		t.Run(rules.Name, func(t *testing.T) {
			c := newTieredCluster(t, 3, 1, map[string]string{
				"listeners":                      "PLAINTEXT://127.0.0.1:0,BROKERS://127.0.0.1:0",
				"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name": "BROKERS",
				"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3",
			}, smallDisks, func(c *testCluster) { c.authorizer = meagreBrokers{} })
			create := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &rules.Name}}, AllowAutoTopicCreation: true}
			_, err := create.RequestWith(t.Context(), c.producer)
			must.NoError(t, err)
			c.awaitInSync(rules.Name)
			c.refuse("down")
			c.produce(0, 0, 20)
			c.starveOthers()
			c.fillDisks()
			writes[rules.Name](c)
			for _, b := range c.brokers {
				now, id := time.Now(), "broker-1-tiering"
				if fetched, _ := b.quotas.Fetched.Meter("", id, now); fetched.Excess(now) > 0 {
					t.Errorf("broker %d throttles %s", b.id, id)
				}
			}

			grown, err := c.admin.CreatePartitions(t.Context(), 1, rules.Name)
			if err = cmp.Or(err, grown.Error()); !errors.Is(err, kerr.InvalidTopicException) {
				t.Errorf("more partitions: %v", err)
			}
		})
	}
}

// Apache's tools list the catalog among the ordinary topics, so a loop over those reaches it.
func TestTheCatalogIsNeverTiered(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 10)
	c.awaitLocalStart(0, 10)
	tier := []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("1")}}
	_, err := c.admin.AlterTopicConfigs(t.Context(), tier, cluster.RemoteMetadataTopic)
	must.NoError(t, err)
	catalog := c.brokers[1].logs.Get(cluster.TopicPartition{Topic: cluster.RemoteMetadataTopic})
	c.until("the settings apply", func() bool { return catalog.Config().LocalRetentionMs == 1 })
	if catalog.Config().Tiered {
		t.Fatal("the catalog moves into the store that only its own records describe")
	}
	c.shutdown(1)
	c.start(1)
	c.expect(0, 10)
}

func TestConsumersReadOnAfterAllReplicasLostTheOldestSegment(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, map[string]*string{"segment.bytes": new("100")}) // one batch
	producer := c.client()
	for range 4 {
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
	}
	c.stopAll()
	oldest, _ := filepath.Glob(filepath.Join(c.dir, "*", "log", "t-0", "00000000000000000000.*"))
	for _, path := range oldest {
		must.NoError(t, os.Remove(path))
	}
	c.startAll()
	if got := consume(t, c.client(kgo.ConsumeTopics("t")), 3); got[0].Offset != 1 {
		t.Errorf("the first record has offset %d", got[0].Offset)
	}
}

// With allow.everyone.if.no.acl.found, every client has ClusterAction.
func TestAClientThatWritesToTheCatalogStaysAClient(t *testing.T) {
	const topic = cluster.RemoteMetadataTopic
	c := newTestCluster(t, 1, map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "allow.everyone.if.no.acl.found": "true",
	})
	c.createTopic(topic, 1, 1, nil)
	q := &quotaTest{T: t, c: c}
	const brokersID = "broker-1-tiering"
	must.NoError(t, kerr.ErrorForCode(q.alter("producer_byte_rate", 1, "client-id", brokersID)))
	excess := func() (excess time.Duration, limited bool) {
		meter, limited := c.brokers[1].quotas.Produced.Meter("", brokersID, time.Now())
		if limited {
			excess = meter.Excess(time.Now())
		}
		return excess, limited
	}
	c.until("the quota applies", func() bool { _, limited := excess(); return limited })
	write := func(options ...kgo.Opt) error {
		client := c.client(append(options, kgo.DisableIdempotentWrite())...)
		defer client.Close()
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("no event")}).FirstErr()
	}
	asBroker := []kgo.Opt{kgo.ClientID(brokersID), kgo.SoftwareNameAndVersion(wire.SoftwareName, "1")}
	must.NoError(t, write(asBroker...))
	if counted, _ := excess(); counted > 0 {
		t.Error("a broker's write counts against a quota")
	}
	must.NoError(t, write(kgo.ClientID(brokersID)))
	if counted, _ := excess(); counted <= 0 {
		t.Error("a client's write counts against no quota")
	}

	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:*").AllowHosts("*").Operations(kadm.OpAll),
		kadm.NewACLs().Deny("User:ANONYMOUS").DenyHosts("*").Operations(kadm.OpWrite),
	} {
		_, err := kadm.NewClient(c.client()).CreateACLs(t.Context(), acls.Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral))
		must.NoError(t, err)
	}
	c.until("the denial holds", func() bool {
		return errors.Is(write(), kerr.TopicAuthorizationFailed) && errors.Is(write(asBroker...), kerr.TopicAuthorizationFailed)
	})
}

func TestARecordThatIsNoEventIsExplained(t *testing.T) {
	log := &logtest.Buffer{}
	c := newTieredCluster(t, 1, 1, nil, func(c *testCluster) { c.logger = slog.New(slog.NewTextHandler(log, nil)) })
	c.awaitInSync(cluster.RemoteMetadataTopic)
	must.NoError(t, c.producer.ProduceSync(t.Context(), &kgo.Record{Topic: cluster.RemoteMetadataTopic, Value: []byte("hello")}).FirstErr())
	c.until("the log has the remedy", func() bool { return strings.Contains(log.String(), "before offset 1 with kafka-delete-records") })
}
