package main

import (
	"slices"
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
				valid, silent = slices.Equal(silent, each.Servers), nil
			}
			if each.Action == rig.PowerOff || slices.Contains(glitches, each.Action) {
				valid, silent = valid && silent == nil, each.Servers
			}
			if !valid {
				t.Fatalf("%s: %q is impossible in %v", s.name, each, s)
			}
			down = downAfter(each, down)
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

func TestTally(t *testing.T) {
	l := newLoad("topic", 2)
	for second := range 5 {
		l.sendRound(atSecond(float64(second)), func(_ int32, value string) {
			if value != valueOf(1, 4) {
				l.answered(value, value != valueOf(1, 3))
			}
		})
	}
	for partition, c := range []struct {
		stored []int
		want   tally
	}{
		{[]int{0, 2, 1, 2, 3, 4}, tally{Acknowledged: 5, Doubled: 1, Reordered: 1}},
		{[]int{0, 9}, tally{Acknowledged: 3, Refused: 1, Lost: 2, Corrupted: 1, KeptAside: 1, Leaderless: 1}},
	} {
		for offset, number := range c.stored {
			l.ledgers[partition].Read(number, []byte(valueOf(partition, number)), int32(partition), int64(offset))
		}
		aside := []byte("x" + valueOf(1, 1) + valueOf(1, 3) + valueOf(0, 2))
		if got := l.tally(partition, aside, []span{{atSecond(1.5), atSecond(9)}}); got != c.want {
			t.Errorf("partition %d: got %+v, want %+v", partition, got, c.want)
		}
	}
}

// Each fault lasts from second 10 to 12. Broker 1 is the first leader.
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
		history := []rig.Event{{Step: c.fault, Began: atSecond(10)}, {Step: rig.On(rig.Heal), Done: atSecond(12)}}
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

func TestVerdicts(t *testing.T) {
	with := func(t tally) *outcome {
		return &outcome{Clients: map[string][]tally{librdkafkaDefaults.name: {t}, librdkafkaAcks1.name: {t}, franzDefaults.name: {t}}}
	}
	acks0 := func(t tally) *outcome { return &outcome{Clients: map[string][]tally{librdkafkaAcks0.name: {t}}} }
	perfect, broken, stuck := with(tally{}), &outcome{Error: "no disk"}, &outcome{Stuck: "no leader"}
	for i, c := range []struct {
		schedule     string
		ours, apache *outcome
		want         grade
	}{
		{"uplink", perfect, nil, flawless},
		{"uplink", broken, nil, undecided},
		{"uplink", perfect, broken, undecided},
		{"uplink", stuck, perfect, worse},
		{"uplink", stuck, stuck, undecided},
		{"uplink", with(tally{Lost: 9}), stuck, undecided},
		{"uplink", &outcome{Damage: []string{"a znode is lost"}}, stuck, worse},
		{"uplink", with(tally{Lost: 2, KeptAside: 2, Moved: true}), perfect, excepted},
		{"uplink", with(tally{Lost: 2, KeptAside: 1, Moved: true}), perfect, worse},
		{"uplink", with(tally{Lost: 4, KeptAside: 4, Moved: true}), perfect, worse},
		{"uplink", with(tally{Lost: 2, KeptAside: 2}), perfect, worse},
		{"uplink", with(tally{Doubled: 9, Pause: time.Second, Moved: true}), perfect, excepted},
		{"uplink", with(tally{Doubled: 9, Pause: time.Second, SteppedAside: true}), perfect, excepted},
		{"uplink", with(tally{Pause: 15 * time.Second}), perfect, worse},
		{"uplink", acks0(tally{Lost: 30, Leaderless: 30}), perfect, excepted},
		{"uplink", acks0(tally{Lost: 31, Leaderless: 30, Moved: true}), perfect, worse},
		{"uplink", with(tally{Lost: 30, Leaderless: 30, Moved: true}), perfect, worse},
		{"snapshot", with(tally{Doubled: 1, Pause: time.Second}), perfect, worse},
		{"restart-with-few-rights", with(tally{Doubled: 1, Moved: true}), perfect, worse},
		{"restart-with-few-rights", with(tally{Lost: 1, Moved: true}), perfect, worse},
		{"restart-with-few-rights", with(tally{Reordered: 1}), perfect, worse},
		{"one-does-not-boot", with(tally{Pause: 15 * time.Second}), perfect, excepted},
		{"one-does-not-boot", with(tally{Pause: time.Minute}), with(tally{Pause: 25 * time.Second}), worse},
		{"one-does-not-boot", with(tally{Lost: 402}), with(tally{Lost: 400}), notWorse},
		{"late-ensemble", &outcome{Exits: 1}, perfect, worse},
		{"late-ensemble", &outcome{Exits: 1}, &outcome{Exits: 1}, notWorse},
	} {
		s, _ := find(c.schedule)
		if got := judge(s, c.ours, c.apache); got.grade != c.want {
			t.Errorf("case %d, %s: %v %q, want %v", i, c.schedule, got.grade, got.reasons, c.want)
		}
	}
}
