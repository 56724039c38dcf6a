package verify

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Violation is one finding that breaks a rule.
type Violation struct {
	Rule       string   `json:"rule"`       // one of those in the checker's check.go
	Where      string   `json:"where"`      // the znode, session or partition
	What       string   `json:"what"`       // one sentence
	Operations []string `json:"operations"` // the operations that show it: client, time, request
}

// Fact is a count in the report.
type Fact struct {
	Name  string `json:"name"`
	Value int    `json:"value"`
}

// namedPerRule bounds how many violations of one rule the report lists; the others are only
// counted. A log that lost its end has thousands of lost records, and a few are enough to show it.
const namedPerRule = 10

// Report is the outcome of a check. Its methods are not for concurrent use.
type Report struct {
	Facts      []Fact         `json:"facts"`
	Counts     map[string]int `json:"counts"`     // violations by rule
	Violations []Violation    `json:"violations"` // the first few of each rule
	// Undecided lists the checks that could not be completed, and why. They neither passed nor
	// failed.
	Undecided []string `json:"undecided,omitempty"`
}

// Add enters a violation.
func (r *Report) Add(rule, where, what string, operations ...string) {
	if r.Counts == nil {
		r.Counts = map[string]int{}
	}
	r.Counts[rule]++
	if r.Counts[rule] <= namedPerRule {
		r.Violations = append(r.Violations, Violation{Rule: rule, Where: where, What: what, Operations: operations})
	}
}

// Fact enters a count.
func (r *Report) Fact(name string, value int) { r.Facts = append(r.Facts, Fact{name, value}) }

// Undecidable adds something that could not be checked.
func (r *Report) Undecidable(format string, args ...any) {
	r.Undecided = append(r.Undecided, fmt.Sprintf(format, args...))
}

// Clean reports whether the check found no violation.
func (r *Report) Clean() bool { return len(r.Counts) == 0 }

// Rules are the violated rules, sorted.
func (r *Report) Rules() []string {
	rules := make([]string, 0, len(r.Counts))
	for rule := range r.Counts {
		rules = append(rules, rule)
	}
	slices.Sort(rules)
	return rules
}

// Print writes the report as readable text.
func (r *Report) Print(w io.Writer) {
	for _, fact := range r.Facts {
		fmt.Fprintf(w, "%10d  %s\n", fact.Value, fact.Name)
	}
	for _, text := range r.Undecided {
		fmt.Fprintf(w, "undecided: %s\n", text)
	}
	for _, rule := range r.Rules() {
		fmt.Fprintf(w, "\n%s: %d\n", rule, r.Counts[rule])
		named := 0
		for _, violation := range r.Violations {
			if violation.Rule != rule {
				continue
			}
			named++
			fmt.Fprintf(w, "  %s: %s\n", violation.Where, violation.What)
			for _, operation := range violation.Operations {
				fmt.Fprintf(w, "      %s\n", operation)
			}
		}
		if rest := r.Counts[rule] - named; rest > 0 {
			fmt.Fprintf(w, "  and %d more\n", rest)
		}
	}
	if r.Clean() {
		fmt.Fprintln(w, "\nno violation found")
	} else {
		fmt.Fprintf(w, "\nVIOLATED: %s\n", strings.Join(r.Rules(), ", "))
	}
}

// Seconds formats a time of the history, or a duration.
func Seconds(t int64) string { return fmt.Sprintf("%.6f s", time.Duration(t).Seconds()) }

// Span formats the times at which an operation began and ended. An ended of 0 means that it was
// never answered.
func Span(began, ended int64) string {
	if ended == 0 {
		return fmt.Sprintf("%s, never answered", Seconds(began))
	}
	return fmt.Sprintf("%.6f to %s", time.Duration(began).Seconds(), Seconds(ended))
}
