package authentication

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlclark/regexp2"
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// PrincipalRules convert the subject of a certificate to the name of a user
// (ssl.principal.mapping.rules). The first rule that matches the whole subject applies. The result is
// that of Kafka's SslPrincipalMapper: ACLs have such names, also those that deny something.
type PrincipalRules []principalRule

type principalRule struct {
	whole       *regexp2.Regexp // nil: DEFAULT, the subject itself
	part        *regexp2.Regexp // the same pattern, anywhere in the subject
	names       map[string]int  // the numbers of the groups with a name
	replacement []rune
	change      func(string) string
}

// matchTimeout bounds one match. The subject comes from a client, and some patterns take a time that
// doubles with each of its characters.
const matchTimeout = time.Second

// javaClasses makes \w, \d and \s match ASCII characters only, as in Java.
const javaClasses = regexp2.RE2

// ruleForm is one item of the list, with the comma after it.
var ruleForm = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))?\s*(?:,|$)`)

// ParsePrincipalRules reads rules of the form RULE:pattern/replacement/[LU], or DEFAULT, separated
// by commas.
func ParsePrincipalRules(text string) (PrincipalRules, error) {
	var rules PrincipalRules
	for text = strings.TrimSpace(text); text != ""; {
		parts := ruleForm.FindStringSubmatch(text)
		if parts == nil {
			return nil, fmt.Errorf("%q is neither DEFAULT nor RULE:pattern/replacement/ with L, U or nothing at the end", text)
		}
		text = text[len(parts[0]):]
		switch {
		case parts[1] != "":
			rules = append(rules, principalRule{})
		case strings.Contains(parts[0], "RULE:"):
			rule, err := newPrincipalRule(parts[2], parts[3], parts[4])
			if err != nil {
				return nil, err
			}
			rules = append(rules, rule)
		}
	}
	return rules, nil
}

func newPrincipalRule(pattern, replacement, change string) (principalRule, error) {
	pattern, names := numberGroups(pattern)
	part, err := regexp2.Compile(pattern, javaClasses)
	if err != nil {
		return principalRule{}, err
	}
	whole, err := regexp2.Compile(`\A(?:`+pattern+`)\z`, javaClasses)
	if err != nil {
		return principalRule{}, err
	}
	part.MatchTimeout, whole.MatchTimeout = matchTimeout, matchTimeout
	rule := principalRule{whole: whole, part: part, names: names, replacement: escapeMissingGroups([]rune(replacement), len(part.GetGroupNumbers())-1)}
	switch change {
	case "L":
		rule.change = cases.Lower(language.English).String
	case "U":
		rule.change = cases.Upper(language.English).String
	}
	return rule, nil
}

// numberGroups removes the names of groups from a pattern, and returns their numbers. Java counts all
// groups together, and package regexp2 those with a name after the others. It also translates Java's names of classes.
func numberGroups(pattern string) (string, map[string]int) {
	var out strings.Builder
	names, groups, class := map[string]int{}, 0, false
	for i := 0; i < len(pattern); i++ {
		if posix := posixClass.FindStringSubmatch(pattern[i:]); posix != nil {
			named := "[:" + strings.ToLower(posix[1]) + ":]"
			if !class {
				named = "[" + named + "]"
			}
			out.WriteString(named)
			i += len(posix[0]) - 1
			continue
		}
		out.WriteByte(pattern[i])
		switch pattern[i] {
		case '\\':
			if i++; i < len(pattern) {
				out.WriteByte(pattern[i])
			}
		case '[':
			class = true
		case ']':
			class = false
		case '(':
			if class {
				continue
			}
			if named := groupName.FindStringSubmatch(pattern[i+1:]); named != nil {
				i += len(named[0])
				names[named[1]] = groups + 1
			} else if strings.HasPrefix(pattern[i+1:], "?") {
				continue
			}
			groups++
		}
	}
	return out.String(), names
}

var (
	groupName  = regexp.MustCompile(`^\?<([a-zA-Z][a-zA-Z0-9]*)>`)
	posixClass = regexp.MustCompile(`^\\p\{(Alnum|Alpha|ASCII|Blank|Cntrl|Digit|Graph|Lower|Print|Punct|Space|Upper|XDigit)\}`)
)

// Apply returns the name for a subject.
func (rules PrincipalRules) Apply(subject string) (string, error) {
	for _, rule := range rules {
		if rule.whole == nil {
			return subject, nil
		}
		matches, err := rule.whole.MatchString(subject)
		if err != nil {
			return "", fmt.Errorf("match ssl.principal.mapping.rules with %s: %w", subject, err)
		}
		if !matches {
			continue
		}
		name, err := rule.replace([]rune(subject))
		if err != nil {
			return "", fmt.Errorf("apply ssl.principal.mapping.rules to %s: %w", subject, err)
		}
		if rule.change != nil {
			name = rule.change(name)
		}
		return name, nil
	}
	if len(rules) == 0 {
		return subject, nil
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s", subject)
}

// replace replaces every match of the pattern, as String.replaceAll does in Java. There may be
// several: (.*) also matches the nothing at the end.
func (r *principalRule) replace(subject []rune) (string, error) {
	var out strings.Builder
	at := 0
	match, err := r.part.FindRunesMatch(subject)
	for ; err == nil && match != nil; match, err = r.part.FindNextMatch(match) {
		out.WriteString(string(subject[at:match.Index]))
		if err := r.expand(&out, match); err != nil {
			return "", err
		}
		at = match.Index + match.Length
	}
	out.WriteString(string(subject[at:]))
	return out.String(), err
}

// expand writes the replacement for a match. $ and a number are a group of the pattern, with as many
// digits as give an existing one. A backslash makes the next character literal.
func (r *principalRule) expand(out *strings.Builder, match *regexp2.Match) error {
	text := r.replacement
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' && text[i] != '$' {
			out.WriteRune(text[i])
			continue
		}
		reference := text[i] == '$'
		i++
		switch {
		case i == len(text):
			return errors.New("the replacement ends with a special character")
		case !reference:
			out.WriteRune(text[i])
			continue
		case text[i] == '{':
			end := slices.Index(text[i:], '}')
			if end < 0 {
				return errors.New("the replacement has no end of the name of a group")
			}
			number, found := r.names[string(text[i+1:i+end])]
			if !found {
				return fmt.Errorf("the pattern has no group %s", string(text[i+1:i+end]))
			}
			out.WriteString(match.GroupByNumber(number).String())
			i += end
			continue
		case text[i] < '0' || text[i] > '9':
			return errors.New("the replacement has a $ without a group")
		}
		number := int(text[i] - '0')
		for i+1 < len(text) && text[i+1] >= '0' && text[i+1] <= '9' && 10*number+int(text[i+1]-'0') < match.GroupCount() {
			i++
			number = 10*number + int(text[i]-'0')
		}
		if number >= match.GroupCount() {
			return fmt.Errorf("the pattern has no group %d", number)
		}
		out.WriteString(match.GroupByNumber(number).String())
	}
	return nil
}

var groupForm = regexp2.MustCompile(`\$(\d+)`, regexp2.ECMAScript)

// escapeMissingGroups puts a backslash before references to groups that the pattern does not have,
// if it has any. Like Kafka, it inserts further ones at the places that they had before the first.
func escapeMissingGroups(replacement []rune, groups int) []rune {
	out := replacement
	if groups == 0 {
		return out
	}
	match, _ := groupForm.FindRunesMatch(replacement) // only a timeout is an error
	for ; match != nil; match, _ = groupForm.FindNextMatch(match) {
		digits := match.GroupByNumber(1).String()
		number, err := strconv.Atoi(digits)
		for number > groups && number >= 10 {
			number /= 10
		}
		if err == nil && digits[0] != '0' && number > groups {
			out = append(append(append([]rune{}, out[:match.Index]...), '\\'), out[match.Index:]...)
		}
	}
	return out
}
