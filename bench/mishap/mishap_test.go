package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/bench/rig"
)

func TestSchedulesRepeatAndCanBePlayed(t *testing.T) {
	schedules := slices.Clone(named)
	for seed := range uint64(2000) {
		schedules = append(schedules, generate(seed))
	}
	for _, s := range schedules {
		if again, err := find(s.name); err != nil || again.String() != s.String() {
			t.Fatalf("%s is %v, and then %v: %v", s.name, s, again, err)
		}
		if s.steps[len(s.steps)-1].Action != rig.Settle {
			t.Fatalf("%s does not end with a settle: %v", s.name, s)
		}
		var down, silent []rig.Server
		for _, each := range s.steps {
			running := without(each.Servers, down...)
			valid := len(each.Servers) > 0 && len(without(each.Servers, s.servers()...)) == 0
			switch each.Action {
			case rig.Settle:
				valid = s.survives(down...) && len(without(silent, down...)) == 0
			case rig.Start:
				valid = valid && len(running) == 0
			case rig.Stop, rig.Kill, rig.PowerOff:
				valid = valid && len(running) == len(each.Servers)
			case rig.Heal:
				valid, silent = len(without(each.Servers, silent...)) == 0, without(silent, each.Servers...)
			case burst, narrow:
				valid = valid && len(brokersIn(running)) == 1
			case handOver, restartProxy, replaceApplications:
				valid = true
			}
			if silences(each) {
				valid, silent = valid && len(without(each.Servers, silent...)) == len(each.Servers), slices.Concat(silent, each.Servers)
			}
			if !valid {
				t.Fatalf("%s: %q is impossible in %v", s.name, each, s)
			}
			down = downAfter(each, down)
		}
	}
}

func TestSeedsThatHaveFailedKeepTheirSchedules(t *testing.T) {
	for name, want := range map[string]string{
		"768929824": "brokers 4, members 1, replicas 3, min.insync 2, flushed true, no authorizer, " +
			"[librdkafka-acks1 librdkafka-acks0]: cut b1 b2 b3 b4, 1.5s; heal b1 b2 b3 b4; settle",
		"771068": "brokers 3, members 1, replicas 2, min.insync 1, flushed false, no authorizer, " +
			"[franz-go librdkafka-acks0]: stop z1; cut b3, 1.5s; heal b3; start z1; settle",
		"320724419": "brokers 2, members 1, replicas 2, min.insync 1, flushed false, no authorizer, " +
			"[librdkafka-acks1 librdkafka-acks0]: separate z1, 3s; heal z1; settle",
		"320724461": "brokers 5, members 1, replicas 1, min.insync 1, flushed false, only ClusterAction, " +
			"[librdkafka sarama]: kill b5; cut b3, 5s; heal b3; start b5; settle",
	} {
		if s, err := find(name); err != nil || s.String() != want {
			t.Errorf("%s is %v: %v", name, s, err)
		}
	}
}

func TestAHundredSeedsHaveEveryTrait(t *testing.T) {
	var all strings.Builder
	for seed := range uint64(100) {
		all.WriteString(generate(seed).String())
	}
	for _, trait := range []string{
		"java]", javaAcks1.name, javaTransactions.name, franzTransactions.name, javaGroup.name, franzGroup.name,
		"TLS", "limited", "throttled", "compacted", "unclean", "burst", "narrow", ", 15s",
	} {
		if !strings.Contains(all.String(), trait) {
			t.Errorf("no schedule has %q", trait)
		}
	}
}

func TestNecessaryPause(t *testing.T) {
	for _, c := range []struct {
		seconds float64
		steps   []rig.Step
	}{
		{0, []rig.Step{do(rig.Kill, 4000, b1), do(rig.Start, 0, b1)}},
		{0, []rig.Step{do(rig.Kill, 4000, z1), do(rig.Start, 0, z1)}},
		{4, []rig.Step{do(rig.Kill, 4000, b1, z1), do(rig.Start, 0, b1, z1)}},
		{5, []rig.Step{do(rig.Stop, 1000, b1), do(rig.Stop, 2000, b2), do(rig.Start, 3000, b1), do(rig.Start, 0, b2)}},
		{6, []rig.Step{do(rig.Cut, 3000, b1), do(rig.Heal, 0, b1), do(rig.Settle, 0), do(rig.Freeze, 5000, b2), do(rig.Heal, 0, b2)}},
	} {
		s := &schedule{brokers: 3, members: 1, replicas: 3, minInsync: 2, steps: c.steps}
		if got := s.necessaryPause(); got.Seconds() != c.seconds {
			t.Errorf("%v: %v, want %v s", c.steps, got, c.seconds)
		}
	}
}

func atSecond(seconds float64) time.Time { return time.UnixMilli(int64(seconds * 1000)) }

// lasting returns the history of a fault from second 10 to 12.
func lasting(fault rig.Step) []rig.Event {
	return []rig.Event{{Step: fault, Began: atSecond(10), Done: atSecond(10.1)}, {Step: do(rig.Heal, 0, fault.Servers...), Done: atSecond(12)}}
}

func TestOnlyAFaultOfTheLeaderOrOfMostBrokersExcusesDoubles(t *testing.T) {
	tp := topicPartition{"topic", 0}
	for _, c := range []struct {
		fault          rig.Step
		replicas, want int
	}{
		{do(rig.Hang, 0, b1), 3, 1},
		{do(rig.Hang, 0, b1), 1, 0},
		{do(rig.Freeze, 0, b2, b3), 3, 1},
		{do(rig.Freeze, 0, b2), 3, 0},
		{do(rig.Separate, 0, z1), 3, 0},
	} {
		if got := (&schedule{brokers: 3, replicas: c.replicas}).unsteady(lasting(c.fault), &leaders{}, tp); len(got) != c.want {
			t.Errorf("%v with %d replicas: got %v, want %d spans", c.fault, c.replicas, got, c.want)
		}
	}
}

// Broker 1 is the first leader.
func TestIsolations(t *testing.T) {
	tp := topicPartition{"topic", 0}
	movedBefore, replaced := []term{{b2, 1, atSecond(5)}}, []term{{b2, 1, atSecond(11)}}
	from := atSecond(10).Add(-inFlight)
	untilHealed, untilRetry := []span{{from, atSecond(12).Add(inFlight)}}, []span{{from, atSecond(14).Add(inFlight)}}
	for _, c := range []struct {
		fault rig.Step
		terms []term
		want  []span
	}{
		{do(rig.Cut, 0, b1), nil, untilRetry},
		{do(rig.Cut, 0, b1), movedBefore, nil},
		{do(rig.Cut, 0, b2), nil, nil},
		{do(rig.Cut, 0, b2), movedBefore, untilRetry},
		{do(rig.Separate, 0, b1, z1), nil, untilRetry},
		{do(rig.Separate, 0, b1), replaced, untilHealed},
		{do(rig.Separate, 0, b2, b3), nil, untilRetry},
		{do(rig.Separate, 0, b1, b2), nil, nil},
		{do(rig.Separate, 0, z1), nil, nil},
		{do(rig.Hang, 0, b1), nil, nil},
		{do(rig.Freeze, 0, b1), replaced, untilHealed},
		{do(rig.Stop, 0, b1), replaced, nil},
	} {
		history := lasting(c.fault)
		l := &leaders{terms: map[topicPartition][]term{tp: c.terms}}
		if got := (&schedule{brokers: 3}).isolations(history, l, tp); !slices.Equal(got, c.want) {
			t.Errorf("%v with the leaders %v: got %v, want %v", c.fault, c.terms, got, c.want)
		}
	}
}

func TestANewEpochAloneIsNoChangeOfTheLeader(t *testing.T) {
	tp := topicPartition{"topic", 0}
	terms := []term{{b1, 1, atSecond(1)}, {b2, 2, atSecond(5)}, {b2, 3, atSecond(7)}, {b1, 4, atSecond(9)}}
	l := &leaders{terms: map[topicPartition][]term{tp: terms}}
	want := []span{{atSecond(4.5), atSecond(5.5)}, {atSecond(8.5), atSecond(9.5)}}
	if got := l.changes(tp); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
