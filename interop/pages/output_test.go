package pages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// TestOutputs runs the commands whose output a page shows, after the steps of testdata/outputs.sh that it names. The
// README's are among its other commands.
func TestOutputs(t *testing.T) {
	longtest.Require(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, for namespaces of its own")
	}
	paths, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		script, err := ReadOutputs(harness.ReadFile(t, path))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if script.Outputs > 0 {
			t.Run(strings.TrimSuffix(filepath.Base(path), ".md"), func(t *testing.T) { runScript(t, "outputs", script) })
		}
	}
}

func TestOnlyIdsAndNumbersVary(t *testing.T) {
	longtest.Require(t) // needs bash
	const shown = "It's (zfcsvFLGuYUtWY0jUVe-UA) at 127.0.0.1:9092,\n  after 26 ms.\n…\n7 read: 0 lost\n"
	const printed = "It's (4gw6QwXmQ3VdE2eOAAAAAA) at 10.0.0.1:19092, after 1.5 s.\nmore\n12 read: 0 lost"
	for output, want := range map[string]bool{
		printed:                                 true,
		strings.Replace(printed, "more", "", 1): true,
		strings.Replace(printed, "after", "in", 1):       false,
		strings.Replace(printed, "0 lost", "10 lost", 1): false,
		"": false,
	} {
		script, err := Read("```sh\necho " + quoted(output) + "\n```\n<!-- output -->\n```text\n" + shown + "```\n")
		if err != nil {
			t.Fatal(err)
		}
		command := exec.CommandContext(t.Context(), "bash", "-c", strings.Join(script.Steps, "\n"))
		command.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
		if said, err := command.CombinedOutput(); (err == nil) != want {
			t.Errorf("%q: want a match: %v; got %v\n%s", output, want, err, said)
		}
	}
}
