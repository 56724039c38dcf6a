package cli

import (
	"bytes"
	"strings"
	"testing"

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
