package cli

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

func TestPrintFindings(t *testing.T) {
	var out bytes.Buffer
	found := doctor.Findings{{Severity: doctor.Warning, Problem: strings.Repeat("word ", 20) + "end.", Remedy: "Do this:", Command: "command"}}
	if err := PrintFindings(&out, found, ""); err != nil {
		t.Fatal(err)
	}
	want := "WARNING   " + strings.TrimSpace(strings.Repeat("word ", 18)) + "\n          word word end.\n          → Do this:\n          command\n"
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

func TestFindingsOfOneKindAreCounted(t *testing.T) {
	readers := &admin.Readers{Groups: map[string][]admin.Progress{}, Idle: map[string]bool{}}
	for _, name := range strings.Split("abcdefghijklmnopqrstuvwxyz", "") {
		readers.Groups[name], readers.Idle[name] = []admin.Progress{{Topic: "t", First: 9, End: 9}}, name != "z"
	}
	left := folded(doctor.CheckGroups(&admin.ClusterState{}, readers).Sorted())
	if len(left) != 2 || !strings.Contains(left[0].Problem, "group z") || !strings.Contains(left[1].Problem, "And 24 more") {
		t.Errorf("%+v", left)
	}
}

func TestManyLossesAreCounted(t *testing.T) {
	var found doctor.Findings
	for i := range 30 {
		found = append(found, doctor.Finding{Severity: doctor.Warning, Kind: doctor.RecordsLost, Problem: fmt.Sprintf("Records of t-%d are lost.", i)})
	}
	if left := folded(found); len(left) != 1 || !strings.Contains(left[0].Problem, "And 29 more") {
		t.Errorf("30 losses: %v", left)
	}
	if left := folded(found[:3]); !slices.Equal(left, found[:3]) {
		t.Errorf("3 losses: %v", left)
	}
}
