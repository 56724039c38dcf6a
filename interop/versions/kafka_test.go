package versions

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// The names that all drivers use.
const (
	input, output   = "input", "output"
	group           = "readers"
	transactionalID = "copier"
	partitions      = 3
)

func TestJava(t *testing.T) {
	longtest.Require(t)
	java.each(t, useKafka)
}

func TestOtherClientsOfKafka(t *testing.T) {
	longtest.Require(t)
	for _, f := range []*family{confluentKafka, kafkaPython, aiokafka, kafkajs, sarama, franzGo, kafkaGo} {
		f.each(t, useKafka)
	}
}

// cluster has three brokers, and a client of the test's own that checks what the others have done.
type cluster struct {
	servers
	client *kgo.Client // it reads the committed records of output
	admin  *kadm.Client
}

func startCluster(t *testing.T, partitions int32) *cluster {
	c := &cluster{servers: start(t, 3)}
	c.client = harness.Client(t, kgo.SeedBrokers(strings.Split(c.Field("kafka"), ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(250*time.Millisecond))
	c.admin = kadm.NewClient(c.client)
	harness.CreateTopics(t, c.admin, partitions, 3, nil, input, output)
	c.client.AddConsumeTopics(output)
	return c
}

// useKafka lets a client do all that its age allows, and then continue after the death of a broker.
func useKafka(t *testing.T, f *family, version string) {
	f.install(t, version) // so that no cluster idles meanwhile
	u := &use{cluster: startCluster(t, partitions), can: func(a ability) bool { return f.can(version, a) }}
	u.driver = f.start(t, version, u.Field("kafka"))
	u.produceAndConsume()
	if u.can(transactions) {
		u.transact("before")
		u.checkTransactionVersion()
	}
	u.administer()
	u.failOver()
	if u.can(transactions) && u.can(movesTransactions) {
		u.transact("after")
	}
}

// use is the state of useKafka.
type use struct {
	*cluster
	driver *driver
	can    func(ability) bool
}

// values are long enough that clients compress them.
func values(tag string, count int) (all []string) {
	for i := range count {
		all = append(all, fmt.Sprint(tag, i, strings.Repeat("-", 50)))
	}
	return all
}

func sameValues(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Fatalf("got %v\nwant %v", got, want)
	}
}

func (u *use) produce(codec, tag string) []string {
	u.t.Helper()
	sent := values(tag, 4*partitions)
	u.driver.do("produce "+codec, sent...)
	return sent
}

// read expects these values, each once, and no others.
func (u *use) read(want []string) {
	u.t.Helper()
	var got []string
	for len(got) < len(want) {
		got = append(got, u.driver.do("poll")...)
	}
	sameValues(u.t, got, want)
}

// end returns the end offset of the first partition of input.
func (u *use) end() (offset int64) {
	u.t.Helper()
	harness.Until(u.t, "the end of the topic", func() error { // this client, too, has to learn of a new leader
		ends, err := u.admin.ListEndOffsets(u.t.Context(), input)
		offset = ends[input][0].Offset
		return errors.Join(err, ends.Error())
	})
	return offset
}

// committedAll returns an error unless the group's offset is the end.
func (u *use) committedAll() error {
	offsets, err := u.admin.FetchOffsets(harness.Limited(u.t), group)
	if got, want := offsets[input][0].At, u.end(); err == nil && got != want {
		return fmt.Errorf("the group is at offset %d of %d", got, want)
	}
	return err
}

func (u *use) produceAndConsume() {
	codecs := []string{"none", "gzip"}
	if u.can(snappyAndLZ4) {
		codecs = append(codecs, "snappy", "lz4")
	}
	if u.can(zstd) {
		codecs = append(codecs, "zstd")
	}
	var sent []string
	for _, codec := range codecs {
		sent = append(sent, u.produce(codec, codec)...)
	}
	u.driver.do("join")
	u.read(sent)
	u.driver.do("commit")
	u.driver.do("leave")
	must.NoError(u.t, u.committedAll())

	sent = u.produce("none", "resumed")
	u.driver.do("join")
	u.read(sent)
	u.driver.do("commit")
}

// transact aborts a transaction, and commits one that copies records.
func (u *use) transact(tag string) {
	u.driver.do("transact abort 1", values("aborted", partitions)...)
	must.NoError(u.t, u.committedAll())
	sent := u.produce("none", tag)
	u.readAtLeast(sent)
	u.driver.do(fmt.Sprint("transact commit ", u.end()), sent...)
	var copied []string
	for _, record := range harness.Consume(u.t, u.client, len(sent)) {
		copied = append(copied, string(record.Value))
	}
	sameValues(u.t, copied, sent)
	harness.Until(u.t, "the offsets of the transaction", u.committedAll)
}

// checkTransactionVersion follows two transactions. With version 2, each has raised the producer's epoch.
func (u *use) checkTransactionVersion() {
	described, err := u.admin.DescribeTransactions(harness.Limited(u.t), transactionalID)
	must.NoError(u.t, err)
	must.NoError(u.t, described[transactionalID].Err)
	if epoch := described[transactionalID].ProducerEpoch; epoch >= 2 != u.can(transactionsV2) {
		u.t.Errorf("the producer's epoch is %d; transactions of version 2 are expected: %v", epoch, u.can(transactionsV2))
	}
}

func (u *use) administer() {
	if u.can(creates) {
		u.driver.do("create made")
		harness.Until(u.t, "the new topic", func() error {
			topics, err := u.admin.ListTopics(harness.Limited(u.t), "made")
			if made := topics["made"].Partitions; err == nil && (len(made) != 2 || made.NumReplicas() != 3) {
				return fmt.Errorf("it has %v", made)
			}
			return err
		})
	}
	if u.can(describes) {
		sameValues(u.t, u.driver.do("describe"), []string{"3", "Stable"})
	}
	if u.can(administers) {
		u.driver.do("administer made")
	}
}

// failOver kills the group's coordinator, which also leads a partition of each topic.
func (u *use) failOver() {
	u.provoke(`{"fault": "kill", "group": "` + group + `"}`)
	u.readAtLeast(u.produce("none", "survivor"))
	harness.Until(u.t, "a commit at the next coordinator", func() error {
		u.driver.do("poll")
		if _, err := u.driver.try("commit"); err != nil {
			return err
		}
		return u.committedAll()
	})
}

// readAtLeast tolerates repetitions: not all producers are idempotent, and a consumer that rejoins reads again.
func (u *use) readAtLeast(want []string) {
	u.t.Helper()
	for missing := slices.Clone(want); len(missing) > 0; {
		got := u.driver.do("poll")
		missing = slices.DeleteFunc(missing, func(value string) bool { return slices.Contains(got, value) })
	}
}
