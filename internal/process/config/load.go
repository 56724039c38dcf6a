package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"understudy/internal/security/jaas"
)

// fileBytesMax limits the size of a configuration file. If the path names a data file by mistake,
// it is refused and not read.
const fileBytesMax = 4 << 20

// load reads a properties file and applies the overrides.
func load(path string, overrides []string) (map[string]string, error) {
	values := map[string]string{}
	if path != "" {
		data, err := readFile(path)
		if err != nil {
			return nil, err
		}
		if values, err = ParseProperties(data); err != nil {
			return nil, fmt.Errorf("configuration %s: %w", path, err)
		}
	}
	var problems Problems
	for _, override := range overrides {
		name, value, found := strings.Cut(override, "=")
		name = strings.TrimSpace(name)
		if !found || name == "" {
			problems.add("--override", "", "is not of the form key=value", "write --override key=value")
			continue
		}
		values[name] = strings.TrimSpace(value)
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return values, ResolveProviders(values)
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("configuration %s: no such file; check the path after --config", path)
	case err != nil:
		return nil, fmt.Errorf("configuration: %w", err)
	case info.IsDir():
		return nil, fmt.Errorf("configuration %s: a directory; name the file in it", path)
	case info.Size() > fileBytesMax:
		return nil, fmt.Errorf("configuration %s: %d bytes is too large for a configuration file; check the path", path, info.Size())
	}
	return os.ReadFile(path)
}

// settings holds the values of a file and the table of their keys. Its getters return the default
// if a value is missing or invalid. Invalid values are reported in problems.
type settings struct {
	table    table
	values   map[string]string
	problems Problems
	warnings []Warning
	logins   map[string][]jaas.Module // the sections of the JAAS file
	seats    map[string]string        // the group.N and weight.N lines of an ensemble
	misspelt map[string]Problem       // unknown keys, by the known one that may be meant
	noSASL   bool                     // it is a broker, and no listener can have SASL
}

// err returns the problems. A key that is reported as missing can be there under a misspelt name.
func (s *settings) err() error {
	for _, problem := range slices.Clone(s.problems) {
		if cause, found := s.misspelt[problem.Key]; found {
			s.problems = append(s.problems, cause)
			delete(s.misspelt, problem.Key)
		}
	}
	return s.problems.err()
}

// newSettings checks every value against the table. It passes keys that are not in the table to
// other, which handles families of keys with a common prefix and returns false for unknown keys.
func newSettings(t table, values map[string]string, strict bool, server string, other func(s *settings, name, value string) bool) *settings {
	s := &settings{table: t, values: map[string]string{}, misspelt: map[string]Problem{}}
	protocols := values["listeners"] + values["advertised.listeners"] + values["listener.security.protocol.map"]
	s.noSASL = server == "Kafka" && !strings.Contains(strings.ToUpper(protocols), "SASL_")
	for _, name := range sortedKeys(values) {
		value := strings.TrimSpace(values[name])
		k := t.byName[name]
		if k != nil && server == "ZooKeeper" {
			k, value = k.inZoo(values), k.asJava(value)
		}
		if reason, remedy, meant := k.misread(name, value); reason != "" {
			s.problems.add(name, value, reason, remedy)
			value = meant // so that nothing else is wrong with it
		}
		switch {
		case name == JAASText:
		case jvmTLS.byName[name] != nil:
			s.take(jvmTLS.byName[name], value, "Java")
		case k == nil && server == "Kafka" && s.listenerSecurity(name, value):
		case server == "Kafka" && IsForeignTiering(name, value):
			s.problems.add(name, value, "understudy cannot read Confluent's tiered storage, and would hide the records there", ForeignTieringRemedy)
		case k == nil && other(s, name, value):
		case k == nil:
			s.unknown(name, value, strict)
		default:
			s.take(k, value, server)
		}
	}
	s.readJAAS(values[JAASText])
	return s
}

func (s *settings) take(k *key, value, server string) {
	reason, remedy := k.examine(value)
	switch {
	case reason == "":
	case server == "ZooKeeper" && k.support == noEffect: // its code takes the default instead
		s.warn(k.name, k.show(value), reason+", and has no effect here: it "+k.text)
		return
	default:
		s.problems.add(k.name, k.show(value), reason, remedy)
		return
	}
	s.values[k.name] = value
	switch {
	case k.support == security && !k.isDefault(value) && !isBuiltIn(k.name, "", value):
		s.refuseSecurity(k.name, k.show(value), k.text)
	case k.support == noEffect:
		s.warn(k.name, k.show(value),
			"known to "+server+", no effect here: it "+k.text)
	}
}

func (s *settings) warn(name, value, message string) {
	s.warnings = append(s.warnings, Warning{Key: name, Value: value, Message: message})
}

// refuseSecurity reports a security setting that is not enforced, so that the server does not
// start.
func (s *settings) refuseSecurity(name, value, text string) {
	s.problems.add(name, value, "a security setting that is not enforced yet (it "+text+")",
		"remove it to run without this protection")
}

// unknown reports a key that is in no table. Its value can be a secret, so it is left out.
func (s *settings) unknown(name, value string, strict bool) {
	s.values[name] = value // a plugin's key: kept for DescribeConfigs
	message := "no such key"
	near := nearest(name, s.table.names)
	if near != "" {
		message += "; did you mean " + near + "?"
	}
	idle := s.noSASL && strings.HasPrefix(near, "sasl.")
	switch {
	case strict:
		s.problems.add(name, "", message, "correct or remove it, or start without --strict")
	case near != "" && s.table.byName[near].support == supported && protects(near) && !idle && distance(name, near, 3) < 3:
		s.problems.add(name, "", message, "that one protects the server, which does not start without it; correct the name, or remove the line")
	default:
		s.warnings = append(s.warnings, Warning{Key: name, Message: message, Unknown: true})
		s.misspelt[near] = Problem{Key: name, Reason: message, Remedy: "correct the name"}
	}
}

// protects reports whether a key makes a server safer, so that a server with a typing error in its name
// must not start.
func protects(name string) bool {
	for _, family := range []string{
		"authorizer.", "encryption.", "enforce.auth.", "sasl.", "security.", "sessionRequireClientSASLAuth", "ssl.", "sslQuorum", "super.users", "zookeeper.set.acl", "zookeeper.ssl.",
	} {
		if strings.HasPrefix(name, family) {
			return true
		}
	}
	return false
}

func (t table) names(yield func(string)) {
	for i := range t.ordered {
		yield(t.ordered[i].name)
	}
}

func (k *key) isDefault(value string) bool {
	if k.fallback == unset {
		return value == ""
	}
	return strings.EqualFold(value, k.fallback) || value == "" && (k.typ == String || k.typ == List || k.typ == Class)
}

// show hides a password.
func (k *key) show(value string) string {
	if k.typ == Password {
		return "[hidden]"
	}
	return value
}

func sortedKeys(m map[string]string) []string {
	return slices.Sorted(maps.Keys(m))
}
