package tools

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	ours "understudy/internal/tools/cli/tools"
)

// result is what a call has done.
type result struct {
	status         int
	stdout, stderr string
	state          []string
}

// TestTools takes UNDERSTUDY_TOOLS, a regular expression, for the calls to try instead of all.
func TestTools(t *testing.T) {
	apache := foreign.StartTools(t)
	calls := allCalls()
	rand.New(rand.NewPCG(1, 0)).Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] })
	if pattern := os.Getenv("UNDERSTUDY_TOOLS"); pattern != "" {
		calls = slices.DeleteFunc(calls, func(c call) bool { return !regexp.MustCompile(pattern).MatchString(c.String()) })
	}
	var sides [2]*side
	var before []string
	changes, allowed := 0, 0
	for i, c := range calls {
		if i%50 == 0 {
			t.Logf("call %d of %d", i, len(calls))
		}
		if before == nil {
			sides = [2]*side{startSide(t), startSide(t)}
			states := settle(t, sides, false, time.Minute)
			if before = states[0]; !slices.Equal(before, states[1]) {
				t.Fatalf("the clusters begin differently: %s", difference(before, states[1]))
			}
		}
		want, got := runApache(t, apache, c, sides[0]), runOurs(t, c, sides[1])
		placed, maxWait := strings.Contains(c.String(), "--replica-assignment 1"), 10*time.Second
		if want.failed() != got.failed() || isListed(c, nil, nil) { // the states need not become equal
			maxWait = time.Second
		}
		states := settle(t, sides, placed, maxWait)
		want.state, got.state = states[0], states[1]
		if what := want.differs(got); what != "" && isListed(c, got, before) {
			allowed++
		} else if what != "" {
			t.Errorf("%s\n%s\nApache's: status %d, %.400q, %.200q\nours:     status %d, %.400q, %.200q",
				c, what, want.status, want.stdout, want.stderr, got.status, got.stdout, got.stderr)
		}
		if !slices.Equal(before, want.state) || !slices.Equal(before, got.state) { // the next call would find less to change
			sides[0].stop(t)
			sides[1].stop(t)
			changes, before = changes+1, nil
		}
	}
	t.Logf("%d calls, of which %d changed a cluster; %d intended differences", len(calls), changes, allowed)
}

// settle returns the states when they are equal, or when the time is over.
func settle(t *testing.T, sides [2]*side, placed bool, maxWait time.Duration) (states [2][]string) {
	_ = retry(t.Context(), maxWait, func() error { // the caller compares them
		for i, s := range sides {
			must(t, retry(t.Context(), time.Minute, func() (err error) {
				states[i], err = s.state(t.Context(), placed)
				return err
			}))
		}
		if !slices.Equal(states[0], states[1]) {
			return errors.New("different")
		}
		return nil
	})
	return states
}

// failed includes the errors that kafka-consumer-groups prints before it exits with 0.
func (r *result) failed() bool { return r.status != 0 || strings.Contains(r.stdout, "\nError: ") }

var varying = regexp.MustCompile(`TopicId: \S+|127.0.0.1:\d+ +\(\d\)|(?s:Proposed partition.*)|Topic: __consumer_offsets.*|__consumer_offsets:.*|Exception: .*`)

// differs says what differs. The texts of errors may: those of Apache's tools are Java's exceptions. Spaces may, too,
// and the order of lines, which is that of a hash table.
func (r *result) differs(other *result) string {
	words := func(text string) []string {
		return slices.Sorted(strings.FieldsSeq(varying.ReplaceAllString(text, "")))
	}
	switch {
	case !slices.Equal(r.state, other.state):
		return "the state differs: " + difference(r.state, other.state)
	case r.status != other.status || r.failed() != other.failed():
		return "the status differs"
	case !r.failed() && !slices.Equal(words(r.stdout), words(other.stdout)):
		return "the output differs"
	}
	return ""
}

// arguments returns the words of a call for a cluster, and writes its files.
func (c call) arguments(t *testing.T, on *side) []string {
	words := c.words()
	for i, word := range words {
		at := strings.IndexAny(word, "{@")
		if at == 0 || at > 0 && word[at-1] == '=' {
			path := filepath.Join(on.dir, "file"+strconv.Itoa(i))
			must(t, os.WriteFile(path, []byte(strings.ReplaceAll(strings.TrimPrefix(word[at:], "@"), "|", "\n")), 0o600))
			words[i] = word[:at] + path
		}
	}
	return append([]string{"--bootstrap-server", on.servers.Kafka()[0]}, words...)
}

func runOurs(t *testing.T, c call, on *side) *result {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stdout, stderr strings.Builder
	status := ours.Find(c.tool).Run(ctx, c.arguments(t, on), ours.Terminal{In: strings.NewReader(c.input), Out: &stdout, Err: &stderr})
	return &result{status: status, stdout: stdout.String(), stderr: stderr.String()}
}

func runApache(t *testing.T, apache *foreign.Tools, c call, on *side) *result {
	status, stdout, stderr := apache.Run(t, foreign.ToolCall{Tool: c.tool, Args: c.arguments(t, on), Input: c.input})
	return &result{status: status, stdout: stdout, stderr: stderr}
}
