package tools

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/dlclark/regexp2"
)

// commonSyntax matches the parts of a pattern that mean the same to Java and to regexp2. The rest would select other
// topics than with Kafka's tools, or topics where those refuse the pattern: to regexp2, ${UNSET}|a is no error.
var commonSyntax = func() *regexp.Regexp {
	const (
		escape     = `\\(?:[^0-9A-Za-z<>]|[dDsSwWnrt]|[pP]\{[LNP][a-z]?\}|x[[:xdigit:]]{2}|u[[:xdigit:]]{4})`
		class      = `\[\^?(?:[^][\\&]|` + escape + `)+\]`
		group      = `\(\?(?:[:=!>]|<[=!]|<[A-Za-z][0-9A-Za-z]*>|[ims-]+[:)])|\(`
		repetition = `(?:[*+?]|\{[0-9]+\})\??`
		atom       = `[^[\\({*+?|^$]|\\[1-9]\b|` + escape + `|` + class
	)
	return regexp.MustCompile(`\A(?:(?:` + atom + `)(?:` + repetition + `)?|` + group + `|\\[AbBzZ]|[|^$])*`)
}()

// topicFilter returns a function for the pattern that Kafka's tools take for a topic: a regular expression
// of Java for the whole name, in which a comma separates alternatives. The empty pattern matches no topic.
func topicFilter(pattern string) (func(string) bool, error) {
	expression := strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(strings.TrimSpace(pattern)), `"'`)
	// Alone first: a)|(b is no expression, but would be one in parentheses.
	compiled, err := regexp2.Compile(expression, regexp2.RE2)
	if err == nil {
		compiled, err = regexp2.Compile(`\A(?:`+expression+`)\z`, regexp2.RE2)
	}
	rest := expression[len(commonSyntax.FindString(expression)):]
	if err != nil || strings.HasPrefix(rest, "{") {
		return nil, fmt.Errorf("%s is an invalid regex.", expression)
	}
	if rest != "" {
		return nil, fmt.Errorf("The regex %s is not supported from %s on. List the topics, or use plain classes such as [a-z].", expression, rest)
	}
	return func(name string) bool {
		matches, _ := compiled.MatchString(name) // it fails only after a time limit, and has none
		return matches
	}, nil
}

// topics returns the filter of --topic. Without the option, it matches all topics.
func (a *arguments) topics() (func(string) bool, error) {
	if !a.has("topic") {
		return func(string) bool { return true }, nil
	}
	return topicFilter(a.text("topic"))
}
