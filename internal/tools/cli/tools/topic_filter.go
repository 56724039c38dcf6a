package tools

import (
	"fmt"
	"strings"

	"github.com/dlclark/regexp2"
)

// topicFilter returns a function for the pattern that Kafka's tools take for a topic: a regular expression
// of Java for the whole name, in which a comma separates alternatives. The empty pattern matches no topic.
func topicFilter(pattern string) (func(string) bool, error) {
	expression := strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(strings.TrimSpace(pattern)), `"'`)
	// Alone first: a)|(b is no expression, but would be one in parentheses.
	compiled, err := regexp2.Compile(expression, regexp2.RE2)
	if err == nil {
		compiled, err = regexp2.Compile(`\A(?:`+expression+`)\z`, regexp2.RE2)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is an invalid regex.", expression)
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
