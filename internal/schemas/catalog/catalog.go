// Package catalog has the state and the rules of a schema registry. Apply builds the state from the records of the
// topic _schemas, in Confluent's format. A request that changes something returns the records that would do it, and
// leaves the state as it is. The package uses no network and no clock.
//
// Apply parses no schema, so a start is cheap, and a text that our parsers refuse is still served. Apply needs
// the Catalog for itself. All other methods may run at the same time. They return errors of the type *Error.
package catalog

import (
	"cmp"
	"slices"

	"understudy/internal/schemas/format"
)

// Catalog is what the records of a topic say.
type Catalog struct {
	formats map[string]format.Parser // by schemaType
	parsed  *parsedCache

	subjects  map[string][]*version // by qualified name; ascending, and never empty
	ids       map[schemaID]*schema
	guids     map[guid][]*schema
	referrers map[place][]*schema
	highest   map[string]int32 // id that a context has ever had
	contexts  map[string]bool  // that have a CONTEXT record
	settings  map[string]Settings
	modes     map[string]string

	// spellings has the bytes of keys that others wrote differently. Compaction takes each for a key of its own.
	spellings map[key][]string
	// displaced has the keys whose last record is a late one that Apply has ignored.
	displaced []key
}

// schemaID names a schema: each context counts its own ids.
type schemaID struct {
	context string
	id      int32
}

// schema is a content with its id. It exists while a version has it, also a softly deleted one.
type schema struct {
	schemaID
	Content
	guid     guid
	versions []*version
}

// place names a version of a subject.
type place struct {
	subject string
	number  int32
}

type version struct {
	place
	schema  *schema
	deleted bool
}

// New returns an empty catalog for schemas in the given formats.
func New(formats map[string]format.Parser) *Catalog {
	return &Catalog{
		formats: formats, parsed: &parsedCache{},
		subjects: map[string][]*version{}, ids: map[schemaID]*schema{}, guids: map[guid][]*schema{},
		referrers: map[place][]*schema{}, highest: map[string]int32{}, contexts: map[string]bool{},
		settings: map[string]Settings{}, modes: map[string]string{}, spellings: map[key][]string{},
	}
}

// Successor returns an empty catalog, for reading the topic again. It gives out no id that c has known, even if the
// topic has lost records.
func (c *Catalog) Successor() *Catalog {
	next := New(c.formats)
	for _, context := range sortedKeys(c.highest) {
		next.highest[context] = c.highest[context]
	}
	return next
}

func (c *Catalog) search(at place) (index int, found bool) {
	return slices.BinarySearchFunc(c.subjects[at.subject], at.number, func(v *version, number int32) int { return cmp.Compare(v.number, number) })
}

// at returns a version, also a softly deleted one, or nil.
func (c *Catalog) at(at place) *version {
	if i, found := c.search(at); found {
		return c.subjects[at.subject][i]
	}
	return nil
}

// versions returns those of a subject in ascending order. The caller must not change the slice.
func (c *Catalog) versions(subject string, deleted bool) []*version {
	all := c.subjects[subject]
	isDeleted := func(v *version) bool { return v.deleted }
	if deleted || !slices.ContainsFunc(all, isDeleted) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), isDeleted)
}

// add stores a version in a free place. If the id is known, it has this content.
func (c *Catalog) add(at place, id schemaID, content Content, deleted bool) {
	s := c.ids[id]
	if s == nil {
		s = &schema{schemaID: id, Content: content, guid: content.guid()}
		c.ids[id], c.guids[s.guid] = s, append(c.guids[s.guid], s)
		for _, reference := range s.References {
			target := reference.place(id.context)
			c.referrers[target] = append(c.referrers[target], s)
		}
	}
	v := &version{at, s, deleted}
	s.versions = append(s.versions, v)
	i, _ := c.search(at)
	c.subjects[at.subject] = slices.Insert(c.subjects[at.subject], i, v)
}

func (c *Catalog) remove(v *version) {
	c.parsed.clear() // a parsed schema contains those that it refers to
	removeFrom(c.subjects, v.subject, v)
	s := v.schema
	if s.versions = slices.DeleteFunc(s.versions, func(other *version) bool { return other == v }); len(s.versions) > 0 {
		return
	}
	delete(c.ids, s.schemaID)
	removeFrom(c.guids, s.guid, s)
	for _, reference := range s.References {
		removeFrom(c.referrers, reference.place(s.context), s)
	}
}

// removeFrom takes a value out of a list, and an empty list out of its map.
func removeFrom[K, V comparable](lists map[K][]V, name K, value V) {
	if lists[name] = slices.DeleteFunc(lists[name], func(other V) bool { return other == value }); len(lists[name]) == 0 {
		delete(lists, name)
	}
}

func sortedKeys[V any](values map[string]V) []string {
	names := make([]string, 0, len(values))
	for name := range values { // any order: they are sorted below
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
