package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// result is one execution of one test, as standin/Attempt.java writes it.
type result struct {
	Test     string   `json:"test"`
	Served   bool     `json:"served"`  // it has started a server
	Crashed  bool     `json:"crashed"` // a server has panicked
	Failures []string `json:"failures"`
	Log      string   `json:"log,omitempty"` // after a failure: stack traces, and the logs of clients and servers
}

// results keeps every result in a file, so that a later run can continue.
type results struct {
	dir      string
	expected rules

	mu       sync.Mutex
	file     *os.File
	attempts map[string][]result // by test; the last one counts
}

func openResults(dir string, resume bool, expected rules) (*results, error) {
	if !resume {
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(filepath.Join(dir, "logs"), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, "attempts.jsonl"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	all := &results{dir: dir, expected: expected, file: file, attempts: map[string][]result{}}
	for earlier := json.NewDecoder(file); earlier.More(); {
		var r result
		if err := earlier.Decode(&r); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", file.Name(), err), file.Close())
		}
		all.attempts[r.Test] = append(all.attempts[r.Test], r)
	}
	return all, nil
}

var notInFileNames = regexp.MustCompile(`[^\w#=.]+`)

func (all *results) add(r result) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if r.Log != "" {
		name := fmt.Sprintf("%.240s.%d", notInFileNames.ReplaceAllString(r.Test, "_"), len(all.attempts[r.Test])+1)
		if err := os.WriteFile(filepath.Join(all.dir, "logs", name), []byte(r.Log), 0o644); err != nil {
			return err
		}
		r.Log = ""
	}
	all.attempts[r.Test] = append(all.attempts[r.Test], r)
	verdict, _, _ := all.expected.judge(r)
	fmt.Printf("%-14s %s\n", verdict, r.Test)
	return json.NewEncoder(all.file).Encode(r)
}

// settled returns the tests of a class that need no other attempt. No later success excuses a crash. A test can also
// pass by chance, so it is repeated while its known difference has not shown.
func (all *results) settled(class string) []string {
	all.mu.Lock()
	defer all.mu.Unlock()
	tests, unseen := []string{}, all.unused()
	for test, attempts := range all.attempts {
		if !strings.HasPrefix(test, class+"#") {
			continue
		}
		last := attempts[len(attempts)-1]
		verdict, _, _ := all.expected.judge(last)
		mayDiffer := slices.ContainsFunc(unseen, func(r *rule) bool { return r.verdict == differs && r.test.MatchString(test) })
		if again := verdict == unexplained || verdict == passed && mayDiffer; !again || last.Crashed {
			tests = append(tests, test)
		}
	}
	return tests
}

// unused returns the rules that explain no test's last attempt.
func (all *results) unused() rules {
	left := slices.Clone(all.expected)
	for _, attempts := range all.attempts {
		_, _, used := all.expected.judge(attempts[len(attempts)-1])
		left = slices.DeleteFunc(left, func(r *rule) bool { return slices.Contains(used, r) })
	}
	return left
}

// report prints the counts, writes verdicts.tsv, and returns what fails the run. After the whole plan,
// that includes rules that explain nothing: their tests have begun to pass, or have not run.
func (all *results) report(out io.Writer, wholePlan bool) error {
	var problems []error
	var table strings.Builder
	counts := map[verdict]int{}
	for _, test := range slices.Sorted(maps.Keys(all.attempts)) {
		attempts := all.attempts[test]
		verdict, reason, _ := all.expected.judge(attempts[len(attempts)-1])
		counts[verdict]++
		fmt.Fprintf(&table, "%s\t%s\t%s\n", test, verdict, reason)
		switch {
		case verdict == unexplained:
			problems = append(problems, fmt.Errorf("%s: %s", test, reason))
		case verdict == passed && len(attempts[0].Failures) > 0:
			fmt.Fprintf(out, "passed only in attempt %d: %s\n", len(attempts), test)
		}
	}
	for _, r := range all.unused() {
		if wholePlan && r.verdict != timing {
			problems = append(problems, fmt.Errorf("expected.txt: no failure matches %s :: %s", r.test, r.failure))
		}
	}
	if len(all.attempts) == 0 {
		problems = append(problems, errors.New("no test has run"))
	}
	fmt.Fprintf(out, "%d tests: %d pass, %d differ, %d depend on timing, %d do not apply, %d fail without a reason\n",
		len(all.attempts), counts[passed], counts[differs], counts[timing], counts[notApplicable], counts[unexplained])
	written := os.WriteFile(filepath.Join(all.dir, "verdicts.tsv"), []byte(table.String()), 0o644)
	return errors.Join(append(problems, written)...)
}
