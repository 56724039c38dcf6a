package kerberos

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Rules convert a principal to the name of a user (sasl.kerberos.principal.to.local.rules, and
// ZooKeeper's security.auth_to_local). The first rule that matches applies.
type Rules []rule

// rule has the form RULE:[components:format](match)s/from/to/g/L. All parts after the bracket can be
// left out.
type rule struct {
	components int    // the rule is for principals with as many, such as 2 for kafka/host; 0: DEFAULT
	format     string // the text that the other parts use: $0 is the realm, $1 and $2 are the components
	match      *regexp.Regexp
	from       *regexp.Regexp // nil: the text is the name
	to         string
	all        bool // replaces every match of from
	change     func(string) string
}

var (
	ruleForm  = regexp.MustCompile(`^(?:DEFAULT|RULE:\[(\d+):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g?))?(?:/?([LU]))?)(?:[\s,]+|$)`)
	groupForm = regexp.MustCompile(`\$(\d)`)
)

// ParseRules reads rules that are separated by commas or spaces.
func ParseRules(text string) (Rules, error) {
	var rules Rules
	for text = strings.TrimSpace(text); text != ""; {
		parts := ruleForm.FindStringSubmatch(text)
		if parts == nil {
			return nil, fmt.Errorf("%q is neither DEFAULT nor of the form RULE:[1:$1@$0](match)s/from/to/", text)
		}
		text = text[len(parts[0]):]
		r := rule{format: parts[2], to: groupForm.ReplaceAllString(parts[5], "$${$1}"), all: parts[6] != ""}
		r.components, _ = strconv.Atoi(parts[1])
		r.change = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[parts[7]]
		var err error
		if parts[3] != "" {
			if r.match, err = regexp.Compile("^(?:" + parts[3] + ")$"); err != nil {
				return nil, err
			}
		}
		if parts[4] != "" {
			if r.from, err = regexp.Compile(parts[4]); err != nil {
				return nil, err
			}
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// apply returns the name for a principal. parts has its realm and its components.
func (rules Rules) apply(defaultRealm string, parts []string) (string, error) {
	for _, r := range rules {
		if name, applies := r.apply(defaultRealm, parts); applies {
			return name, nil
		}
	}
	return "", errors.New("no rule converts the principal to a user's name")
}

func (r *rule) apply(defaultRealm string, parts []string) (name string, applies bool) {
	if r.components == 0 {
		return parts[1], parts[0] == defaultRealm
	}
	if r.components != len(parts)-1 {
		return "", false
	}
	text := groupForm.ReplaceAllStringFunc(r.format, func(reference string) string {
		if i := int(reference[1] - '0'); i < len(parts) {
			return parts[i]
		}
		return ""
	})
	if r.match != nil && !r.match.MatchString(text) {
		return "", false
	}
	if r.from != nil {
		text = r.replace(text)
	}
	if r.change != nil {
		text = r.change(text)
	}
	return text, true
}

func (r *rule) replace(text string) string {
	found := r.from.FindStringSubmatchIndex(text)
	if r.all || found == nil {
		return r.from.ReplaceAllString(text, r.to)
	}
	return text[:found[0]] + string(r.from.ExpandString(nil, r.to, text, found)) + text[found[1]:]
}

// user returns the name of the user whom a principal represents.
func (s *Service) user(components []string, realm string) (string, error) {
	principal := strings.Join(components, "/") + "@" + realm
	strange := func(part string) bool { return part == "" || strings.ContainsAny(part, "/@") }
	if len(components) == 0 || len(components) > 2 || slices.ContainsFunc(components, strange) {
		return "", fmt.Errorf("%s is the name of neither a user nor a service", principal)
	}
	name, err := s.config.Rules.apply(s.realms.LibDefaults.DefaultRealm, append([]string{realm}, components...))
	if err == nil && strange(name) {
		err = fmt.Errorf("the rules convert the principal to %q, which is no user's name", name)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", principal, err)
	}
	if s.config.KeepHost && len(components) == 2 {
		name += "/" + components[1]
	}
	if s.config.KeepRealm {
		name += "@" + realm
	}
	return name, nil
}
