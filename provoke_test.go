package understudy

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
)

// faulty starts three brokers with faults. Their topics have a replica on each.
func faulty(t *testing.T) *Cluster {
	t.Helper()
	return start(t, Config{Data: t.TempDir(), Brokers: 3, Faults: true, Properties: map[string]string{"default.replication.factor": "3"}})
}

func provoke(t *testing.T, cluster *Cluster, fault Fault) ProvokedFault {
	t.Helper()
	provoked, err := cluster.Provoke(t.Context(), fault)
	if err != nil {
		t.Fatal(err)
	}
	return provoked
}

func producer(t *testing.T, cluster *Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	options = append(options, kgo.AlwaysRetryEOF()) // a broker that fails can close a connection before its first answer
	return client(t, append(options, kgo.SeedBrokers(cluster.Kafka()...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"), kgo.MetadataMinAge(10*time.Millisecond))...)
}

func produce(t *testing.T, producer *kgo.Client, value string) {
	t.Helper()
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func heal(t *testing.T, cluster *Cluster) {
	t.Helper()
	if err := cluster.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// A copied server.properties has an id. The only broker is number 1 all the same.
func TestFaultsWithAnotherBrokerID(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Faults: true, Properties: map[string]string{"broker.id": "0"}})
	provoke(t, cluster, Fault{Kind: Kill, Broker: 1})
	provoke(t, cluster, Fault{Kind: Restart, Broker: 1})
	produce(t, producer(t, cluster), "first")
}

// Whatever happens to the leader, the producer continues, and no record is lost or doubled.
func TestProvokedFailuresOfLeaders(t *testing.T) {
	longtest.Slow(t)
	cluster := faulty(t)
	one := producer(t, cluster)
	produce(t, one, "first")
	leader := Fault{Topic: "orders"}
	for _, kind := range []FaultKind{Kill, Restart, ExpireSession, MoveLeader} {
		leader.Kind = kind
		provoked := provoke(t, cluster, leader)
		if provoked.Done != 1 || provoked.Broker == 0 || len(provoked.Did) != 1 {
			t.Errorf("%+v", provoked)
		}
		produce(t, one, string(kind))
		heal(t, cluster)
	}
	provoke(t, cluster, Fault{Kind: FullDisk, Topic: "orders"})
	produce(t, one, "full disk")
	if happened := cluster.Faults(); len(happened) != 1 || happened[0].Done != 1 {
		t.Errorf("%+v", happened)
	}
	reader := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var read []string
	for len(read) < 6 {
		for _, record := range reader.PollFetches(t.Context()).Records() {
			read = append(read, string(record.Value))
		}
	}
	if got := strings.Join(read, ","); got != "first,kill,restart,expire-session,move-leader,full disk" {
		t.Errorf("read %s", got)
	}
}

// The brokers have Kafka's sessions. The fault itself ends that of one of two.
func TestPauseOfOneOfTwo(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Faults: true})
	session := cluster.brokers[1].Session()
	if session.Timeout != 18*time.Second {
		t.Errorf("the session lasts for %v", session.Timeout)
	}
	provoke(t, cluster, Fault{Kind: Pause, Broker: 2})
	cluster.expireUnlessWitnessed(cluster.brokers[1], nil)
	if _, lives := cluster.member.Load().Password(session.ID); lives {
		t.Error("the session lives")
	}
}

// A paused leader keeps its connections and accepts new ones, but answers nothing. When it resumes,
// it must not lead any more.
func TestPausedLeader(t *testing.T) {
	longtest.Slow(t)
	cluster := faulty(t)
	one := producer(t, cluster, kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second))
	produce(t, one, "before")
	paused := provoke(t, cluster, Fault{Kind: Pause, Topic: "orders"}).Broker
	if _, err := cluster.Provoke(t.Context(), Fault{Kind: Pause, Broker: paused}); err == nil {
		t.Error("a paused broker was paused")
	}
	provoke(t, cluster, Fault{Kind: ExpireSession, Broker: paused})
	produce(t, one, "during")
	provoke(t, cluster, Fault{Kind: Resume, Broker: paused})
	produce(t, one, "after")
	provoke(t, cluster, Fault{Kind: Pause, Broker: paused})
	provoke(t, cluster, Fault{Kind: Kill, Broker: paused})
	heal(t, cluster)
	provoke(t, cluster, Fault{Kind: Pause, Broker: paused}) // the cluster can stop nevertheless
}

func TestProvokedEndOfTransaction(t *testing.T) {
	longtest.Slow(t)
	cluster := faulty(t)
	one := producer(t, cluster, kgo.TransactionalID("payments"))
	if err := one.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(t, one, "lost")
	provoke(t, cluster, Fault{Kind: ExpireTransaction, TransactionalID: "payments"})
	if _, err := cluster.Provoke(t.Context(), Fault{Kind: ExpireTransaction, TransactionalID: "payments"}); err == nil {
		t.Error("a transaction that has ended was ended")
	}
	if err := one.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("the commit returned %v", err)
	}
}

// The broker may still be on its way down when Heal begins.
func TestHealAfterFullDisk(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Faults: true})
	one := producer(t, cluster, kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	produce(t, one, "before")
	provoke(t, cluster, Fault{Kind: FullDisk})
	written := make(chan error, 1)
	one.Produce(t.Context(), kgo.StringRecord("during"), func(_ *kgo.Record, err error) { written <- err })
	for !cluster.faults.brokers[1].DiskFailed() {
		runtime.Gosched()
	}
	heal(t, cluster)
	if err := <-written; err != nil {
		t.Error(err)
	}
}

func TestBadFaults(t *testing.T) {
	cluster := start(t, Config{Data: t.TempDir(), Faults: true})
	for _, test := range []struct {
		fault Fault
		want  string
	}{
		{Fault{}, "expire-session"},
		{Fault{Kind: "explode"}, `"explode"`},
		{Fault{Kind: Kill}, "give a broker"},
		{Fault{Kind: Resume}, "give a broker"},
		{Fault{Kind: Kill, Broker: 2}, "1 to 1"},
		{Fault{Kind: Kill, Broker: -1}, "1 to 1"},
		{Fault{Kind: Kill, Broker: 1, Topic: "orders"}, "either"},
		{Fault{Kind: Kill, Topic: "missing"}, "missing-0"},
		{Fault{Kind: Kill, Broker: 1, Client: "a"}, "has no client"},
		{Fault{Kind: Kill, Broker: 1, Partition: 2}, "give a topic"},
		{Fault{Kind: Resume, Broker: 1}, "not paused"},
		{Fault{Kind: MoveLeader}, "topic"},
		{Fault{Kind: ExpireSession, Session: "mine"}, `"mine"`},
		{Fault{Kind: ExpireSession, Session: "0x7"}, "0x7"},
		{Fault{Kind: ExpireTransaction}, "transactionalId"},
		{Fault{Kind: ExpireTransaction, TransactionalID: "x"}, "no open transaction"},
		{Fault{Kind: Delay}, "delayMs"},
		{Fault{Kind: Delay, Delay: 2 * time.Hour}, "delayMs"},
		{Fault{Kind: Drop, Request: "Products"}, "Produce"},
		{Fault{Kind: Drop, Request: "LeaderAndIsr"}, "clients"},
		{Fault{Kind: Drop, Count: -1}, "count"},
		{Fault{Kind: Refuse}, "NOT_ENOUGH_REPLICAS"},
		{Fault{Kind: Refuse, Error: "0"}, `"0"`},
		{Fault{Kind: Drop, Broker: 9}, "1 to 1"},
	} {
		if _, err := cluster.Provoke(t.Context(), test.fault); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: %v does not say %q", test.fault, err, test.want)
		}
	}
	if happened := cluster.Faults(); len(happened) != 0 {
		t.Errorf("%+v", happened)
	}
	calm := start(t, Config{Data: t.TempDir()})
	if _, err := calm.Provoke(t.Context(), Fault{Kind: Kill, Broker: 1}); err == nil || !strings.Contains(err.Error(), "Config.Faults") {
		t.Error(err)
	}
}
