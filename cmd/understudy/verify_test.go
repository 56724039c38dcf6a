package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
)

func TestVerifyHintsAtItsArgument(t *testing.T) {
	for _, kind := range []string{"kafka", "zookeeper"} {
		var said strings.Builder
		root := command()
		root.SetErr(&said)
		root.SetArgs([]string{"verify", kind, "--bootstrap-server", "a:1"})
		want := "understudy: verify " + kind + `: unknown flag: --bootstrap-server; give it as an argument: "understudy verify ` + kind + " HOST:PORT"
		if err := root.Execute(); !errors.Is(err, statusNotRun) || !strings.HasPrefix(said.String(), want) {
			t.Errorf("%v: %s", err, &said)
		}
	}
}

// Scripts rely on the difference between the exit statuses 1 and 2.
func TestVerifyExitStatuses(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string { return harness.WriteFile(t, dir, name, text) }
	header := `{"history":"zookeeper","version":1}` + "\n"
	attached := `{"kind":"attached","client":0,"n":0,"session":1,"timeout_ms":4000}` + "\n"
	right := write("right", header+attached)
	wrong := write("wrong", header+attached+`{"kind":"protocol","client":0,"n":1,"session":1,"text":"a reply out of turn"}`+"\n")
	torn := write("torn", header+`{"kind":`)
	for _, test := range []struct {
		name string
		args []string
		want exitStatus // 0: no error
	}{
		{"nothing wrong in a history", []string{"zookeeper", "--phase", "check", "--history", right}, 0},
		{"something wrong in a history", []string{"zookeeper", "--phase", "check", "--history", wrong, "-o", "json"}, statusViolated},
		{"a torn history", []string{"zookeeper", "--phase", "check", "--history", torn}, statusNotRun},
		{"a history of the other kind", []string{"kafka", "127.0.0.1:1", "--phase", "check", "--history", right}, statusNotRun},
		{"no such history", []string{"kafka", "127.0.0.1:1", "--phase", "check", "--history", filepath.Join(dir, "none")}, statusNotRun},
		{"no servers", []string{"kafka"}, statusNotRun},
		{"no such flag", []string{"zookeeper", "127.0.0.1:1", "--nonsense"}, statusNotRun},
		{"no such phase", []string{"kafka", "127.0.0.1:1", "--phase", "later"}, statusNotRun},
		{"a phase without a history", []string{"kafka", "127.0.0.1:1", "--phase", "write"}, statusNotRun},
		{"no clients", []string{"zookeeper", "127.0.0.1:1", "--clients", "0"}, statusNotRun},
		{"no directory for the history", []string{"zookeeper", "127.0.0.1:1", "--out", right}, statusNotRun},
		{"no such output", []string{"zookeeper", "127.0.0.1:1", "-o", "xml"}, statusNotRun},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := execute(t, append([]string{"verify"}, test.args...)...)
			var got exitStatus
			if err != nil && !errors.As(err, &got) || got != test.want {
				t.Fatalf("%v, want %v", err, test.want)
			}
		})
	}
}
