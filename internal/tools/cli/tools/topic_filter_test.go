package tools

import (
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

func TestTopicFilterSelectsAsJavaDoes(t *testing.T) {
	for pattern, want := range map[string]string{
		"": "", "a,ab": "a ab", "a.*": "a ab a.b", `a\.b`: "a.b", "^(?!a).+$": "c c-1", `[a-c]{2}`: "ab", `[^a]-\d+?`: "c-1",
		`\p{Ll}\x62`: "ab", "(?i)AB": "ab", `(?:a|c)(-[\w.-])?`: "a c c-1",
	} {
		matches, err := topicFilter(pattern)
		must.NoError(t, err)
		got := slices.DeleteFunc([]string{"a", "ab", "a.b", "c", "c-1"}, func(name string) bool { return !matches(name) })
		if strings.Join(got, " ") != want {
			t.Errorf("%s selects %v, want %s", pattern, got, want)
		}
	}
}

func TestTopicFilterRefusesWhatJavaReadsOtherwise(t *testing.T) {
	for _, pattern := range []string{
		"{a,ab,c}", "${T},a", "a{1,2}", "a)|(b", "[a-c&&b]+", "[[:alpha:]]+", "[a-c-[b]]", `\Qa\E`, `\p{Alpha}`, `\141`, "(?P<n>a)", "a*+", "(?#x)a",
	} {
		if _, err := topicFilter(pattern); err == nil {
			t.Errorf("%s is accepted", pattern)
		}
	}
}
