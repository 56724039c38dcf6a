package main

import (
	"bytes"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/sim/engine"
)

// seeds is how many seeds of each world the tests run.
var seeds = map[string]struct{ usual, long int }{
	"streaming":      {usual: 16, long: 210},
	"guarantees":     {usual: 16, long: 120},
	"large":          {usual: 2, long: 20},
	"sequences":      {usual: 200, long: 200}, // -enumerate has all
	"sick-sequences": {usual: 30, long: 100},
	"sickness":       {usual: 6, long: 66},
	"false-alarms":   {usual: 2, long: 64}, // each is a minute
	"tiering":        {usual: 4, long: 100},
	"standby":        {usual: 4, long: 100},
	"orphans":        {usual: 8, long: 60},
	"aging":          {usual: 1, long: 16},
	"coordination":   {usual: 30, long: 500},
}

// does is the work that a run must do, on average.
var does = map[string]map[string]int{
	"streaming":      {"records committed": 100, "acknowledged batches": 50, "logs moved": 2, "moments on a full disk": 5, "bytes removed by compaction": 100},
	"guarantees":     {"records committed": 100, "mishaps": 1},
	"large":          {"records committed": 1000, "mishaps": 4},
	"sequences":      {"records committed": 100, "promised writes": 20},
	"sick-sequences": {"records committed": 100, "promised writes": 10},
	"sickness":       {"records committed": 1000, "ms until a broker is named": 1000},
	"false-alarms":   {"records committed": 1000, "seconds of hardship": 60},
	"tiering":        {"records committed": 100, "local starts moved": 3, "remote reads": 2, "remote segments deleted": 1},
	"standby":        {"records copied": 50, "acknowledged batches": 50},
	"orphans":        {"orphans": 1},
	"aging":          {"visits": 4, "days": 50},
	"coordination":   {"entries": 30, "answers": 50},
}

func eachWorld(t *testing.T, test func(*testing.T, *engine.World)) {
	for _, world := range worlds {
		t.Run(world.Name, func(t *testing.T) { test(t, world) })
	}
}

func TestSeeds(t *testing.T) {
	longtest.Slow(t)
	eachWorld(t, func(t *testing.T, world *engine.World) {
		count := seeds[world.Name].usual
		if longtest.Enabled() {
			count = seeds[world.Name].long
		}
		report := world.Many(longtest.Seed(t), count, 2, 1, true)
		for _, failure := range slices.Concat(report.Failures, report.Excesses) {
			t.Error(failure)
		}
		t.Log(&report)
		for what, least := range does[world.Name] {
			if report.Counts[what] < least*count {
				t.Errorf("only %d %s in %d runs: the simulation does too little", report.Counts[what], what, count)
			}
		}
	})
}

// TestSameSeedSameRun compares the traces of two runs.
func TestSameSeedSameRun(t *testing.T) {
	eachWorld(t, func(t *testing.T, world *engine.World) {
		seed := longtest.Seed(t)
		var first, second bytes.Buffer
		world.Run(seed, engine.Options{Scale: 0.5, Trace: &first})
		world.Run(seed, engine.Options{Scale: 0.5, Trace: &second})
		a, b := bytes.Split(first.Bytes(), []byte("\n")), bytes.Split(second.Bytes(), []byte("\n"))
		for i := range min(len(a), len(b)) {
			if !bytes.Equal(a[i], b[i]) {
				t.Fatalf("seed %d: the runs differ in line %d:\n%s\n%s", seed, i+1, a[i], b[i])
			}
		}
		if len(a) != len(b) {
			t.Fatalf("seed %d: the runs have %d and %d lines", seed, len(a), len(b))
		}
	})
}

// TestPartsOfASchedule runs them: each part is a schedule, too.
func TestPartsOfASchedule(t *testing.T) {
	longtest.Slow(t)
	eachWorld(t, func(t *testing.T, world *engine.World) {
		seed := longtest.Seed(t)
		whole := world.Draw(seed, 0.5)
		for _, part := range [][]engine.Action{{}, whole[:len(whole)/2], whole[len(whole)/2:]} {
			if result := world.Run(seed, engine.Options{Scale: 0.5, Schedule: part}); result.Failure != nil {
				t.Errorf("seed %d with %d of %d actions: %v", seed, len(part), len(whole), result.Failure)
			}
		}
	})
}

func TestPartsCoverTheEnumeration(t *testing.T) {
	next := 0
	for _, part := range []string{"1/3", "2/3", "3/3"} {
		first, end, err := share(part, 100)
		if err != nil || first != next {
			t.Fatalf("%s begins at %d, want %d: %v", part, first, next, err)
		}
		next = end
	}
	if next != 100 {
		t.Errorf("the parts end at %d", next)
	}
	for _, part := range []string{"0/3", "4/3", "1/0", "1/101", "1", "1/2x"} {
		if _, _, err := share(part, 100); err == nil {
			t.Errorf("%q is accepted", part)
		}
	}
}
