package cli

import (
	"bytes"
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
