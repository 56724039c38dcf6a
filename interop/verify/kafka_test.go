package verify

import (
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// brokerProperties suit three Apache brokers on one machine; ours take them, too.
var brokerProperties = map[string]string{
	"inter.broker.protocol.version":            "3.9",
	"zookeeper.session.timeout.ms":             "4000", // Apache's brokers notice a death by the session alone
	"transaction.state.log.replication.factor": "3",
	"transaction.state.log.min.isr":            "1",
	"log.cleaner.dedupe.buffer.size":           "4194304", // Kafka's default is more than our heap
	"auto.leader.rebalance.enable":             "false",
}

// TestKafkaUnderKills kills and restarts a broker.
func TestKafkaUnderKills(t *testing.T) {
	t.Parallel()
	for _, kind := range []kind{apache, ours} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			f := servers(t, kind, 1, brokerProperties, nil)
			start(t, f.Members...)
			start(t, f.Brokers...)
			r := launch(t, "kafka", strings.Join(f.Bootstrap(), ","), "--transactions", "--duration", "10m", "--min-insync-replicas", "2", "--out", t.TempDir())
			if rounds(t) == 1 {
				r.kill(t, f.Brokers[0])
			} else {
				r.strike(t, f.Brokers...)
			}
			r.finish(t)
			r.expectTransactions(t)
		})
	}
}

// TestKafka4UnderKills kills one of three KRaft nodes, because Apache Kafka 4 has no ZooKeeper
// mode.
func TestKafka4UnderKills(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	nodes, bootstrap := foreign.KRaft(harness.Limited(t), t, 3)
	r := launch(t, "kafka", bootstrap, "--transactions", "--duration", "10m", "--min-insync-replicas", "2", "--out", t.TempDir())
	r.work(t)
	nodes[0].Kill()
	r.finish(t)
	r.expectTransactions(t)
}

// expectTransactions is for a run that has found nothing wrong in some transactions.
func (r *run) expectTransactions(t *testing.T) {
	t.Helper()
	if report := r.expect(t, 0); !regexp.MustCompile(`(?m)^ *[1-9]\d*  transactions committed$`).MatchString(report) {
		t.Error("no transaction was committed")
	}
}
