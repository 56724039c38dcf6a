package main

import (
	"slices"
	"testing"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/guarantees"
)

func TestPauseLimits(t *testing.T) {
	z2, z3 := rig.Member(2), rig.Member(3)
	glitch := func(a rig.Action, servers ...rig.Server) []rig.Step {
		return []rig.Step{do(a, 5000, servers...), do(rig.Heal, 0, servers...)}
	}
	for _, c := range []struct {
		seconds       float64
		before, steps []rig.Step
	}{
		{1, nil, []rig.Step{do(rig.Kill, 4000, b1), do(rig.Start, 0, b1)}},
		{1, nil, glitch(rig.Cut, b2, z2)},
		{2, nil, glitch(rig.Cut, b1, z1)},
		{2, nil, glitch(rig.Hang, b1)},
		{4, glitch(rig.Cut, b2), glitch(rig.Freeze, b1)},
		{0.5, nil, glitch(rig.Freeze, z1, z2, z3)},
		{0, nil, []rig.Step{do(rig.Cut, 15000, z1, z2, z3)}},
		{0, nil, glitch(rig.Freeze, b1, z2, z3)},
		{0, nil, glitch(rig.Freeze, b1, b2)},
		{0, []rig.Step{do(rig.Stop, 0, b3)}, glitch(rig.Freeze, b1)},
		{0, nil, append(glitch(rig.Freeze, b1), do(narrow, 0, b1))},
		{1, nil, []rig.Step{do(rig.Kill, 0, b1), do(rig.Separate, 0, b1)}},
		{8, nil, []rig.Step{do(rig.Kill, 4000, b1, b2, b3), do(rig.Start, 1000, b1), do(rig.Start, 0, b2, b3)}},
		{27, nil, []rig.Step{do(rig.PowerOff, 4000, b1, b2, b3), do(rig.Start, 0, b2, b3)}},
	} {
		s := &schedule{brokers: 3, members: 3, replicas: 3, minInsync: 2, steps: slices.Concat(c.before, c.steps)}
		e, now := episode{before: c.before, ensembleLeader: z1}, atSecond(1)
		for _, step := range c.steps {
			e.events, now = append(e.events, rig.Event{Step: step, Began: now, Done: now}), now.Add(step.Wait)
		}
		if got := s.pauseLimit(e, 0); got.Seconds() != c.seconds {
			t.Errorf("%v after %v: %v, want %v s", c.steps, c.before, got, c.seconds)
		}
	}
}

func TestVerdicts(t *testing.T) {
	of := func(c *client, t tally) *outcome { return &outcome{Clients: map[string][]tally{c.name: {t}}} }
	all := func(t tally) *outcome { return of(librdkafkaDefaults, t) }
	acks1 := func(t tally) *outcome { return of(librdkafkaAcks1, t) }
	acks0 := func(t tally) *outcome { return of(librdkafkaAcks0, t) }
	paused := func(ms, stalledMs, longestMs int) *outcome {
		return &outcome{
			Pauses:  []pause{{Took: time.Duration(ms) * time.Millisecond, Limit: guarantees.Failover, Stalled: time.Duration(stalledMs) * time.Millisecond}},
			Stalled: rig.Stalled{Longest: time.Duration(longestMs) * time.Millisecond},
		}
	}
	perfect, failed, stuck := &outcome{}, &outcome{Error: "no disk"}, &outcome{Stuck: "no leader"}
	for i, c := range []struct {
		schedule     string
		ours, apache *outcome
		want         grade
	}{
		{"uplink", perfect, nil, flawless},
		{"uplink", failed, nil, undecided},
		{"uplink", perfect, failed, undecided},
		{"uplink", stuck, perfect, worse},
		{"uplink", stuck, stuck, undecided},
		{"uplink", acks0(tally{Lost: 9}), stuck, undecided},
		{"uplink", &outcome{Damage: []string{"a znode is lost"}}, stuck, broken},
		{"late-ensemble", &outcome{Exits: 1}, perfect, worse},
		{"late-ensemble", &outcome{Exits: 1}, &outcome{Exits: 1}, notWorse},
		{"proxy-restarts", &outcome{SessionsEnded: 3}, perfect, worse},

		// Times
		{"uplink", paused(900, 0, 0), nil, flawless},
		{"uplink", paused(1100, 50, 20), acks1(tally{Pause: time.Minute}), broken},
		{"uplink", paused(1100, 150, 20), nil, undecided},
		{"uplink", paused(3500, 0, 200), nil, undecided},
		{"uplink", paused(18000, 900, 200), nil, broken},
		{"uplink", acks1(tally{Pause: 15 * time.Second}), perfect, worse},
		{"one-does-not-boot", all(tally{Pause: 15 * time.Second}), perfect, excepted},
		{"one-does-not-boot", all(tally{Pause: time.Minute}), all(tally{Pause: 25 * time.Second}), worse},
		{"handover", acks1(tally{Pause: 8 * time.Second}), perfect, excepted},
		{"handover", acks1(tally{Pause: 20 * time.Second}), perfect, worse},

		// Losses
		{"uplink", acks1(tally{Lost: 2, LastMoments: 2, Moved: true}), perfect, excepted},
		{"uplink", acks1(tally{Lost: 3, LastMoments: 2, Moved: true}), acks1(tally{Lost: 50}), broken},
		{"uplink", acks1(tally{Lost: 2, LastMoments: 2}), perfect, worse},
		{"uplink", acks1(tally{Lost: 30, Isolated: 30, Moved: true}), perfect, broken},
		{"uplink", acks0(tally{Lost: 30, Isolated: 30}), perfect, excepted},
		{"uplink", acks0(tally{Lost: 31, Isolated: 30, Moved: true}), perfect, worse},
		{"handover", acks1(tally{Lost: 1, Moved: true}), acks1(tally{Lost: 50}), broken},
		{"two-pauses-unclean", all(tally{Lost: 60, Moved: true}), perfect, worse},
		{"restart-with-few-rights", of(franzDefaults, tally{Lost: 1}), of(franzDefaults, tally{Lost: 1}), broken},
		{"one-does-not-boot", all(tally{Lost: 20, Age: 800 * time.Millisecond}), nil, notWorse},
		{"one-does-not-boot", all(tally{Lost: 40, Age: 1600 * time.Millisecond}), all(tally{Lost: 200}), broken},
		{"batteries-run-out", all(tally{Lost: 20, Age: 800 * time.Millisecond}), all(tally{Lost: 5}), worse},

		// Doubles and order
		{"uplink", acks1(tally{Doubled: 9, InFlight: 9}), perfect, excepted},
		{"uplink", acks1(tally{Doubled: 9, InFlight: 8, Pause: 3 * time.Second, Moved: true}), perfect, worse},
		{"handover", acks1(tally{Doubled: 1, InFlight: 1, Moved: true}), perfect, broken},
		{"handover", all(tally{Doubled: 1, InFlight: 1, Moved: true}), all(tally{Doubled: 50}), broken},
		{"restart-with-few-rights", of(franzDefaults, tally{Doubled: 1, InFlight: 1}), perfect, broken},
		{"restart-with-few-rights", of(franzDefaults, tally{Reordered: 1}), perfect, broken},

		// Refusals
		{"uplink", acks1(tally{Refused: 1, Pause: time.Second, Moved: true}), perfect, worse},
		{"uplink", acks1(tally{Refused: 10}), acks1(tally{Refused: 9}), notWorse},
		{"a-bit-of-everything", of(saramaDefaults, tally{Refused: 5}), perfect, worse},
		{"320724461", of(saramaDefaults, tally{Refused: 300}), nil, flawless},
		{"320724461", of(saramaDefaults, tally{Refused: 900}), of(saramaDefaults, tally{Refused: 300}), worse},
		{"320724461", all(tally{Refused: 1}), nil, worse},

		// Transactions and groups
		{"a-bit-of-everything", of(franzTransactions, tally{Torn: 1}), nil, broken},
		{"a-bit-of-everything", of(franzTransactions, tally{Skipped: 1}), nil, broken},
		{"a-bit-of-everything", of(franzTransactions, tally{Withdrawn: 1}), nil, broken},
		{"a-bit-of-everything", of(franzTransactions, tally{Repeated: 1}), nil, worse},
		{"power-cut-in-transactions", of(javaTransactions, tally{Torn: 3, Withdrawn: 3, Age: 500 * time.Millisecond}), nil, flawless},
		{"power-cut-in-transactions", of(javaTransactions, tally{Torn: 3, Age: never}), nil, broken},
		{"power-cut-in-transactions", of(javaTransactions, tally{Lost: 3, Age: 500 * time.Millisecond}), stuck, notWorse},
		{"power-cut-in-transactions", stuck, perfect, worse},
	} {
		s, _ := find(c.schedule)
		if got := judge(s, c.ours, c.apache); got.grade != c.want {
			t.Errorf("case %d, %s: %v %q, want %v", i, c.schedule, got.grade, got.reasons, c.want)
		}
	}
}

func TestOnlyAStallRepeatsASchedule(t *testing.T) {
	s, _ := find("uplink")
	stalled := rig.Stalled{Longest: time.Second}
	late := []pause{{Took: 2 * time.Second, Limit: guarantees.Failover}}
	for i, c := range []struct {
		ours *outcome
		want bool
	}{
		{&outcome{Error: "a leader has moved", Stalled: stalled}, true},
		{&outcome{Error: "a leader has moved"}, false},
		{&outcome{Pauses: late, Stalled: stalled}, true},
		{&outcome{Pauses: late, Stalled: stalled, Exits: 1}, false},
		{&outcome{Stuck: "no leader", Stalled: stalled}, false},
	} {
		if got := judge(s, c.ours, nil).repeatable(); got != c.want {
			t.Errorf("case %d: got %t, want %t", i, got, c.want)
		}
	}
}
