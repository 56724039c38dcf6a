package main

import (
	"slices"
	"testing"

	"understudy/bench/rig"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/trial"
)

// TestSomeCells runs a few cells that need no privileges, to test the harness. The whole matrix is
// go run ./bench/chaos.
func TestSomeCells(t *testing.T) {
	longtest.Require(t)
	cells, err := choose(nil, nil)
	must.NoError(t, err)
	wanted := []string{"kill/group-coordinator", "freeze/raft-leader", "flip-log-down/follower"}
	cells = slices.DeleteFunc(cells, func(c cell) bool { return !slices.Contains(wanted, c.String()) })
	if len(cells) != len(wanted) {
		t.Fatalf("the matrix has only %v of %v", cells, wanted)
	}
	m := &matrix{seed: longtest.Seed(t)}
	must.NoError(t, m.run(t.Context(), cells))
}

func TestAWeekRunsEachCellOnce(t *testing.T) {
	all, err := choose(nil, nil)
	must.NoError(t, err)
	runs := map[string]int{}
	for day := 1; day <= week; day++ {
		for _, c := range ofDay(all, day) {
			runs[c.String()]++
		}
	}
	for _, c := range all {
		if runs[c.String()] != 1 {
			t.Errorf("%v runs %d times", c, runs[c.String()])
		}
		if c.fault.action == "" && c.fault.strike == nil {
			t.Errorf("%v has no fault", c)
		}
	}
	if _, err := choose([]string{"kill", "nonsense"}, nil); err == nil {
		t.Error("an unknown row was accepted")
	}
}

func TestOnlyRecordsThatWereCutFromEveryReplicaMayBeMissing(t *testing.T) {
	cuts := []trial.Hole{{From: 70, To: 84}, {From: 77, To: 84}, {From: 72, To: 84}}
	for _, c := range []struct {
		role   string
		hole   trial.Hole
		lost   int
		passes bool
	}{
		{"all", trial.Hole{From: 77, To: 84}, 7, true},
		{"all", trial.Hole{From: 76, To: 83}, 7, false},
		{"all", trial.Hole{From: 78, To: 85}, 7, false},
		{"all", trial.Hole{Partition: 1, From: 77, To: 84}, 7, false},
		{"all", trial.Hole{From: 77, To: 84}, 8, false},
		{"leader", trial.Hole{From: 77, To: 84}, 0, false},
	} {
		cells, err := choose([]string{"cut-log"}, []string{c.role})
		must.NoError(t, err)
		audit := rig.Audit{Holes: trial.HolesError{c.hole}, Records: trial.Account{Acknowledged: 100, Lost: c.lost}, Commits: 1, Znodes: 1}
		if err := (&stage{cell: cells[0], cuts: cuts}).judge(&audit); (err == nil) != c.passes {
			t.Errorf("%+v: the verdict is %v", c, err)
		}
	}
}

func TestOnlyTheLossOfEveryCopyIsExcused(t *testing.T) {
	found := []string{"a finding"}
	for _, c := range []struct {
		fault, role string
		audit       rig.Audit
		passes      bool
	}{
		{"kill", "all", rig.Audit{}, true},
		{"kill", "all", rig.Audit{LostRecords: found}, false},
		{"kill", "all", rig.Audit{Exits: found}, false},
		{"fsync-fails", "all", rig.Audit{Exits: found}, true},
		{"cut-log", "all", rig.Audit{LostRecords: found}, true},
		{"cut-log", "all", rig.Audit{LostZnodes: found}, false},
		{"cut-log", "all", rig.Audit{Damage: found}, false},
		{"cut-log", "leader", rig.Audit{LostRecords: found}, false},
	} {
		cells, err := choose([]string{c.fault}, []string{c.role})
		must.NoError(t, err)
		c.audit.Records.Acknowledged, c.audit.Commits, c.audit.Znodes = 1, 1, 1
		if err := (&stage{cell: cells[0]}).judge(&c.audit); (err == nil) != c.passes {
			t.Errorf("%v with %+v: the verdict is %v", cells[0], c.audit, err)
		}
	}
}
