package upgrade

import (
	"bytes"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

const segmentRecordsMax = 32

var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

func TestRollingUpgradeAndBack(t *testing.T) { upgradeAndBack(t, "83799751") }

func TestUpgradeOfTheFirstRelease(t *testing.T) { upgradeAndBack(t, "d1154f43") }

func TestUpgradeOfALaterCommit(t *testing.T) { upgradeAndBack(t, "5c80a66a") }

// upgradeAndBack lets each version delete and replace the other's files, which must neither look like damage nor
// bring records back.
func upgradeAndBack(t *testing.T, commit string) {
	earlier, today := fleet.Understudy(foreign.Earlier(t, commit), ""), fleet.Understudy(program, "")
	s := newSite(t, earlier)
	stop := func(node *fleet.Node) { harness.Stop(t, node) }
	s.age()
	s.roll(today, stop)
	s.roll(earlier, stop)
	s.roll(today, (*fleet.Node).Kill)

	for _, broker := range s.Brokers {
		alarms := regexp.MustCompile(`.*(damaged|missing segment|no replica has|committed records are truncated|confirm this broker's clock).*`)
		if line := alarms.FindString(harness.ReadFile(t, broker.LogFile())); line != "" {
			t.Errorf("%s logs %s", broker.Name, line)
		}
	}
	t.Log(harness.CombinedOutput(t, exec.CommandContext(t.Context(), program, "doctor", strings.Join(s.Bootstrap(), ","))))
	t.Logf("%d rounds of records, %d transactions", s.rounds.Load(), s.transactions.Load())
}

type site struct {
	*fleet.Fleet
	*load
	t            *testing.T
	admin        *kadm.Client
	deletedBelow int64
}

func newSite(t *testing.T, version *fleet.Program) *site {
	s := &site{t: t, Fleet: harness.StartFleet(t, fleet.Options{Program: version, ManualTimes: true, BrokerProperties: map[string]string{
		"min.insync.replicas": "2", "log.segment.bytes": "2000", "log.segment.delete.delay.ms": "0", "log.retention.check.interval.ms": "500",
		"log.initial.task.delay.ms": "500",
		"log.cleaner.backoff.ms":    "500", "log.cleaner.min.cleanable.ratio": "0.01", "group.initial.rebalance.delay.ms": "0",

		"offsets.topic.num.partitions": "1", "offsets.topic.segment.bytes": "20000",
		"transaction.state.log.num.partitions": "1", "transaction.state.log.segment.bytes": "20000",

		"remote.log.storage.system.enable": "true", "rsm.config.dir": t.TempDir(), "remote.log.manager.task.interval.ms": "500",
		"remote.log.storage.manager.class.name":                "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	}})}
	s.admin = kadm.NewClient(harness.Client(t, s.brokers(), kgo.MetadataMinAge(pace)))
	harness.CreateTopics(t, s.admin, 1, 3, nil, "kept", "deleted", "debit", "credit", "expired", "table", "tiered")
	// A broker of 83799751 misses the settings of a topic's creation if its coordinator lags.
	harness.ConfigureTopics(t, s.admin, map[string]string{"retention.ms": "2000"}, "expired")
	harness.ConfigureTopics(t, s.admin, map[string]string{"cleanup.policy": "compact"}, "table")
	harness.ConfigureTopics(t, s.admin, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1000"}, "tiered")
	s.load = startLoad(t, s.brokers())
	s.settle()
	return s
}

func (s *site) brokers() kgo.Opt { return kgo.SeedBrokers(s.Bootstrap()...) }

// roll replaces one server at a time, in the order of docs/upgrade.md.
func (s *site) roll(to *fleet.Program, end func(*fleet.Node)) {
	for _, node := range slices.Concat(s.Members, s.Brokers) {
		s.t.Logf("%s gets %s", node.Name, to.Command("", "")[0])
		end(node)
		s.awaitProgress(s.t)
		node.Use(to)
		harness.Start(s.t, node)
		s.settle()
		if slices.Contains(s.Brokers, node) {
			s.verify()
			s.age()
		}
	}
	s.verify()
}

func (s *site) settle() {
	s.awaitProgress(s.t)
	harness.Until(s.t, "all replicas are in sync", func() error {
		topics, err := s.admin.ListTopicsWithInternal(s.t.Context())
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(s.Brokers) {
				err = fmt.Errorf("%s has %v", p.Topic, p.ISR)
			}
		})
		return err
	})
}

// age returns when every broker has deleted, tiered and compacted the segments that it has now.
func (s *site) age() {
	now := s.rounds.Load()
	s.awaitGone(now, "expired", "tiered", "table")
	for s.rounds.Load() < now+segmentRecordsMax {
		s.awaitProgress(s.t)
	}
	s.deletedBelow = s.rounds.Load() - 1
	harness.Until(s.t, "records are deleted", func() error {
		answers, err := s.admin.DeleteRecords(s.t.Context(), kadm.OffsetsList{{Topic: "deleted", At: s.deletedBelow}}.Offsets())
		if err != nil {
			return err
		}
		return answers.Error()
	})
	s.awaitGone(now, "deleted")
}

// awaitGone waits until no replica's files have a value below a number.
func (s *site) awaitGone(below int64, topics ...string) {
	for _, broker := range s.Brokers {
		for _, topic := range topics {
			harness.Until(s.t, "old records leave "+filepath.Join(broker.DataDir(), topic), func() error {
				if s.t.Failed() {
					s.t.FailNow()
				}
				content, err := broker.Records(topic, 0)
				if err != nil {
					return err
				}
				return noValueBelow(content, below)
			})
		}
	}
}

func noValueBelow(batches []byte, below int64) error {
	for batch, err := range record.All(batches) {
		if err != nil {
			return err
		}
		for r, err := range batch.Records(1 << 20) {
			if err != nil {
				return err
			}
			if n, err := strconv.ParseInt(string(r.Value), 10, 64); err == nil && n < below {
				return fmt.Errorf("it still has %d", n)
			}
		}
	}
	return nil
}

// verify compares the topics with what the clients were told.
func (s *site) verify() {
	s.pause.Lock()
	defer s.pause.Unlock()
	rounds := s.rounds.Load()
	s.expect("kept", numbers(0, rounds))
	s.expect("tiered", numbers(0, rounds))
	s.expect("deleted", numbers(s.deletedBelow, rounds))
	committed := slices.DeleteFunc(numbers(0, s.transactions.Load()), func(n int64) bool { return !commits(n) })
	s.expect("debit", committed)
	s.expect("credit", committed)

	table := map[string]int64{}
	for _, r := range s.read("table", func(r *kgo.Record) bool { return r.Offset == 2*rounds-1 }) {
		if r.Value == nil {
			delete(table, string(r.Key))
		} else {
			table[string(r.Key)] = s.numberOf(r)
		}
	}
	if got := slices.Sorted(maps.Values(table)); !slices.Equal(got, numbers(rounds-liveKeys, rounds)) {
		s.t.Fatalf("after %d rounds, the table has %v", rounds, got)
	}
	harness.Until(s.t, "the replicas are equal", func() error {
		first, err := s.Brokers[0].Records("kept", 0)
		must.NoError(s.t, err)
		return s.Brokers.Each(func(broker *fleet.Node) error {
			content, err := broker.Records("kept", 0)
			if err == nil && !bytes.Equal(content, first) {
				return fmt.Errorf("%s differs", broker.Name)
			}
			return err
		})
	})
}

func numbers(from, next int64) (all []int64) {
	for n := from; n < next; n++ {
		all = append(all, n)
	}
	return all
}

func (s *site) numberOf(r *kgo.Record) int64 {
	n, err := strconv.ParseInt(string(r.Value), 10, 64)
	must.NoError(s.t, err)
	return n
}

func (s *site) expect(topic string, want []int64) {
	var got []int64
	for _, r := range s.read(topic, func(r *kgo.Record) bool { return s.numberOf(r) == want[len(want)-1] }) {
		got = append(got, s.numberOf(r))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s has %v, not %v", topic, got, want)
	}
}

// read returns the committed records of a topic, from its start.
func (s *site) read(topic string, isLast func(*kgo.Record) bool) (records []*kgo.Record) {
	client := harness.Client(s.t, s.brokers(), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for !slices.ContainsFunc(records, isLast) {
		records = append(records, harness.Consume(s.t, client, 1)...)
	}
	return records
}
