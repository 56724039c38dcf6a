package invariant

import (
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestAViolationFailsATest(t *testing.T) {
	const child = "INVARIANT_TEST_CHILD"
	if os.Getenv(child) != "" {
		defer func() { _ = recover() }() // as a broker does for a handler
		new(Reporter).Report(slog.New(slog.DiscardHandler), "start <= end", 7, 5, "topic", "orders")
		return
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	command.Env = append(os.Environ(), child+"=1")
	output, err := command.CombinedOutput()
	if err == nil || !strings.Contains(string(output), "start <= end left 7 right 5 topic orders") {
		t.Errorf("the test has ended with %v:\n%s", err, output)
	}
}

func TestOnlyOurChecksEnd(t *testing.T) {
	const module = "example.org/ours"
	for suffix, want := range map[string]bool{
		".test":                    true,
		"/cmd/understudy.test":     true,
		"/internal/streaming.test": true,
		"/bench":                   true,
		"/bench/chaos":             true,
		"/interop/apachetests":     true,
		"/cmd/understudy":          false,
		"/sim":                     false,
		"/sim/streaming.test":      false,
		"-user/bench.test":         false,
	} {
		if got := isCheck(module, module+suffix); got != want {
			t.Errorf("%s: got %v", module+suffix, got)
		}
	}
}

func TestViolationsDoNotFloodTheLog(t *testing.T) {
	var text strings.Builder
	logger := slog.New(slog.NewTextHandler(&text, nil))
	var reporter Reporter
	for range 2000 {
		reporter.log(logger, "frequent", nil)
	}
	reporter.log(logger, "rare", nil)
	got := regexp.MustCompile(`times=\d+`).FindAllString(text.String(), -1)
	if want := []string{"times=1", "times=10", "times=100", "times=1000", "times=1"}; !slices.Equal(got, want) {
		t.Errorf("the log has:\n%s", &text)
	}
}
