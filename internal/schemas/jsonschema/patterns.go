package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

const patternBytesMax = 1000 // a longer pattern is only compared as text

// checkPattern finds the faults that are faults in every dialect. Validators use those of JavaScript, Java and Python.
func checkPattern(pattern string) error {
	if len(pattern) > patternBytesMax || strings.Contains(pattern, "(?") || unicodeClasses(pattern) > 0 {
		return nil
	}
	var fault *syntax.Error
	if _, err := syntax.Parse(pattern, syntax.Perl); errors.As(err, &fault) && slices.Contains([]syntax.ErrorCode{
		syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrMissingBracket, syntax.ErrTrailingBackslash, syntax.ErrMissingRepeatArgument,
	}, fault.Code) {
		return fmt.Errorf("%.100q is no regular expression: %s", pattern, fault.Code)
	}
	return nil
}

// unicodeClasses counts what is slow to parse.
func unicodeClasses(pattern string) int { return strings.Count(strings.ToLower(pattern), `\p`) }

// A matcher has no expression if Go cannot run the pattern in linear time, or would read it differently.
type matcher struct {
	expression *regexp.Regexp
	size       int
}

// matches reports whether it is known that a text matches a pattern, or that it does not.
func (c *comparison) matches(pattern, text string) (yes, no bool) {
	m, known := c.matchers[pattern]
	if !known {
		m = c.matcher(pattern)
		c.matchers[pattern] = m
	}
	if !c.spend(1+len(pattern)/100+m.size*len(text)/20) || m.expression == nil {
		return false, false
	}
	// Dialects differ in what is a space, a digit, a letter or the end of a line.
	unusual := strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) && strings.Contains(pattern, `\`)
	if unusual || strings.ContainsAny(text, "\n\r\v\u0085\u2028\u2029") {
		return false, false
	}
	yes = m.expression.MatchString(text)
	return yes, !yes
}

func (c *comparison) matcher(pattern string) matcher {
	if len(pattern) > patternBytesMax || strings.Count(pattern, "(?") > strings.Count(pattern, "(?:") ||
		strings.Contains(pattern, "[:") || strings.Contains(pattern, "&&") || !c.spend(len(pattern)+1000*unicodeClasses(pattern)) {
		return matcher{}
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return matcher{}
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil || !c.spend(10*len(program.Inst)) {
		return matcher{}
	}
	expression, _ := regexp.Compile(pattern)
	return matcher{expression, len(program.Inst)}
}

// disjoint reports whether two patterns need different beginnings.
func disjoint(a, b string) bool {
	a, b = beginning(a), beginning(b)
	return !strings.HasPrefix(a, b) && !strings.HasPrefix(b, a)
}

// beginning returns a text with which all matches of a pattern begin.
func beginning(pattern string) string {
	pattern, anchored := strings.CutPrefix(pattern, "^")
	if !anchored || len(pattern) > patternBytesMax || strings.Contains(pattern, "|") {
		return ""
	}
	end := strings.IndexFunc(pattern, func(r rune) bool { return r > '~' || strings.ContainsRune(`\.+*?()[]{}^$`, r) })
	switch {
	case end < 0:
		return pattern
	case strings.ContainsRune("*?{", rune(pattern[end])):
		return pattern[:max(0, end-1)]
	}
	return pattern[:end]
}
