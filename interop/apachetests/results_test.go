package main

import (
	"io"
	"slices"
	"testing"

	"understudy/internal/checks/must"
)

const oneRule = "differs: other words\n  A#text :: :10 \n"

func TestFilesAreWellFormed(t *testing.T) {
	_, err := parsePlan(planText, "")
	must.NoError(t, err)
	_, err = parseExpected(expectedText)
	must.NoError(t, err)
	for _, wrong := range []string{"  a :: b", "differs:\n  a :: b", "passed: why", "timing: why\n  a", "timing: why\n  a :: ("} {
		if _, err := parseExpected(wrong); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestVerdicts(t *testing.T) {
	expected, err := parseExpected(oneRule)
	must.NoError(t, err)
	for _, test := range []struct {
		result
		want verdict
	}{
		{result{Test: "A#other", Served: true}, passed},
		{result{Test: "A#other"}, notApplicable},
		{result{Test: "A#other", Served: true, Crashed: true}, unexplained},
		{result{Test: "A#other", Failures: []string{"A.scala:10 words"}}, unexplained},
		{result{Test: "A#text", Failures: []string{"A.scala:10 words"}}, differs},
		{result{Test: "A#text", Failures: []string{"A.scala:10 words", "A.scala:20 a loss"}}, unexplained},
	} {
		if got, _, _ := expected.judge(test.result); got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
}

func TestARunContinues(t *testing.T) {
	expected, err := parseExpected(oneRule)
	must.NoError(t, err)
	dir := t.TempDir()
	first, err := openResults(dir, false, expected)
	must.NoError(t, err)
	must.NoError(t, first.add(result{Test: "A#good", Served: true}))
	must.NoError(t, first.add(result{Test: "A#bad", Failures: []string{"late"}}))
	must.NoError(t, first.file.Close())

	second, err := openResults(dir, true, expected)
	must.NoError(t, err)
	defer second.file.Close()
	if got := second.settled("A"); !slices.Equal(got, []string{"A#good"}) {
		t.Errorf("%v are not repeated", got)
	}
	if second.report(io.Discard, false) == nil {
		t.Error("an unexplained failure does not fail the run")
	}
	must.NoError(t, second.add(result{Test: "A#bad", Served: true}))
	must.NoError(t, second.report(io.Discard, false))
	if second.report(io.Discard, true) == nil {
		t.Error("a rule that explains nothing does not fail a run of the whole plan")
	}
}

func TestAPassIsRepeatedUntilItsDifferenceShows(t *testing.T) {
	expected, err := parseExpected(oneRule)
	must.NoError(t, err)
	all, err := openResults(t.TempDir(), false, expected)
	must.NoError(t, err)
	defer all.file.Close()
	must.NoError(t, all.add(result{Test: "A#text", Served: true}))
	if got := all.settled("A"); len(got) > 0 {
		t.Errorf("%v is not repeated", got)
	}
	must.NoError(t, all.add(result{Test: "A#textOfAnotherKind", Failures: []string{"A.scala:10 words"}}))
	if got := all.settled("A"); len(got) != 2 {
		t.Errorf("the difference has shown, but only %v are settled", got)
	}
	must.NoError(t, all.report(io.Discard, true))
}
