package main

import (
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
)

// TestSomeCells runs a few cells that need no privileges, to test the harness. The whole matrix is
// go run ./bench/chaos.
func TestSomeCells(t *testing.T) {
	longtest.Require(t)
	cells, err := choose([]string{"kill", "freeze", "flip-log-down"}, []string{"follower", "group-coordinator", "raft-leader"})
	if err != nil {
		t.Fatal(err)
	}
	wanted := map[string]bool{"kill/group-coordinator": true, "freeze/raft-leader": true, "flip-log-down/follower": true, "flip-log-down/raft-leader": true}
	var some []cell
	for _, c := range cells {
		if wanted[c.fault.name+"/"+c.role.name] {
			some = append(some, c)
		}
	}
	m := &matrix{seed: longtest.Seed(t), keep: t.TempDir()}
	if _, err := m.run(t.Context(), some); err != nil {
		t.Fatal(err)
	}
	for _, r := range m.results {
		if len(r.violations) > 0 || r.fault.senseless(r.role) == "" && (r.account.Acknowledged == 0 || r.commits == 0 || r.writes == 0) {
			t.Errorf("seed %d: %s %v", m.seed, r.line(), r.violations)
		}
	}
	page := m.document()
	for _, text := range []string{"| `kill`: kill -9", "coordinators have no partition logs"} {
		if !strings.Contains(page, text) {
			t.Errorf("the page does not have %q:\n%s", text, page)
		}
	}
}

func TestChoose(t *testing.T) {
	all, err := choose(nil, nil)
	if err != nil || len(all) != len(faults)*len(roles) {
		t.Errorf("%d cells of %d rows and %d columns: %v", len(all), len(faults), len(roles), err)
	}
	names := map[string]bool{}
	for _, f := range faults {
		if names[f.name] || f.expected == "" || f.strike == nil {
			t.Errorf("row %q is there twice, or not whole", f.name)
		}
		names[f.name] = true
		if f.scope != both && f.whyScope == "" {
			t.Errorf("row %q does not say why some cells make no sense", f.name)
		}
	}
	if _, err := choose([]string{"kill", "nonsense"}, nil); err == nil {
		t.Error("an unknown row was accepted")
	}
}
