package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

// site is one of two clusters. Each command names its own.
type site struct{ *stage }

func newSite(t *testing.T, brokers int, settings ...string) site {
	t.Helper()
	properties, err := parsePairs(append(settings, "transaction.state.log.num.partitions=1"), false)
	if err != nil {
		t.Fatal(err)
	}
	return site{newStageWith(t, brokers, properties)}
}

func (s site) address() string { return strings.Join(s.Kafka(), ",") }

func (s site) expect(line, pattern string) {
	s.t.Helper()
	s.stage.expect(line+" -c "+s.address(), pattern)
}

func (s site) await(line, pattern string) {
	s.t.Helper()
	s.stage.await(line+" -c "+s.address(), pattern)
}

func (s site) topic(name string, records int, replicas ...[]int32) {
	s.t.Helper()
	s.t.Setenv(clusterVariable, s.address())
	s.stage.topic(name, records, replicas...)
}

func (s site) follow(source site, flags string) {
	s.t.Helper()
	s.expect("standby follow "+source.address()+" "+flags, "This cluster follows it.* ok$")
	s.awaitRecordsOf(source)
}

// application is a client that is none of our tools, so a fence applies to it.
func (s site) application(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Kafka()...), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

func (s site) write(client *kgo.Client, topic string, keys ...string) (last int64) {
	s.t.Helper()
	for _, key := range keys {
		r, err := client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Key: []byte(key)}).First()
		s.must(err)
		last = r.Offset
	}
	return last
}

func (s site) expectNoWrites(topic string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 500*time.Millisecond)
	defer cancel()
	client := s.application(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	if client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr() == nil {
		s.t.Fatal("it has taken a record")
	}
	client.Close()
}

func (s site) ends() map[string]int64 {
	ends := map[string]int64{}
	topics, _ := s.client.ListTopicsWithInternal(s.t.Context()) // the callers ask again
	listed, _ := s.client.ListEndOffsets(s.t.Context(), topics.Names()...)
	listed.Each(func(o kadm.ListedOffset) { ends[fmt.Sprint(o.Topic, "-", o.Partition)] = o.Offset })
	return ends
}

func (s site) awaitRecordsOf(source site) {
	s.t.Helper()
	for began := time.Now(); !maps.Equal(s.ends(), source.ends()); s.must(untilNextPoll(s.t.Context())) {
		if time.Since(began) > time.Minute {
			s.t.Fatalf("ends %v, want %v\n%s", s.ends(), source.ends(), s.run(s.t.Context(), "standby status -c "+s.address()))
		}
	}
	s.await("standby status", "It lags by")
}

// transaction waits for the answer of its coordinator.
func (s site) transaction(id string) kadm.DescribedTransaction {
	s.t.Helper()
	for began := time.Now(); ; s.must(untilNextPoll(s.t.Context())) {
		all, err := s.client.DescribeTransactions(s.t.Context(), id)
		if one, found := all[id]; found && !kerr.IsRetriable(one.Err) {
			return one
		}
		if s.t.Log(err); time.Since(began) > time.Minute {
			s.t.Fatal(all)
		}
	}
}

// expectCommitted compares the offsets and keys of a topic's first partition.
func (s site) expectCommitted(topic string, want ...string) {
	s.t.Helper()
	s.await("consume --to-end --committed --partition 0 --format %o=%k "+topic, "^"+strings.Join(want, " ")+" ")
}

func TestStandbyFollowsRecordsTopicsAndSettings(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 2, "log.retention.ms=123456789"), newSite(t, 3)
	source.topic("early", 30, []int32{1, 2}, []int32{2, 1})
	standby.expect("standby status", "^This cluster is active, and no standby. ok$")
	standby.expect("standby check "+source.address(), "with 2 brokers, 1 topic and 2 partitions.* This cluster can follow it. ok$")
	standby.follow(source, "--rate 20MB")
	standby.expect("standby status", "at up to 20 MB/s. It lags by .* early 2 0 ")
	standby.expect("config show topic/early", "retention.ms dynamic topic 123456789")
	standby.expect("doctor", "This cluster follows .* It lags by .* ok$")
	standby.expect("cluster", `the role "following"`)
	standby.expectNoWrites("early")
	for _, line := range []string{"topic create own", "config set topic/early retention.ms=999999999", "group list", "produce early"} {
		standby.expect(line, "error: .*understudy standby status")
	}
	standby.expect("config set topic/early min.insync.replicas=1", " ok$")

	source.topic("late", 5, []int32{1})
	_, err := source.client.UpdatePartitions(t.Context(), 3, "early")
	source.must(err)
	source.expect("config set topic/early max.message.bytes=5000", " ok$")
	_, err = source.client.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("batch")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1024}},
	}})
	source.must(err)
	for id := 1; id <= 2; id++ {
		standby.provoke(understudy.Fault{Kind: understudy.Kill, Broker: id})
		source.provoke(understudy.Fault{Kind: understudy.Restart, Broker: id})
		source.write(source.application(), "early", "more")
		standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: id})
	}
	standby.awaitRecordsOf(source)
	standby.await("standby check", "Nothing prevents a switch")
	standby.expect("standby verify", "early: 62 records agree. late: 5 records agree. No differences in 67 records")
	standby.await("config show topic/early", "max.message.bytes dynamic topic 5000")
	standby.stage.expect("znode -c "+standby.address()+" get /config/clients/batch", `"producer_byte_rate":"1024"`)
}

func TestSwitchKeepsOffsetsAndOpenTransactionsAndGoesBack(t *testing.T) {
	longtest.Slow(t)
	first, second := newSite(t, 2), newSite(t, 2)
	first.topic("orders", 0, []int32{1, 2})
	producer := first.application(kgo.TransactionalID("till"))
	first.must(producer.BeginTransaction())
	first.write(producer, "orders", "a")
	first.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	first.must(producer.BeginTransaction())
	first.write(producer, "orders", "open")
	first.must(first.client.CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: 0}}}))
	second.follow(first, "")

	second.expect("standby switch", "This cluster has taken over, .* ok$")
	second.expect("standby switch", "has taken over already.* ok$")
	first.expect("standby status", "^This cluster is fenced since")
	first.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	first.expectNoWrites("orders")
	second.await("group show billing", "orders 0 1 ")
	if open := second.transaction("till"); open.State != "Ongoing" {
		t.Fatalf("the transaction is %+v", open)
	}
	_, _, err := second.application(kgo.TransactionalID("till")).ProducerID(t.Context()) // aborts it
	second.must(err)
	second.write(second.application(), "orders", "b")
	second.expectCommitted("orders", "0=a", "4=b")

	first.follow(second, "")
	first.expect("standby switch", "This cluster has taken over, .* ok$")
	second.expectNoWrites("orders")
	first.write(first.application(), "orders", "c")
	first.expectCommitted("orders", "0=a", "4=b", "5=c")
}

func TestFailedSwitchLiftsItsFence(t *testing.T) {
	longtest.Slow(t) // it needs sh
	source, standby := newSite(t, 1), newSite(t, 1)
	source.topic("orders", 1, []int32{1})
	standby.follow(source, "")
	spare := newSite(t, 1)
	spare.follow(source, "")
	standby.expect("standby switch --fence false --undo true", "The fence is lifted.* error: the switch has failed: the command of --fence has failed")
	standby.expect("standby status", "^This cluster follows")
	source.write(source.application(), "orders", "still")
	standby.expect("standby switch --cancel --undo true", "The fence is lifted.* ok$")

	standby.expect("standby switch --redirect false", "error: this cluster has taken over, but clients may not reach it")
	standby.expect("standby switch --cancel", "error: this cluster is active")
	spare.expect("standby check", "whose new records do not come here")
	source.expectNoWrites("orders")
	source.expect("standby unfence", "both take writes .* error: nothing was changed")
	source.expect("standby unfence --yes", "This cluster is active.* ok$")
	source.write(source.application(), "orders", "again")
}

func TestSwitchCallsNoFenceLiftedWithoutAnAnswer(t *testing.T) {
	longtest.Slow(t) // it needs sh
	source, standby, gone := newSite(t, 1), newSite(t, 1), newSite(t, 1)
	source.topic("orders", 1, []int32{1})
	standby.follow(source, "")
	open, closed := source.address(), gone.address()
	gone.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 1})
	const failing, neverLifted = "standby switch --fence false --undo true --timeout 2s --clients ", "The fence is lifted"
	expect := func(line, pattern string) {
		t.Helper()
		said := standby.run(t.Context(), line+" -c "+standby.address())
		if !regexp.MustCompile(pattern).MatchString(said) || strings.Contains(said, neverLifted) {
			t.Errorf("%s: %s", line, said)
		}
	}
	expect(failing+"none", "No address shows whether the source is open")
	expect(failing+open+","+closed, "the source answers at "+open+". Check "+closed)
	expect("standby switch --cancel --undo true --timeout 2s --clients "+closed, "error: .* still closed at "+closed)
	for switching := false; !switching; { // as by a command that is killed after its fence
		answer, err := admin.Order(t.Context(), standby.client, &plan.Order{Action: plan.Begin})
		standby.must(err)
		switching = answer.State.Switching
	}
	expect(failing+open+","+closed, "--fence has failed.* still closed at "+closed)
}

func TestFailoverNamesATimeBeforeACommitWhoseMarkerWaits(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 2, "transaction.state.log.replication.factor=2", "transaction.state.log.min.isr=1"), newSite(t, 1)
	source.topic("debits", 0, []int32{1})
	source.topic("credits", 0, []int32{1, 2})
	producer := source.application(kgo.TransactionalID("till"))
	source.must(producer.BeginTransaction())
	source.write(producer, "debits", "100")
	source.write(producer, "credits", "100")
	source.expect("config set topic/credits min.insync.replicas=2", " ok$")
	source.await("config show topic/credits", "min.insync.replicas dynamic topic 2")
	standby.follow(source, "")
	completeBy := func(at time.Time) {
		for ; ; standby.must(untilNextPoll(t.Context())) {
			answer, err := admin.Order(t.Context(), standby.client, &plan.Order{Action: plan.ShowStatus})
			if err == nil && answer.Status != nil && answer.Status.CompleteMs > at.UnixMilli() {
				return
			}
		}
	}
	source.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	source.stage.await("kafka-topics --describe --under-min-isr-partitions", "Topic: credits")
	completeBy(time.Now())
	source.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	committed := time.Now()
	completeBy(committed.Add(2 * time.Second))

	standby.expect("standby failover --yes", "All records from before .* till .* credits-0 .* ok$")
	answer, err := admin.Order(t.Context(), standby.client, &plan.Order{Action: plan.ShowState})
	standby.must(err)
	if named := time.UnixMilli(answer.State.Loss.CompleteMs); !named.Before(committed) {
		t.Errorf("it names %v, and tears a commit of %v", named, committed)
	}
}

func TestFailoverCommitsNoLostTransaction(t *testing.T) {
	source, standby := newSite(t, 1), newSite(t, 2)
	source.topic("single", 0, []int32{1}, []int32{1})
	source.topic("orders", 0, []int32{1})
	source.write(source.application(), "orders", "a")
	producer := source.application(kgo.TransactionalID("till"))
	source.must(producer.BeginTransaction())
	source.write(producer, "orders", "open")
	standby.follow(source, "")
	standby.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 1})
	standby.await("standby failover --timeout 1ms", "error: .* has no leader on the standby; start a broker")
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.expect("standby failover", "till .* orders-0 .* The source seems to run.* error: nothing was changed")

	standby.expect("standby failover --yes", "This cluster has taken over.* till .* orders-0 .* ok$")
	standby.expect("standby status", "in a failover.* till")
	if known := standby.transaction("till"); !errors.Is(known.Err, kerr.TransactionalIDNotFound) {
		t.Errorf("the transaction is %+v", known)
	}
	standby.write(standby.application(), "orders", "b")
	standby.expectCommitted("orders", "0=a", "3=b")

	source.must(producer.EndTransaction(t.Context(), kgo.TryCommit)) // it was a rehearsal
	source.expect("standby follow "+standby.address(), "add --force.* error: this cluster cannot follow")
	source.expect("standby follow --force "+standby.address(), " ok$")
	source.await("standby status", "orders are stopped, such as orders-0: its history has changed")
	source.expectCommitted("orders", "0=a", "1=open")
	source.await("standby status", "__transaction_state are stopped")
	source.expect("standby recopy --yes", "Copying again: __transaction_state, orders.* ok$")
	source.awaitRecordsOf(standby)
	source.expectCommitted("orders", "0=a", "3=b")
}

func (s site) commit(group, topic string, offset int64) {
	s.t.Helper()
	s.must(s.client.CommitAllOffsets(s.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}}))
}

func TestFailoverContinuesLogsAndGroupsAtTheCut(t *testing.T) {
	source, standby := newSite(t, 1), newSite(t, 2)
	source.topic("orders", 3, []int32{1})
	source.commit("behind", "orders", 2)
	source.commit("ahead", "orders", 5) // as if the last two records were lost
	standby.follow(source, "")
	standby.expect("standby failover --yes", "TOPIC PARTITION CUT orders 0 3 .*ok$")
	if last := standby.write(standby.application(), "orders", "a", "b", "c"); last != 5 {
		t.Errorf("the third new record has the offset %d", last)
	}
	standby.await("group show behind", "orders 0 2 ")
	standby.await("group show ahead", "orders 0 3 ")
	standby.expect("standby status", "TOPIC PARTITION CUT orders 0 3 ")
}

func TestAConsumerThatArrivesEarlyKeepsItsPosition(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 1), newSite(t, 1)
	source.topic("orders", 3, []int32{1})
	standby.follow(source, "")
	expectEnd := func(want int64, code int16) {
		t.Helper()
		request := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: 0}}},
		}}
		response, err := request.RequestWith(t.Context(), standby.application().SeedBrokers()[0])
		standby.must(err)
		if got := response.Topics[0].Partitions[0]; got.EndOffset != want || got.ErrorCode != code {
			t.Errorf("the source's epoch ends with %+v, want offset %d and code %d", got, want, code)
		}
	}
	expectDivergence := func(offset, want int64) { // kafka-python also names its epoch in each fetch
		t.Helper()
		topics, err := standby.client.ListTopics(t.Context(), "orders")
		standby.must(err)
		request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		part.FetchOffset, part.LastFetchedEpoch = offset, 0
		request.Topics = []kmsg.FetchRequestTopic{{TopicID: topics["orders"].ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		response, err := request.RequestWith(t.Context(), standby.application().SeedBrokers()[0])
		standby.must(err)
		if got := response.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.DivergingEpoch.EndOffset != want {
			t.Errorf("a fetch from offset %d gets %+v, want a divergence at %d", offset, got, want)
		}
	}
	expectEnd(3, 0)
	expectDivergence(3, -1)
	for switching := false; !switching; {
		answer, err := admin.Order(t.Context(), standby.client, &plan.Order{Action: plan.Begin})
		standby.must(err)
		switching = answer.State.Switching
	}
	expectEnd(-1, kerr.NotLeaderForPartition.Code)
	source.write(source.application(), "orders", "last")
	standby.expect("standby switch", " ok$")
	standby.write(standby.application(), "orders", "new")
	expectEnd(4, 0)
	expectDivergence(4, -1)
	expectDivergence(5, 4)
}

func TestStandbyKeepsWhatItsSourceLoses(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 1), newSite(t, 1)
	for _, name := range []string{"deleted", "replaced"} {
		source.topic(name, 0, []int32{1})
		source.write(source.application(), name, "old")
	}
	standby.follow(source, "")
	source.expect("topic delete deleted replaced", " ok$")
	source.await("topic create replaced", " ok$")
	source.write(source.application(), "replaced", "new", "newer")
	standby.await("standby check", "does not list topic deleted.* replaced-0: the source has deleted the topic, and created it again.* error: ")
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.expect("standby switch", "error: the switch is refused")
	standby.await("doctor", "(?i)warning.* The standby does not follow .* does not list topic deleted")
	standby.expect("standby verify replaced", "Difference: replaced-0: .* error: 1 partition with differences")
	standby.expect("standby recopy --yes deleted", "error: the source does not list topic deleted")
	standby.expectCommitted("deleted", "0=old")
	standby.expectCommitted("replaced", "0=old")

	standby.expect("topic delete deleted", " ok$")
	standby.expect("config set topic/replaced local.retention.bytes=123456789", " ok$")
	standby.expect("standby recopy --yes", "Copying again: replaced")
	standby.awaitRecordsOf(source)
	standby.expectCommitted("replaced", "0=new", "1=newer")
	standby.expect("config show topic/replaced", "local.retention.bytes dynamic topic 123456789")
	standby.await("standby check", "Nothing prevents a switch")
}

func TestStandbyFollowsTheLogStart(t *testing.T) {
	source, standby := newSite(t, 1), newSite(t, 2, "default.replication.factor=2")
	source.topic("purged", 10, []int32{1})
	purge := func(before int64) {
		_, err := source.client.DeleteRecords(t.Context(), kadm.Offsets{"purged": {0: {Topic: "purged", At: before}}})
		source.must(err)
	}
	purge(4)
	standby.follow(source, "")
	purge(8)
	standby.await("consume --to-end --format %o purged", "^8 9 ")
	standby.expect("standby switch", " ok$")
	if offset := standby.write(standby.application(), "purged", "next"); offset != 10 {
		t.Errorf("the next record has the offset %d", offset)
	}
}

func TestFollowRefusesMistakes(t *testing.T) {
	source, standby := newSite(t, 1), newSite(t, 1)
	source.topic("theirs", 1, []int32{1})
	standby.topic("ours", 1, []int32{1})
	for line, want := range map[string]string{
		"follow " + standby.address():                        "The source has the id of this cluster",
		"follow " + source.address():                         "This cluster has topics of its own: ours",
		"follow " + source.ZooKeeper():                       "cannot read the source",
		"follow /no/such/file":                               "/no/such/file: no such file",
		"follow admin:secret@" + source.address():            "^error: give the source as HOST:PORT, or as a file with client properties; a login belongs into that file$",
		"follow " + standby.file(strings.Repeat("x", 2<<20)): "is larger than 1 MiB",
		"follow --rate fast " + source.address():             "--rate fast: give bytes per second",
		"switch":                                             "this cluster is active, and no standby",
		"failover --yes":                                     "this cluster is active, and no standby",
		"verify":                                             "this cluster is active, and no standby",
		"recopy --yes ours":                                  "this cluster is active, and no standby",
		"unfence --yes":                                      "this cluster is not fenced",
		"follow " + standby.file("client.id=nobody"):         "add the addresses of brokers",
	} {
		standby.expect("standby "+line, want)
	}
	standby.write(standby.application(), "ours", "still")
}

func TestAnsweringTellsABrokerFromAClosedPort(t *testing.T) {
	s := newSite(t, 2)
	addresses := s.Kafka()
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	if open := admin.DialLines(addresses).Answering(); !slices.Equal(open, addresses[:1]) {
		t.Errorf("open are %v of %v", open, addresses)
	}
}

func TestStandbyNamesItsRightsAndFollowsACLs(t *testing.T) {
	longtest.Slow(t)
	secured := func() (s *stage, as func(string) string) {
		servers, as := startSecured(t, 1)
		s = &stage{Cluster: servers, t: t}
		s.client = s.connectBy(as("broker"))
		return s, as
	}
	source, atSource := secured()
	standby, atStandby := secured()
	allow := func(s *stage, acls *kadm.ACLBuilder) {
		_, err := s.client.CreateACLs(t.Context(), acls.ResourcePatternType(kadm.ACLPatternLiteral).AllowHosts())
		s.must(err)
	}
	t.Setenv(clusterVariable, atSource("broker"))
	source.topic("orders", 3, []int32{1})
	t.Setenv(clusterVariable, atStandby("broker"))
	login := atSource("alice")
	standby.expect("standby follow "+login, `needs Describe on the cluster.* needs Read on the topic "\*".* error: this cluster cannot follow`)
	allow(source, kadm.NewACLs().Allow("User:alice").Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs))
	allow(source, kadm.NewACLs().Allow("User:alice").Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	passing := kadm.NewACLs().Allow("User:passing").Topics("orders").Operations(kadm.OpWrite)
	allow(source, passing)
	allow(standby, kadm.NewACLs().Allow("User:local").Topics("orders").Operations(kadm.OpRead))

	standby.await("standby follow "+login, "could fence itself in a switch, if its login had Alter.* ok$")
	standby.await("standby verify", "orders: 3 records agree")
	standby.await("znode get /kafka-acl/Topic/orders", "User:local.*User:passing|User:passing.*User:local")
	standby.expect("znode get /understudy/standby", `^\{"version":1,"role":"following","source":"`+regexp.QuoteMeta(login)+`","source_id"`)
	standby.await("standby failover --yes -c "+atStandby("alice"), "error: .*needs the right ALTER on the cluster")
	standby.expect("standby switch", "error: the source cannot fence itself")
	standby.expect("standby switch --fence true --undo true --timeout 200ms --clients "+source.Kafka()[0], "the fence has left open")
	standby.expect("standby switch --fence true --undo true --clients "+acceptsFour(t), "the fence stops only new connections")

	denial := kadm.NewACLs().Deny("User:alice").DenyHosts().Topics("pay").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll)
	_, err := source.client.CreateACLs(t.Context(), denial)
	source.must(err)
	standby.await("standby status", "Topics may be missing.* --resource-pattern-type prefixed --topic 'pay'")
	standby.expect("standby check", "DescribeConfigs --resource-pattern-type prefixed --topic 'pay'.* If the source has allow.everyone")
	_, err = source.client.DeleteACLs(t.Context(), denial)
	source.must(err)

	_, err = source.client.DeleteACLs(t.Context(), passing)
	source.must(err)
	standby.await("standby switch --fence true --undo true --clients none", "has taken over.* ok$")
	standby.expect("znode get /kafka-acl/Topic/orders", `"acls":\[\{"principal":"User:local"[^}]*\}\]`)
}

func TestTheAdviceForAnOpenSourceNamesOnlyClosedTopics(t *testing.T) {
	longtest.Slow(t)
	standby := newSite(t, 1)
	servers, as := startSecured(t, 1, "allow.everyone.if.no.acl.found=true")
	source := &stage{Cluster: servers, t: t}
	source.client = source.connectBy(as("broker"))
	t.Setenv(clusterVariable, as("broker"))
	source.topic("orders", 1, []int32{1})
	source.topic("payroll", 1, []int32{1})
	source.expect("kafka-acls --add --allow-principal User:personnel --topic payroll --command-config "+as("broker"), "ok$")
	check := "standby check " + as("alice")
	for _, operation := range []string{"Read", "DescribeConfigs"} {
		grant := "--operation " + operation + " --topic "
		standby.await(check, "^[^*]* "+grant+"'payroll' [^-]")
		source.expect("kafka-acls --add --allow-principal User:alice "+grant+"payroll --command-config "+as("broker"), "ok$")
	}
	standby.await(check, "this cluster can follow")
	source.expect("produce orders -c "+as("alice"), "ok$")
}

func TestSwitchNeedsForceForALesserStandby(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 2, "offsets.retention.minutes=525600", "transaction.max.timeout.ms=3600000"), newSite(t, 1)
	source.topic("orders", 1, []int32{1, 2})
	standby.follow(source, "")
	standby.expect("standby check", "only one broker.* offsets.retention.minutes is 525600 .* transaction.max.timeout.ms is 3600000 .* error: ")
	standby.expect("standby switch", "error: the switch is refused without --force")
	standby.expect("standby switch --force --dry-run", "The source fences itself.* Nothing was changed. ok$")
	source.write(source.application(), "orders", "still")
	source.topic("single", 1, []int32{2})
	standby.awaitRecordsOf(source)
	source.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	standby.await("standby status", "single-0: it has no leader at the source")
	source.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 2})
	standby.await("standby switch --force", "has taken over.* ok$")
	standby.expect("standby switch --dry-run --redirect false", "has taken over already.* ok$")
}

func TestStandbyComparesGroupsWithItsSource(t *testing.T) {
	longtest.Slow(t)
	source, standby, spare := newSite(t, 1, "offsets.topic.num.partitions=2"), newSite(t, 1), newSite(t, 1)
	source.topic("orders", 9, []int32{1})
	source.commit("billing", "orders", 4)
	standby.follow(source, "")
	standby.await("standby check", `partitions\. Nothing prevents a switch`)
	bypassCoordinator := func(partition int32, at time.Time) {
		source.must(source.application(kgo.ClientID("__admin_client")).ProduceSync(t.Context(), &kgo.Record{
			Topic: cluster.OffsetsTopic, Partition: partition, Timestamp: at,
			Key: records.EncodeOffsetKey("billing", cluster.TopicPartition{Topic: "orders"}), Value: records.EncodeOffset(&records.Offset{Offset: 7}),
		}).FirstErr())
	}
	home := cluster.InternalPartition("billing", 2)
	bypassCoordinator(home, time.Now())
	standby.awaitRecordsOf(source)
	standby.expect("standby switch", "error: .*billing is at offset 4 of orders-0 at the source, and would be at 7 here")
	bypassCoordinator(1-home, time.Now().Add(time.Minute))
	spare.expect("standby follow "+source.address(), "error: .*The source keeps group billing in partition")
}

func TestOneCommandRunsAtATime(t *testing.T) {
	longtest.Slow(t)
	source, second := newSite(t, 1), newSite(t, 1)
	source.topic("orders", 1, []int32{1})
	second.follow(source, "")
	client, err := admin.Connection{Servers: second.address()}.Connect(t.Output())
	second.must(err)
	defer client.Close()
	first := &standby{session: &session{Client: client, err: t.Output()}, pace: pace{limit: time.Minute, progress: t.Output()}}
	second.must(first.alone(t.Context(), func() error {
		for _, line := range []string{"switch", "switch --cancel", "failover --yes", "recopy --yes orders"} {
			second.expect("standby "+line, "error: another .* is changing this cluster")
		}
		return nil
	}))
	_, err = first.order(t.Context(), &plan.Order{Action: plan.Hold, Command: 1, Replaces: &plan.Lease{}}) // of a command that is then killed
	second.must(err)
	second.expect("standby switch", "an earlier command may still run.* ok$")
}

func TestARestoredEnsembleUndoesNoSwitch(t *testing.T) {
	longtest.Slow(t)
	source, standby := newSite(t, 1), newSite(t, 1)
	source.topic("orders", 1, []int32{1})
	standby.follow(source, "")
	ensemble, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: standby.ZooKeeper()})
	standby.must(err)
	defer ensemble.Close()
	backup := ensemble.Do(t.Context(), zkclient.GetData(registry.PathStandby, false))
	standby.expect("standby switch", " ok$")
	standby.write(standby.application(), "orders", "only here")

	standby.must(errors.Join(backup.Err, ensemble.Do(t.Context(), zkclient.SetData(registry.PathStandby, backup.Data, -1)).Err))
	standby.await("standby recopy --yes orders", "ensemble has forgotten.* nothing was deleted")
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.expect("standby status", "This cluster is active. It has taken over")
	if offset := standby.write(standby.application(), "orders", "next"); offset != 2 {
		t.Errorf("the next record has the offset %d", offset)
	}
}

func TestFollowAtAStartUndoesNoSwitch(t *testing.T) {
	source, standby := newSite(t, 1), newSite(t, 1)
	start := func() { standby.must(Follow(t.Context(), standby.address(), source.address(), t.Output())) }
	start()
	standby.await("standby status", "^This cluster follows.* It lags by")
	standby.expect("standby switch", " ok$")
	start()
	standby.expect("standby status", "^This cluster is active")
}

// acceptsFour is an address that answers the connections of two admin.Lines, and refuses later ones.
func acceptsFour(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		defer listener.Close()
		for range 4 {
			if conn, err := listener.Accept(); err == nil {
				go func() {
					defer conn.Close()
					_, _ = io.Copy(conn, conn) // until the other side closes
				}()
			}
		}
	}()
	return listener.Addr().String()
}
