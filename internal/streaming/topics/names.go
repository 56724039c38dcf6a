// Package topics has the rules for topics that clients create: their names, and the brokers that
// get their replicas.
package topics

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/refusal"
)

// ValidateName checks a name by Kafka's rules, with Kafka's messages (Topic.validate).
func ValidateName(name string) error {
	refuse := func(format string, args ...any) error {
		return refusal.New(kerr.InvalidTopicException, format, args...)
	}
	switch {
	case name == "":
		return refuse("Topic name is invalid: the empty string is not allowed")
	case name == "." || name == "..":
		return refuse("Topic name is invalid: '.' or '..' is not allowed")
	case len(name) > 249:
		return refuse("Topic name is invalid: the length of '%s' is longer than the max allowed length 249", name)
	}
	for i := 0; i < len(name); i++ {
		b := name[i]
		if b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9' || b == '.' || b == '_' || b == '-' {
			continue
		}
		return refuse("Topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	}
	return nil
}

// Colliding returns the existing topics, other than name itself, whose metric names
// would be the same: those equal after '.' becomes '_'.
func Colliding(name string, existing []string) []string {
	if !strings.ContainsAny(name, "._") {
		return nil
	}
	var out []string
	unified := strings.ReplaceAll(name, ".", "_")
	for _, other := range existing {
		if other != name && strings.ReplaceAll(other, ".", "_") == unified {
			out = append(out, other)
		}
	}
	return out
}

// Spellings returns a name, and all that collide with it. It returns nil if these are more than a limit.
func Spellings(name string, limit int) []string {
	all := []string{strings.ReplaceAll(name, ".", "_")}
	for at := 0; at < len(name) && len(all) <= limit; at++ {
		if all[0][at] == '_' {
			for _, other := range all {
				all = append(all, other[:at]+"."+other[at+1:])
			}
		}
	}
	if len(all) > limit {
		return nil
	}
	return all
}

// Folded is the same for names that Colliding or CheckCase may take for the same.
func Folded(name string) string { return strings.ToLower(strings.ReplaceAll(name, ".", "_")) }

// CheckCase returns an error if an existing topic differs from a name only in case, and the disk would give both the
// same folders. It asks about the disk only then.
func CheckCase(name string, existing []string, diskIgnoresCase func() bool) error {
	for _, other := range existing {
		if other != name && strings.EqualFold(other, name) && diskIgnoresCase() {
			return refusal.New(kerr.InvalidTopicException, "Topic '%s' collides with the existing topic '%s', because the disk of "+
				"the log directory ignores case. Choose another name, or a disk that is case-sensitive.", name, other)
		}
	}
	return nil
}
