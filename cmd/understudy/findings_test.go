package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/console"
	"understudy/internal/tools/console/consoletest"
	"understudy/internal/tools/doctor"
)

// accident is a cluster in which a test provokes a failure. It holds what the console, doctor and explain say against
// the records. Broker 1 stays up, and has the coordinators.
type accident struct {
	*understudy.Cluster
	t       *testing.T
	dir     string
	profile string // "": the brokers need no login
	client  *admin.Client
	console *consoletest.Reader
}

func newAccident(t *testing.T, brokers int, properties map[string]string) *accident {
	t.Parallel()
	a := &accident{t: t, dir: t.TempDir()}
	all := map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "zookeeper.session.timeout.ms": "40000",
		"controlled.shutdown.enable": "false", "auto.leader.rebalance.enable": "false",
	}
	maps.Copy(all, properties)
	var err error
	a.Cluster, err = understudy.Start(t.Context(), understudy.Config{Data: a.dir, Brokers: brokers, Faults: true, Properties: all})
	a.must(err)
	t.Cleanup(func() { _ = a.Stop(context.Background()) })
	a.client = a.connect()
	server, err := console.Start(console.Config{Address: "127.0.0.1:0", Cluster: a.connection()})
	a.must(err)
	t.Cleanup(func() { _ = server.Stop(context.Background()) })
	a.console = consoletest.NewReader(t, server.URL(), nil)
	return a
}

func (a *accident) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *accident) connection() admin.Connection {
	to, err := admin.ConnectionTo(cmp.Or(a.profile, a.Kafka()[0]))
	a.must(err)
	return to
}

func (a *accident) connect(options ...kgo.Opt) *admin.Client {
	a.t.Helper()
	const pause = 20 * time.Millisecond
	client, err := a.connection().Connect(io.Discard, append(options, kgo.MetadataMinAge(pause), kgo.RequestRetries(1000),
		kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return pause }))...)
	a.must(err)
	a.t.Cleanup(client.Close)
	return client
}

// until polls a condition that no event announces. holds returns what it has seen.
func until(t *testing.T, what string, holds func() (string, bool)) (seen string) {
	t.Helper()
	harness.Until(t, what, func() error {
		var ok bool
		if seen, ok = holds(); !ok {
			return errors.New("last seen:\n" + seen)
		}
		return nil
	})
	return seen
}

func (a *accident) topic(name string, replicas ...int32) {
	a.t.Helper()
	a.must(admin.CreateTopic(a.t.Context(), a.client, admin.TopicSpec{Name: name, Assignment: [][]int32{replicas}}))
	a.awaitLeader(name, replicas[0], len(replicas))
}

func (a *accident) awaitLeader(topic string, leader int32, inSync int) {
	a.t.Helper()
	until(a.t, fmt.Sprintf("%s is not led by %d, with %d in sync", topic, leader, inSync), func() (string, bool) {
		ctx, cancel := context.WithTimeout(a.t.Context(), time.Second)
		defer cancel()
		state, err := admin.ReadTopicMetadata(ctx, a.client, topic)
		if err != nil || state.Topic(topic) == nil {
			return fmt.Sprint(err), false
		}
		p := state.Topic(topic).Partitions[0]
		return fmt.Sprintf("%+v", p), p.Leader == leader && len(p.InSync) == inSync
	})
}

// write returns when the records are acknowledged.
func (a *accident) write(client *admin.Client, topic string, count int) {
	a.t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte("v")}
	}
	a.must(client.Requests.ProduceSync(a.t.Context(), records...).FirstErr())
}

// left returns how many records a topic has.
func (a *accident) left(topic string) (count int64) {
	a.t.Helper()
	until(a.t, "the leader of "+topic+" does not answer", func() (string, bool) {
		state, err := admin.ReadTopicMetadata(a.t.Context(), a.client, topic)
		if err != nil {
			return err.Error(), false
		}
		count = admin.ReadRanges(a.t.Context(), a.client, state.Topics...).Count(topic, 0)
		return "", count >= 0
	})
	return count
}

func (a *accident) commit(group, topic string, offset int64) {
	a.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	a.must(a.client.CommitAllOffsets(a.t.Context(), group, offsets))
}

func (a *accident) electUncleanly(topic string, leader int32) {
	a.t.Helper()
	until(a.t, "no leader is elected", func() (string, bool) {
		results, err := a.client.ElectLeaders(a.t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{topic: {0: {}}})
		return fmt.Sprint(results, err), err == nil && results[topic][0].Err == nil
	})
	a.awaitLeader(topic, leader, 1)
}

// prints waits until a command's output has all texts, and returns it with single spaces.
func (a *accident) prints(name string, run func(out io.Writer) error, texts ...string) string {
	a.t.Helper()
	return until(a.t, fmt.Sprintf("%s does not say %q", name, texts), func() (string, bool) {
		var out bytes.Buffer
		if err := run(&out); err != nil {
			return err.Error(), false
		}
		said := strings.Join(strings.Fields(out.String()), " ")
		return said, !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) })
	})
}

func (a *accident) doctorSays(texts ...string) string {
	a.t.Helper()
	return a.prints("doctor", func(out io.Writer) error {
		state, err := admin.Examine(a.t.Context(), a.client, a.connection())
		if err != nil {
			return err
		}
		return cli.PrintFindings(out, doctor.Diagnose(state), "")
	}, texts...)
}

func (a *accident) explainSays(texts ...string) string {
	a.t.Helper()
	return a.prints("explain", func(out io.Writer) error {
		return explain(a.t.Context(), out, explainOptions{server: a.ZooKeeper(), last: true}, "")
	}, texts...)
}

// allSay returns what the console, doctor and explain say, once all three have the texts.
func (a *accident) allSay(texts ...string) string {
	a.t.Helper()
	return a.console.Sees("/", texts...).Text + "\n" + a.doctorSays(texts...) + "\n" + a.explainSays(texts...)
}

func (a *accident) noReassurance(said string) {
	a.t.Helper()
	for _, text := range []string{"is lost;", "No election has lost", "Nothing to do"} {
		if strings.Contains(said, text) {
			a.t.Errorf("%q is said without proof:\n%s", text, said)
		}
	}
}

// loseTheLastInSync leaves 1000 records on brokers 2 and 3, and 100 more on broker 2 alone. Only broker 3 runs.
func (a *accident) loseTheLastInSync() {
	a.topic("pair", 2, 3)
	a.write(a.client, "pair", 1000)
	a.must(a.KillBroker(3))
	a.awaitLeader("pair", 2, 1)
	a.write(a.client, "pair", 100)
	a.must(a.KillBroker(2))
	a.awaitLeader("pair", -1, 1)
	a.must(a.StartBroker(a.t.Context(), 3))
}

func TestUncleanElectionIsToldWithItsOffsets(t *testing.T) {
	longtest.Require(t)
	a := newAccident(t, 3, nil)
	a.loseTheLastInSync()
	a.noReassurance(a.allSay("Start one that has the latest records: broker 2.", "--election-type unclean --topic pair --partition 0"))
	if said := a.doctorSays("Start it with its own disk"); strings.Contains(said, "empty log.dirs") {
		t.Errorf("doctor advises an empty disk for the only copy: %s", said)
	}
	a.electUncleanly("pair", 3)
	a.noReassurance(a.allSay("may have lost acknowledged records of pair-0"))
	a.must(a.StartBroker(t.Context(), 2))
	a.noReassurance(a.allSay("may have lost acknowledged records of pair-0",
		fmt.Sprintf("offsets %d to 1099", a.left("pair")), "/truncated-"))
}

func TestLostDiskIsTold(t *testing.T) {
	longtest.Require(t)
	a := newAccident(t, 3, nil)
	a.topic("single", 2)
	a.write(a.client, "single", 1000)
	a.commit("billing", "single", 600)
	a.loseTheLastInSync()
	a.must(os.RemoveAll(filepath.Join(a.dir, "broker-2")))
	a.must(a.StartBroker(t.Context(), 2))
	a.awaitLeader("single", 2, 1)
	a.noReassurance(a.allSay("neither write nor read: pair-0.", "The last in-sync replicas run (broker 2), but may lack records.",
		"Acknowledged records of single-0 are or may be lost", fmt.Sprintf("the offsets from %d on", a.left("single")),
		"Group billing has committed offsets that the logs do not reach: 600 in single-0, which ends at 0."))
	a.console.Sees("/group?id=billing", "beyond the end")
}

func TestLossWithAcksOneIsTold(t *testing.T) {
	longtest.Require(t)
	a := newAccident(t, 3, map[string]string{"understudy.silence.timeout.ms": "0"}) // the paused broker must stay in sync
	a.topic("pair", 2, 3)
	a.write(a.client, "pair", 100)
	hasty := a.connect(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	a.write(hasty, "pair", 1)
	_, err := a.Provoke(t.Context(), understudy.Fault{Kind: understudy.Pause, Broker: 3})
	a.must(err)
	for range 9 { // a fetch that is in flight can only take the first ones
		a.write(hasty, "pair", 1)
	}
	a.must(a.KillBroker(2))
	_, err = a.Provoke(t.Context(), understudy.Fault{Kind: understudy.Resume, Broker: 3})
	a.must(err)
	a.awaitLeader("pair", 3, 1)
	left := a.left("pair")
	if left < 100 || left > 108 {
		t.Fatalf("%d of 110 records are left", left)
	}
	a.console.Sees("/", "Nothing written with acks=all is lost", "With acks=1, the last records of a leader that went down may be lost.")
	a.explainSays("No election has lost a record written with acks=all; with acks=1, the last ones may be lost.")
	a.must(a.StartBroker(t.Context(), 2))
	a.allSay(fmt.Sprintf("did not have: offsets %d to 109 of pair-0", left), "If their producers use acks=1 or 0, they may be lost.")
}

func TestRecordsDeletedUnreadAreTold(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 1, nil)
	a.topic("orders", 1)
	a.write(a.client, "orders", 1000)
	a.commit("billing", "orders", 10)
	a.commit("audit", "orders", 910)
	var first kadm.Offsets
	first.AddOffset("orders", 0, 910, -1)
	deleted, err := a.client.DeleteRecords(t.Context(), first)
	a.must(err)
	a.must(deleted.Error())
	const told = "The brokers have deleted up to 900 records that group billing had not read: offsets 10 to 909 of orders-0."
	if said := a.doctorSays("NOTE "+told, "group delete"); strings.Contains(said, "group audit") || strings.Contains(said, "WARNING") {
		t.Error(said)
	}
	a.console.Sees("/", "Also worth a look "+told)
	a.console.Sees("/group?id=billing", told, "90 records behind", "900 deleted unread 910 10 1,000 90")
	a.console.Sees("/groups", "billing 900 deleted unread Empty 90")
	a.console.Sees("/topics/orders", "90 records", "910 1,000 90")

	a.connect(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if said := a.allSay(told, "Raise the retention"); strings.Contains(said, "Nothing to do") {
		t.Error(said)
	}
}

func TestOpenTransactionIsTold(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 1, nil)
	a.topic("orders", 1)
	a.write(a.client, "orders", 1)
	a.commit("ledger", "orders", 1)
	importer := a.connect(kgo.TransactionalID("the importer"), kgo.TransactionTimeout(15*time.Minute))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} { // offsets 1 and 3, each with a marker
		a.must(importer.Requests.BeginTransaction())
		a.write(importer, "orders", 1)
		a.must(importer.Requests.EndTransaction(t.Context(), end))
	}
	a.must(importer.Requests.BeginTransaction())
	a.write(importer, "orders", 1)
	a.write(a.client, "orders", 1)

	told := []string{"The transaction of the importer", "orders-0 from offset 5 on (2 held back)", "--transactional-id 'the importer'"}
	a.doctorSays(told...)
	for _, path := range []string{"/topics/orders", "/group?id=ledger"} {
		a.console.Sees(path, told...)
	}
	for offset, want := range map[int]string{0: "", 1: "aborted", 3: "", 5: "open transaction", 6: "after an open transaction"} {
		page := a.console.Sees(fmt.Sprintf("/topics/orders/records?partition=0&from=offset&at=%d&single=1", offset), "Value v")
		if _, why, _ := strings.Cut(page.Text, "do not get it: "); (why == "") != (want == "") || !strings.HasPrefix(why, want) {
			t.Errorf("offset %d is not marked %q: %s", offset, want, page.Text)
		}
	}
	all := a.console.Sees("/topics/orders/records").Text
	if strings.Count(all, "Value v") != 5 || strings.Count(all, "do not get it") != 3 {
		t.Errorf("the list: %s", all)
	}
	if exported := a.console.Sees("/topics/orders/export").HTML; strings.Count(exported, "\n") != 3 {
		t.Errorf("the export has other records than the committed ones: %s", exported)
	}
	other := a.connect(kgo.TransactionalID("other"))
	a.must(other.Requests.BeginTransaction())
	a.write(other, "orders", 1)
	a.must(other.Requests.EndTransaction(t.Context(), kgo.TryCommit))
	a.console.Sees("/topics/orders/export", "An open transaction hides whether offset 7")
	a.must(importer.Requests.EndTransaction(t.Context(), kgo.TryAbort))
	a.console.Sees("/topics/orders/export", `"offset":6`, `"offset":7`).Lacks(`"offset":5`)
}

func TestSettingsAreJudgedByTheRulesOfTheBrokers(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 1, map[string]string{"min.insync.replicas": "2", "offsets.topic.replication.factor": "3"})
	a.topic("orders", 1)
	a.write(a.client, "orders", 1) // with acks=all
	a.allSay("No consumer group can work", "set offsets.topic.replication.factor=1")
	if said := a.doctorSays("WARNING Partitions that acknowledge records with fewer copies"); strings.Contains(said, "refuse") {
		t.Errorf("the partition takes writes: %s", said)
	}
}

func TestWhatCannotBeReadIsTold(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 1, nil)
	a.topic("orders", 1)
	a.commit("billing", "orders", 0)
	for request, told := range map[string]string{
		"DescribeLogDirs": "the log directories of broker 1", "ListOffsets": "some offsets of broker 1",
		"ListGroups": "the groups of broker 1", "OffsetFetch": "the offsets of group billing",
	} {
		fault, err := a.Provoke(t.Context(),
			understudy.Fault{Kind: understudy.Refuse, Request: request, Error: "UNKNOWN_SERVER_ERROR", Count: 100_000})
		a.must(err)
		a.doctorSays("The checks are incomplete, because these could not be read: " + told + ".")
		if said := a.explainSays(told); strings.Contains(said, "Nothing to do") {
			t.Errorf("explain reassures without proof: %s", said)
		}
		a.must(a.RemoveFault(t.Context(), fault.ID))
	}

	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: a.ZooKeeper()})
	a.must(err)
	defer func() { _ = session.Close() }()
	for _, path := range []string{"/understudy", registry.PathUnreachable, registry.PathUnreachable + "/junk"} {
		if err := session.Do(t.Context(), zkclient.Create(path, []byte("junk"), zkclient.Persistent)).Err; !errors.Is(err, jute.NodeExists) {
			a.must(err)
		}
	}
	a.doctorSays("It is not known whether brokers answer each other", "read /understudy/unreachable/junk")
}

func TestBrokerThatDoesNotAnswerIsTold(t *testing.T) {
	longtest.Require(t)
	a := newAccident(t, 2, nil)
	a.must(admin.CreateTopic(t.Context(), a.client, admin.TopicSpec{Name: "orders", Assignment: [][]int32{{1}, {2}}}))
	a.must(a.connect(kgo.RecordPartitioner(kgo.ManualPartitioner())).Requests.ProduceSync(t.Context(),
		&kgo.Record{Topic: "orders", Value: []byte("on broker 1")}).FirstErr())
	a.console.Sees("/", "all replicas are in sync")
	_, err := a.Provoke(t.Context(), understudy.Fault{Kind: understudy.Delay, Broker: 2, Delay: time.Minute, Count: 100_000})
	a.must(err)
	a.console.Sees("/groups", "Broker 2 does not answer this machine", "no answer from broker 2")
	a.console.Sees("/topics/orders/records", "on broker 1", "cannot be read: orders-1")
	a.console.Sees("/brokers", a.Kafka()[1]+" does not answer")
	a.must(a.Heal(t.Context()))
}

func TestDeletedJournalProvesNothing(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 2, nil)
	a.topic("pair", 2, 1)
	a.must(a.KillBroker(2))
	a.explainSays("Broker 2", "No election has lost")
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: a.ZooKeeper()})
	a.must(err)
	defer func() { _ = session.Close() }()
	until(a.t, "the journal is not deleted", func() (string, bool) { // the controller may still be writing
		return fmt.Sprint(admin.DeleteZnodes(t.Context(), session, registry.PathElections)),
			session.Do(t.Context(), zkclient.Exists(registry.PathElections, false)).Err != nil
	})
	a.noReassurance(a.explainSays("is not known: the journal") + a.console.Sees("/", "is not known: the", "journal").Text)
}

// No controller sees that the only replica is away, but its disk may have lost records.
func TestRestartOfTheOnlyBrokerProvesNothing(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 1, nil)
	a.topic("single", 1)
	a.explainSays("No election has lost")
	a.must(a.KillBroker(1))
	a.must(a.StartBroker(t.Context(), 1))
	a.noReassurance(a.explainSays("is not known: all in-sync replicas of a partition were down"))
}

// The last broker stays registered for a while, and no controller records its end.
func TestDeathOfAllBrokersIsTold(t *testing.T) {
	a := newAccident(t, 1, nil)
	a.topic("single", 1)
	a.explainSays("No election has lost")
	a.must(a.KillBroker(1))
	said := a.explainSays("No broker ", "is not known")
	if a.noReassurance(said); strings.Contains(said, "in sync now") || strings.Contains(said, "No partition has lost") {
		t.Errorf("explain reassures: %s", said)
	}
	a.prints("explain single-0", func(out io.Writer) error {
		return explain(t.Context(), out, explainOptions{server: a.ZooKeeper()}, "single-0")
	}, "No broker ")
	if err := explain(t.Context(), io.Discard, explainOptions{server: a.ZooKeeper(), last: true, asJSON: true}, ""); err == nil {
		t.Error("a script does not learn of the outage")
	}
}

// TestBrokenLinkIsTold has the report of a broker that does not hear another one, which changes no partition.
func TestBrokenLinkIsTold(t *testing.T) {
	longtest.Slow(t)
	a := newAccident(t, 3, nil)
	a.topic("plays", 1, 2, 3)
	session, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: a.ZooKeeper()})
	a.must(err)
	defer session.Abandon()
	znodes := registry.New(session, slog.New(slog.DiscardHandler))
	silence := &journal.Silence{Witness: 2, Broker: 3}
	_, err = znodes.Silences(t.Context(), true) // creates their parent
	a.must(err)
	acl := []jute.ACL{{Perms: jute.PermAll &^ jute.PermDelete, ID: jute.OpenACL[0].ID}} // the witness would withdraw the report
	a.must(session.Do(t.Context(), zkclient.SetACL(registry.PathSilences, acl, registry.AnyVersion)).Err)
	a.must(znodes.ReportSilence(t.Context(), silence))

	if said := a.allSay("Broker 2 has got no answer from broker 3"); strings.Contains(said, "Nothing to do") {
		t.Error(said)
	}
}

// TestExplainOutlastsHangingBrokers names two addresses that accept connections and never answer, before one that works.
func TestExplainOutlastsHangingBrokers(t *testing.T) {
	longtest.Require(t)
	a := newAccident(t, 1, nil)
	a.topic("plays", 1)
	servers := a.Kafka()[0]
	for range 2 {
		hanging, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		a.must(err)
		defer hanging.Close()
		servers = hanging.Addr().String() + "," + servers
	}
	var out bytes.Buffer
	a.must(explain(t.Context(), &out, explainOptions{server: servers, last: true}, ""))
	if !strings.Contains(out.String(), "Nothing to do") {
		t.Error(out.String())
	}
}
