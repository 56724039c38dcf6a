package cli

import (
	"bytes"
	"strings"
	"testing"

	"understudy/internal/tools/admin"
)

func TestPrintFindings(t *testing.T) {
	var out bytes.Buffer
	found := admin.Findings{{Severity: admin.Warning, Problem: strings.Repeat("word ", 20) + "end.", Remedy: "Do this:", Command: "command"}}
	if err := PrintFindings(&out, found, ""); err != nil {
		t.Fatal(err)
	}
	want := "WARNING   " + strings.TrimSpace(strings.Repeat("word ", 18)) + "\n          word word end.\n          → Do this:\n          command\n"
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
