// Package config defines every configuration key: Kafka's for brokers (server.properties) and
// topics, and ZooKeeper's for the members of an ensemble (zoo.cfg). Each key appears once, as data: name, type,
// default, bounds, whether it can change at run time, whether understudy supports it, and a line of
// text. Parsing, checks, DescribeConfigs and a topic's effective settings all derive from these
// tables (keys_*.go).
//
// A check reports all problems together (Problems), each with the key, the value, the reason and
// the remedy. A security setting that is not enforced is a problem: starting without the protection
// would be worse than not starting. A key that Apache's server knows, but understudy does not
// support, gives a Warning that says what the key would have done. An unknown key gives a Warning
// with the nearest known name, or a problem if strict is set.
//
// The results, Broker and Zoo, are plain values, so that the rest of the program does not
// need the keys.
package config

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// Type is a key's type; the numbers are those of DescribeConfigs.
type Type int8

const (
	Bool     Type = 1
	String   Type = 2
	Int      Type = 3
	Short    Type = 4
	Long     Type = 5
	Double   Type = 6
	List     Type = 7
	Class    Type = 8
	Password Type = 9
)

// dynamic says which part of the broker applies a new value while the broker runs. If there is
// none, CheckDynamic refuses the change.
type dynamic uint8

const (
	readOnly       dynamic = iota // Kafka needs a restart, too
	inTopics                      // the logs: the key is the default of a topic's setting (LogConfig)
	inBroker                      // the part of the broker that uses the field of Running
	inOneBroker                   // the same, but there is no default for all brokers
	automatic                     // none is needed: there are as many goroutines as there is work for
	fixedHere                     // none, unlike in Kafka
	fixedPerBroker                // none, unlike in Kafka, which can change it for one broker but not for all
)

// support says what happens if a key is set.
type support uint8

const (
	supported support = iota
	noEffect          // Apache's server uses it, understudy ignores it: a warning
	security          // it protects Apache's server, but not understudy: no start
)

// key is one configuration key.
type key struct {
	name     string
	typ      Type
	fallback string // the default as text; unset if there is none
	check    *bounds
	dynamic  dynamic
	support  support
	text     string
}

// Special values of key.fallback.
const (
	unset     = "\x00"
	intMax    = "2147483647"
	longMax   = "9223372036854775807"
	doubleMax = "1.7976931348623157E308"
)

// table is a set of keys, in order and by name.
type table struct {
	ordered []key
	byName  map[string]*key
}

func index(keys []key) table {
	t := table{ordered: keys, byName: make(map[string]*key, len(keys))}
	for i := range keys {
		t.byName[keys[i].name] = &keys[i]
	}
	return t
}

// sorted joins lists of keys.
func sorted(lists ...[]key) []key {
	return slices.SortedFunc(slices.Values(slices.Concat(lists...)), func(a, b key) int { return strings.Compare(a.name, b.name) })
}

// Problem is one fault of a configuration.
type Problem struct {
	Key    string
	Value  string // hidden for passwords
	Reason string
	Remedy string
}

func (p Problem) String() string {
	var text strings.Builder
	text.WriteString(p.Key)
	if p.Value != "" {
		text.WriteString("=" + p.Value)
	}
	text.WriteString(": " + p.Reason)
	if p.Remedy != "" {
		text.WriteString("; " + p.Remedy)
	}
	return text.String()
}

// Problems holds every problem found. As an error, it has one line.
type Problems []Problem

func (p Problems) Error() string {
	if len(p) == 1 {
		return "configuration: " + p[0].String()
	}
	texts := make([]string, len(p))
	for i, problem := range p {
		texts[i] = fmt.Sprintf("(%d) %s", i+1, problem)
	}
	return fmt.Sprintf("configuration has %d problems: %s", len(p), strings.Join(texts, " "))
}

func (p *Problems) add(key, value, reason, remedy string) {
	*p = append(*p, Problem{Key: key, Value: value, Reason: reason, Remedy: remedy})
}

// err returns nil for no problems.
func (p Problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return p
}

// Warning is about a setting that is accepted but has no effect, or that is unknown.
type Warning struct {
	Key     string
	Value   string // "" for unknown keys, whose values can be secrets
	Message string
	Unknown bool // no table has the key
}

func (w Warning) String() string {
	return Problem{Key: w.Key, Value: w.Value, Reason: w.Message}.String()
}

// Warn logs the warnings about a configuration.
func Warn(logger *slog.Logger, warnings []Warning) {
	for _, warning := range warnings {
		details := []any{"key", warning.Key}
		if warning.Value != "" {
			details = append(details, "value", warning.Value)
		}
		logger.Warn("configuration", append(details, "effect", warning.Message)...)
	}
}

// IsBrokerKey reports whether Kafka's brokers know a key.
func IsBrokerKey(name string) bool { return brokerKeys.byName[name] != nil }

// UnsupportedClass reports whether a broker's setting names a Java class whose work understudy does not do, and
// whether that stops the start.
func UnsupportedClass(name, value string) (unsupported, stops bool) {
	k := brokerKeys.byName[name]
	if k == nil || k.typ != Class && k.check != authorizers || k.isDefault(value) {
		return false, false
	}
	s := &settings{values: map[string]string{}}
	s.take(k, value, "Kafka")
	return len(s.problems)+len(s.warnings) > 0, len(s.problems) > 0
}
