package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

type verdict string

const (
	passed        verdict = "passed"
	differs       verdict = "differs"
	timing        verdict = "timing"
	notApplicable verdict = "not applicable"
	unexplained   verdict = "UNEXPLAINED"
)

// A rule explains the failures that match one line of expected.txt.
type rule struct {
	verdict       verdict
	reason        string
	test, failure *regexp.Regexp
}

type rules []*rule

// parseExpected reads expected.txt, whose first lines describe the format.
func parseExpected(text string) (all rules, err error) {
	var heading rule
	for line := range strings.Lines(text) {
		trimmed := strings.TrimSpace(line)
		switch {
		case trimmed == "" || line[0] == '#':
		case line[0] != ' ':
			kind, reason, _ := strings.Cut(trimmed, ": ")
			heading = rule{verdict: verdict(kind), reason: reason}
			if reason == "" || !slices.Contains([]verdict{differs, timing, notApplicable}, heading.verdict) {
				return nil, fmt.Errorf("expected.txt: %q is not VERDICT: REASON", trimmed)
			}
		default:
			r := heading
			test, failure, found := strings.Cut(trimmed, " :: ")
			if !found || r.reason == "" {
				return nil, fmt.Errorf("expected.txt: %q is not TEST :: FAILURE, below a reason", trimmed)
			}
			if r.test, err = regexp.Compile(test); err == nil {
				r.failure, err = regexp.Compile(failure)
			}
			if err != nil {
				return nil, fmt.Errorf("expected.txt: %w", err)
			}
			all = append(all, &r)
		}
	}
	return all, nil
}

// judge returns a result's verdict with the reason, and the rules that explain it. Every failure needs a
// rule, so that a known one does not hide a new one in the same test. The first failure gives the verdict.
func (all rules) judge(r result) (_ verdict, reason string, used rules) {
	if r.Crashed {
		return unexplained, "a server has crashed", nil
	}
	for _, failure := range r.Failures {
		at := slices.IndexFunc(all, func(x *rule) bool { return x.test.MatchString(r.Test) && x.failure.MatchString(failure) })
		if at < 0 {
			return unexplained, failure, used
		}
		used = append(used, all[at])
	}
	switch {
	case len(used) > 0:
		return used[0].verdict, used[0].reason, used
	case !r.Served:
		return notApplicable, "the test starts no server", nil
	}
	return passed, "", nil
}
