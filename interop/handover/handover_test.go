package handover

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

var rounds = flag.Int("rounds", 100, "how many restarts and elections")

const (
	brokers    = 4
	partitions = 8

	replicated = "replicated"
	single     = "single" // its partitions stay on a broker that stops, and share their connections with the others
)

var topics = []string{replicated, single}

// Each round restarts a broker and elects the preferred leaders. Every third one first moves the partitions.
func TestPlannedHandoversDoubleNothing(t *testing.T) {
	longtest.Require(t)
	f := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: brokers, ManualTimes: true, BrokerProperties: map[string]string{
		"auto.leader.rebalance.enable":  "false",
		"understudy.silence.timeout.ms": "10000", // a busy machine must not add failovers
	}})
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.MetadataMinAge(10*time.Millisecond)))
	harness.CreateTopics(t, admin, partitions, 3, map[string]*string{"min.insync.replicas": new("2")}, replicated)
	harness.CreateTopics(t, admin, partitions, 1, nil, single)

	producers := startProducers(t, f.Bootstrap())
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for _, p := range producers {
		writers.Go(func() { p.write(stop) })
	}
	for round := range *rounds {
		awaitAnswers(t, producers)
		broker := f.Brokers[round%brokers]
		harness.Stop(t, broker)
		harness.Start(t, broker)
		awaitISRs(t, admin)
		if round%3 == 2 {
			reassign(t, admin, round%2 == 0)
		}
		electPreferred(t, admin)
		t.Logf("round %d", round+1)
	}
	close(stop)
	writers.Wait()
	awaitAnswers(t, producers)
	compare(t, producers, readAll(t, admin, f.Bootstrap()))
}

// awaitAnswers waits until each producer has had as many as it has sent records by now.
func awaitAnswers(t *testing.T, producers []*producer) {
	var wanted []int
	for _, p := range producers {
		sent, _ := p.counts()
		wanted = append(wanted, max(sent, 1))
	}
	for i, p := range producers {
		harness.Until(t, p.name, func() error {
			if _, settled := p.counts(); settled < wanted[i] {
				return fmt.Errorf("%d of %d records are answered", settled, wanted[i])
			}
			return nil
		})
	}
}

// awaitISRs returns the replicated partitions when all their replicas are in sync, and none moves.
func awaitISRs(t *testing.T, admin *kadm.Client) (details kadm.PartitionDetails) {
	harness.Until(t, "the ISRs", func() error {
		listed, err := admin.Metadata(harness.Limited(t), replicated)
		details = listed.Topics[replicated].Partitions
		for number := range int32(partitions) {
			if p := details[number]; err != nil || len(p.Replicas) != 3 || len(p.ISR) != 3 {
				return fmt.Errorf("%+v: %w", p, err)
			}
		}
		return nil
	})
	return details
}

// reassign takes the first replica of each partition away. It becomes the last one, or another broker does.
func reassign(t *testing.T, admin *kadm.Client, toAnother bool) {
	var moves kadm.AlterPartitionAssignmentsReq
	for number, p := range awaitISRs(t, admin) {
		last := p.Replicas[0]
		for toAnother && slices.Contains(p.Replicas, last) {
			last = last%brokers + 1
		}
		moves.Assign(replicated, number, append(slices.Clone(p.Replicas[1:]), last))
	}
	harness.Until(t, "the reassignment", func() error {
		answers, err := admin.AlterPartitionAssignments(harness.Limited(t), moves)
		return errors.Join(err, answers.Error())
	})
	harness.Until(t, "the end of the reassignment", func() error {
		for number, p := range awaitISRs(t, admin) {
			if !slices.Equal(p.Replicas, moves[replicated][number]) {
				return fmt.Errorf("%+v", p)
			}
		}
		return nil
	})
}

func electPreferred(t *testing.T, admin *kadm.Client) {
	var all kadm.TopicsSet
	for number := range int32(partitions) {
		all.Add(replicated, number)
	}
	harness.Until(t, "the election", func() error {
		results, err := admin.ElectLeaders(harness.Limited(t), kadm.ElectPreferredReplica, all)
		for _, result := range results[replicated] {
			if !errors.Is(result.Err, kerr.ElectionNotNeeded) {
				err = errors.Join(err, result.Err)
			}
		}
		return err
	})
}

// readAll returns how often each value is stored.
func readAll(t *testing.T, admin *kadm.Client, servers []string) map[string]int {
	client := harness.Client(t, kgo.SeedBrokers(servers...), kgo.ConsumeTopics(topics...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for number := range int32(partitions) { // commits the last records with acks=1
		harness.Produce(t, client, &kgo.Record{Topic: replicated, Partition: number})
	}
	ends, err := admin.ListEndOffsets(harness.Limited(t), topics...)
	must.NoError(t, errors.Join(err, ends.Error()))
	total := 0
	ends.Each(func(end kadm.ListedOffset) { total += int(end.Offset) })
	copies := map[string]int{}
	for _, record := range harness.Consume(t, client, total) {
		copies[string(record.Value)]++
	}
	return copies
}

// compare allows a producer to give some records up: sarama does while a single replica is away.
func compare(t *testing.T, producers []*producer, copies map[string]int) {
	for _, p := range producers {
		var lost, doubled []string
		failures, acknowledged := map[string]int{}, 0
		for value, err := range p.fates {
			if err != nil {
				failures[err.Error()]++
			} else {
				acknowledged++
			}
			if copies[value] == 0 && err == nil {
				lost = append(lost, value)
			} else if copies[value] > 1 {
				doubled = append(doubled, value)
			}
		}
		t.Logf("%s: %d of %d acknowledged, %d lost, %d doubled; given up: %v", p.name, acknowledged, p.sent, len(lost), len(doubled), failures)
		if len(lost) > 0 || len(doubled) > 0 || acknowledged < p.sent/2 {
			t.Errorf("lost: %s\ndoubled: %s", harness.Clip(strings.Join(lost, " ")), harness.Clip(strings.Join(doubled, " ")))
		}
	}
}
