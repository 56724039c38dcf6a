package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// reasonsMax bounds the reasons in one answer.
const reasonsMax = 100

// Check returns why a schema is incompatible with a version of a subject. With the number 0, it checks as Register does.
func (c *Catalog) Check(subject string, number int32, request Request) ([]string, error) {
	live := c.versions(subject, false)
	against := live
	if number != 0 && (number != Latest || len(live) > 0) { // a first schema fits the latest one of an empty subject
		v, err := c.find(subject, number, false)
		if err != nil {
			return nil, noVersion(number)
		}
		against = []*version{v}
	}
	n, err := c.candidate(subject, request, false)
	if err != nil {
		return nil, err
	}
	if n.RuleSet != nil {
		return nil, noRules("The schema")
	}
	n.inherit(live)
	if err := c.parseCandidate(n, true); err != nil {
		return nil, err
	}
	if n.refusal != nil && c.match(n, live, func(*version) bool { return true }) == nil {
		return nil, n.refusal
	}
	return c.incompatibilities(n, n.compared(against)), nil
}

// compared returns those of the versions that the settings compare the candidate with.
func (n *candidate) compared(versions []*version) []*version {
	if group := n.policy.Group; group != "" {
		versions = slices.DeleteFunc(slices.Clone(versions), func(v *version) bool {
			return v.schema.Metadata.property(group) != n.Metadata.property(group)
		})
	}
	switch {
	case n.policy.Level == "NONE":
		return nil
	case strings.HasSuffix(n.policy.Level, "_TRANSITIVE"):
		return versions
	}
	return versions[max(0, len(versions)-1):]
}

// incompatibilities returns the reasons for the newest version that has any.
func (c *Catalog) incompatibilities(n *candidate, versions []*version) []string {
	for _, v := range slices.Backward(versions) {
		if reasons := c.compare(n, v); len(reasons) > 0 {
			return append(reasons[:min(len(reasons), reasonsMax)], "the compatibility level is "+n.policy.Level)
		}
	}
	return nil
}

func (c *Catalog) compare(n *candidate, v *version) (reasons []string) {
	if v.schema.Type != n.Type {
		return []string{fmt.Sprintf("version %d has the type %s, and the new schema %s", v.number, v.schema.Type, n.Type)}
	}
	old, err := c.stored(v.schema)
	if err != nil {
		return []string{fmt.Sprintf("version %d cannot be compared: %v", v.number, err)}
	}
	if !strings.HasPrefix(n.policy.Level, "FORWARD") {
		for _, reason := range n.parsed.CannotRead(old) {
			reasons = append(reasons, fmt.Sprintf("the new schema cannot read data of version %d: %s", v.number, reason))
		}
	}
	if !strings.HasPrefix(n.policy.Level, "BACKWARD") {
		for _, reason := range old.CannotRead(n.parsed) {
			reasons = append(reasons, fmt.Sprintf("version %d cannot read data of the new schema: %s", v.number, reason))
		}
	}
	return reasons
}
