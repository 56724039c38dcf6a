package main

import (
	"slices"
	"testing"
	"time"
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
		var down, silent []server
		for _, each := range s.steps {
			running := without(each.servers, down...)
			valid := len(each.servers) > 0 && len(without(each.servers, s.servers()...)) == 0
			switch each.action {
			case settle:
				valid = s.survives(down...) && len(without(silent, down...)) == 0
			case start:
				valid = valid && len(running) == 0
			case stop, kill, powerOff:
				valid = valid && len(running) == len(each.servers)
			case heal:
				valid, silent = slices.Equal(silent, each.servers), nil
			}
			if each.action == powerOff || slices.Contains(glitches, each.action) {
				valid, silent = valid && silent == nil, each.servers
			}
			if !valid {
				t.Fatalf("%s: %q is impossible in %v", s.name, each, s)
			}
			down = each.downAfter(down)
		}
	}
}

func TestNecessaryPause(t *testing.T) {
	for _, c := range []struct {
		seconds float64
		steps   []step
	}{
		{0, []step{do(kill, 4000, b1), do(start, 0, b1)}},
		{0, []step{do(kill, 4000, z1), do(start, 0, z1)}},
		{4, []step{do(kill, 4000, b1, z1), do(start, 0, b1, z1)}},
		{5, []step{do(stop, 1000, b1), do(stop, 2000, b2), do(start, 3000, b1), do(start, 0, b2)}},
		{6, []step{do(cut, 3000, b1), do(heal, 0, b1), do(settle, 0), do(freeze, 5000, b2), do(heal, 0, b2)}},
	} {
		s := &schedule{brokers: 3, members: 1, replicas: 3, minInsync: 2, steps: c.steps}
		if got := s.necessaryPause(); got.Seconds() != c.seconds {
			t.Errorf("%v: %v, want %v s", c.steps, got, c.seconds)
		}
	}
}

func TestAccount(t *testing.T) {
	records := slices.Repeat([]fate{{answered: true, acknowledged: true}}, 10)
	records[7], records[9] = fate{answered: true}, fate{}
	got := account(records, [][]int{{0, 4, 2, 4, 6, 8}, {1}}, []byte("x"+valueOf(3)+valueOf(7)))
	want := []tally{{Acknowledged: 5, Doubled: 1, Reordered: 1}, {Acknowledged: 3, Refused: 1, Lost: 2, KeptAside: 1}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestVerdicts(t *testing.T) {
	with := func(t tally) *outcome {
		return &outcome{Clients: map[string][]tally{librdkafkaDefaults.name: {t}, librdkafkaAcks1.name: {t}, franzDefaults.name: {t}}}
	}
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
