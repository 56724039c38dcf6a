//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// protectedAccident has brokers that need a login, and a shell whose $profile has it. The program is not on the PATH.
func protectedAccident(t *testing.T) (*accident, *shell) {
	t.Parallel()
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="test"`
	a, sh := &accident{t: t}, newShell(t, "")
	a.Cluster = startServers(t, understudy.Config{Brokers: 3, Faults: true, Properties: map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"sasl.mechanism.inter.broker.protocol": "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config": login + ` user_a="test";`,
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "offsets.topic.replication.factor": "3",
		"auto.leader.rebalance.enable": "false", "controlled.shutdown.enable": "false", "zookeeper.session.timeout.ms": "40000",
	}})
	a.profile = filepath.Join(sh.dir, "Ann's prod.properties")
	a.must(os.WriteFile(a.profile, []byte("bootstrap.servers="+a.Kafka()[0]+
		"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+login+";"), 0o600))
	sh.env, a.client = append(sh.env, "profile="+a.profile, "PATH=/nowhere"), a.connect()
	return a, sh
}

// remedy waits until doctor prints a command with some words, and returns it.
func (sh *shell) remedy(words string) (command string) {
	sh.t.Helper()
	until(sh.t, "doctor prints no command with "+words, func() (string, bool) {
		text := sh.run(`./understudy doctor "$profile" || true`)
		for line := range strings.Lines(text) {
			if command = strings.TrimSpace(line); strings.HasPrefix(command, "./understudy ") && strings.Contains(command, words) {
				return text, true
			}
		}
		return text, false
	})
	return command
}

func (sh *shell) expect(line, part string) {
	sh.t.Helper()
	if got := sh.run(line); !strings.Contains(got, part) {
		sh.t.Errorf("%s\ngot %q, want %q", line, got, part)
	}
}

func TestRemediesRunAsPrinted(t *testing.T) {
	longtest.Slow(t)
	a, sh := protectedAccident(t)
	a.topic("t", 1, 2)
	a.write(a.client, "t", 10)
	sh.run(`./understudy config set -c "$profile" broker/3 'cordoned.log.dirs=*'`)
	sh.expect(sh.remedy("config unset"), "Changed")
	sh.run(`./understudy config set -c "$profile" topic/t min.insync.replicas=2 leader.replication.throttled.replicas=0:1`)
	sh.expect(sh.remedy("--topic t --add-config"), "Completed")
	sh.run(sh.remedy("partition wait"))

	const odd = `-it's \'$(exit); "odd"`
	a.commit(odd, "t", 99)
	sh.expect(sh.remedy("--describe"), odd)
	a.commit(odd, "t", 1)
	_, err := a.client.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 5}}})
	a.must(err)
	sh.expect(sh.remedy("group delete"), odd)

	importer := a.connect(kgo.TransactionalID(odd), kgo.TransactionTimeout(15*time.Minute))
	a.must(importer.Requests.BeginTransaction())
	a.write(importer, "t", 1)
	sh.expect(sh.remedy("kafka-transactions"), "Ongoing")
	nameless := doctor.CheckTransactions(&admin.ClusterState{Servers: a.Kafka()[0], Profile: a.profile}, []admin.OpenTransaction{{Topic: "t"}}, time.Now(), 0)
	sh.expect("./"+nameless[0].Command, "ProducerId")
	_, err = admin.Move(t.Context(), a.client, admin.Assignment{{Topic: "t"}: {2, 1}})
	a.must(err)
	sh.expect(sh.remedy("preferred"), "t-0")
}

func TestKeptRecordsAreSentAgain(t *testing.T) {
	longtest.Require(t)
	a, sh := protectedAccident(t)
	a.loseTheLastInSync()
	election := sh.remedy("unclean")
	until(t, "no leader is elected", func() (string, bool) { // the controller may not have seen broker 3 yet
		out, err := sh.command(election).CombinedOutput()
		return string(out), err == nil
	})
	a.awaitLeader("pair", 3, 1)
	sh.expect(sh.remedy("explain"), "pair-0")
	a.must(a.StartBroker(t.Context(), 2))
	sh.run(sh.remedy("kafka-dump-log") + ` | ./understudy produce pair --json -c "$profile"`)
	if left := a.left("pair"); left != 1100 {
		t.Errorf("%d of 1100 records are there", left)
	}
}
