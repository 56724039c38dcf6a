package catalog

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// Content is the identity of a schema: in one context, equal contents have the same id.
type Content struct {
	Type       string      `json:"schemaType"` // in a request or an old record, "" is AVRO
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	// RuleSet is served if another registry has stored it. No new schema gets one.
	RuleSet json.RawMessage `json:"ruleSet,omitempty"`
	Text    string          `json:"schema"`
}

// Reference names a schema that another one needs.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"` // without a context, it is in that of the referring schema
	Version int32  `json:"version"`
}

func (r Reference) place(context string) place { return place{Qualify(context, r.Subject), r.Version} }

func compareReferences(a, b Reference) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
}

// sameReferences ignores the order, and the spelling of subjects.
func sameReferences(context string, a, b []Reference) bool {
	plain := func(references []Reference) []Reference {
		references = slices.Clone(references)
		for i := range references {
			references[i].Subject = Qualify(context, references[i].Subject)
		}
		slices.SortFunc(references, compareReferences)
		return references
	}
	return len(a) == len(b) && slices.Equal(plain(a), plain(b))
}

// tidy gives each meaning one form.
func (c *Content) tidy() {
	c.Type = cmp.Or(c.Type, "AVRO")
	if isEmpty(c.RuleSet) {
		c.RuleSet = nil
	}
}

// isEmpty reports whether a rule set has no rule. Clients send null, {} and empty lists.
func isEmpty(ruleSet json.RawMessage) bool {
	var lists map[string][]json.RawMessage
	if len(ruleSet) > 0 && json.Unmarshal(ruleSet, &lists) != nil {
		return false
	}
	for _, rules := range lists { // any order: one is enough
		if len(rules) > 0 {
			return false
		}
	}
	return true
}

// describesSameData reports whether a record that was written with one content can be read with the other.
func (c *Content) describesSameData(other *Content) bool {
	return c.Type == other.Type && c.Text == other.Text && slices.Equal(c.References, other.References)
}

func (c *Content) equal(other *Content) bool {
	return c.describesSameData(other) && c.Metadata.equal(other.Metadata) && string(c.RuleSet) == string(other.RuleSet)
}

type guid [md5.Size]byte

// guid is computed as Confluent's server does it, because records carry the result. Two contents can have the same one.
func (c *Content) guid() guid {
	hash := md5.New()
	write := func(texts ...string) {
		for _, text := range texts {
			_, _ = io.WriteString(hash, text) // a hash takes everything
		}
	}
	write(c.Text)
	for _, r := range c.References {
		write(r.Name, r.Subject, string(binary.BigEndian.AppendUint32(nil, uint32(r.Version))))
	}
	if m := c.Metadata; m != nil {
		write("\x01")
		for _, path := range sortedKeys(m.Tags) {
			write(path)
			write(sortedSet(m.Tags[path])...)
		}
		for _, name := range sortedKeys(m.Properties) {
			write(name, m.Properties[name])
		}
		write(sortedSet(m.Sensitive)...)
	}
	return guid(hash.Sum(nil))
}

func (g guid) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func parseGUID(text string) (guid, bool) {
	bytes, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(bytes) != md5.Size {
		return guid{}, false
	}
	return guid(bytes), true
}

// Metadata describes a schema for programs. It does not change once it is stored.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// versionProperty is a property that has the number of its version.
const versionProperty = "confluent:version"

// merged returns a new value, in which later layers replace the tags and properties of earlier ones. It is nil if empty.
func merged(layers ...*Metadata) *Metadata {
	m := &Metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, layer := range layers {
		if layer == nil {
			continue
		}
		for _, path := range sortedKeys(layer.Tags) {
			m.Tags[path] = sortedSet(layer.Tags[path])
		}
		maps.Copy(m.Properties, layer.Properties)
		m.Sensitive = sortedSet(append(m.Sensitive, layer.Sensitive...))
	}
	if len(m.Tags)+len(m.Properties)+len(m.Sensitive) == 0 {
		return nil
	}
	return m
}

func (m *Metadata) equal(other *Metadata) bool {
	a, b := merged(m), merged(other)
	if a == nil || b == nil {
		return a == b
	}
	return maps.EqualFunc(a.Tags, b.Tags, slices.Equal) && maps.Equal(a.Properties, b.Properties) && slices.Equal(a.Sensitive, b.Sensitive)
}

func (m *Metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

// withoutVersion returns a copy without versionProperty.
func (m *Metadata) withoutVersion() *Metadata {
	if m = merged(m); m != nil {
		delete(m.Properties, versionProperty)
	}
	return m
}

func sortedSet(texts []string) []string {
	sorted := append([]string{}, texts...)
	slices.Sort(sorted)
	return slices.Compact(sorted)
}
