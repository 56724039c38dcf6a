package catalog

import (
	"cmp"
	"slices"
)

// Latest is the number that represents the highest version of a subject that is not deleted.
const Latest = -1

// Version is a version of a subject, as clients get it. Its slices and maps are shared, and must not be changed.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid"`
	Content
	Deleted bool `json:"deleted,omitempty"`

	schema *schema
}

func (v *version) describe() Version {
	return Version{v.subject, v.number, v.schema.id, v.schema.guid.String(), v.schema.Content, v.deleted, v.schema}
}

// Selection says which versions a list has.
type Selection int

// The selections, which concern softly deleted versions.
const (
	WithoutDeleted Selection = iota
	WithDeleted
	OnlyDeleted
)

func (s Selection) has(v *version) bool { return s == WithDeleted || v.deleted == (s == OnlyDeleted) }

// Subjects returns the sorted names that begin with a prefix. A subject is deleted if all its versions are.
func (c *Catalog) Subjects(prefix string, selection Selection) []string {
	return slices.DeleteFunc(sortedKeys(c.subjects), func(subject string) bool {
		live := slices.ContainsFunc(c.subjects[subject], WithoutDeleted.has)
		return !hasPrefix(subject, prefix) || selection != WithDeleted && live == (selection == OnlyDeleted)
	})
}

// Contexts returns their sorted names.
func (c *Catalog) Contexts() []string {
	names := append(sortedKeys(c.contexts), defaultContext)
	for _, subject := range c.Subjects(AnyContext, WithDeleted) { // Karapace writes no CONTEXT records
		names = append(names, contextOf(subject))
	}
	return sortedSet(names)
}

// Versions returns those of a subject, in ascending order.
func (c *Catalog) Versions(subject string, selection Selection) ([]Version, error) {
	var found []Version
	for _, v := range c.subjects[subject] {
		if selection.has(v) {
			found = append(found, v.describe())
		}
	}
	if len(found) == 0 && (selection != OnlyDeleted || len(c.subjects[subject]) == 0) {
		return nil, noSubject(subject)
	}
	return found, nil
}

func numbers(versions []*version) (found []int32) {
	for _, v := range versions {
		found = append(found, v.number)
	}
	return found
}

func noVersion(number int32) error { return Errorf(NoVersion, "Version %d not found.", number) }

func (c *Catalog) find(subject string, number int32, deleted bool) (*version, error) {
	if v := c.at(place{subject, number}); v != nil && (deleted || !v.deleted) {
		return v, nil
	}
	switch live := c.versions(subject, false); {
	case len(c.versions(subject, deleted)) == 0:
		return nil, noSubject(subject)
	case number == Latest && len(live) > 0:
		return live[len(live)-1], nil
	}
	return nil, noVersion(number)
}

// Version returns one of a subject.
func (c *Catalog) Version(subject string, number int32, deleted bool) (Version, error) {
	v, err := c.find(subject, number, deleted)
	if err != nil {
		return Version{}, err
	}
	return v.describe(), nil
}

// WithProperties returns the latest version of a subject whose metadata has the properties.
func (c *Catalog) WithProperties(subject string, properties map[string]string, deleted bool) (Version, error) {
	versions, names := c.versions(subject, deleted), sortedKeys(properties)
	if len(versions) == 0 {
		return Version{}, noSubject(subject)
	}
	for _, v := range slices.Backward(versions) {
		if !slices.ContainsFunc(names, func(name string) bool { return v.schema.Metadata.property(name) != properties[name] }) {
			return v.describe(), nil
		}
	}
	return Version{}, Errorf(NoSchema, "Schema not found")
}

// ReferencedBy returns the ids of the schemas that refer to a version, and are not deleted.
func (c *Catalog) ReferencedBy(subject string, number int32) ([]int32, error) {
	v, err := c.find(subject, number, true)
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, s := range c.referrers[v.place] {
		if slices.ContainsFunc(s.versions, WithoutDeleted.has) {
			ids = append(ids, s.id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// schemaOf looks in the subject's context. Consumers often name no context, so an id that the default one lacks is
// also searched in the subjects of that name in the others. As in Confluent's server, a subject must have the id, except
// in the default context.
func (c *Catalog) schemaOf(id int32, subject string) (*schema, error) {
	context, name := split(subject)
	inSubject := func(s *schema) bool {
		return slices.ContainsFunc(s.versions, func(v *version) bool { return v.subject == join(s.context, name) })
	}
	if s := c.ids[schemaID{context, id}]; s != nil && (context == defaultContext || name == "" || inSubject(s)) {
		return s, nil
	}
	if name != "" && context == defaultContext {
		for _, other := range sortedKeys(c.highest) {
			if s := c.ids[schemaID{other, id}]; s != nil && inSubject(s) {
				return s, nil
			}
		}
	}
	return nil, Errorf(NoSchema, "Schema %d not found", id)
}

// ByID returns a version that has an id: if possible one of the subject, and one that is not deleted.
func (c *Catalog) ByID(id int32, subject string) (Version, error) {
	s, err := c.schemaOf(id, subject)
	if err != nil {
		return Version{}, err
	}
	_, name := split(subject)
	wanted := join(s.context, name)
	rank := func(v *version) (rank int) {
		if v.subject != wanted {
			rank += 2
		}
		if v.deleted {
			rank++
		}
		return rank
	}
	return slices.MinFunc(s.versions, func(a, b *version) int { return cmp.Or(rank(a)-rank(b), comparePlaces(a, b)) }).describe(), nil
}

func comparePlaces(a, b *version) int {
	return cmp.Or(cmp.Compare(a.subject, b.subject), cmp.Compare(a.number, b.number))
}

// Uses returns the versions that have an id, sorted by subject.
func (c *Catalog) Uses(id int32, subject string, selection Selection) ([]Version, error) {
	s, err := c.schemaOf(id, subject)
	if err != nil {
		return nil, err
	}
	var found []Version
	for _, v := range slices.SortedFunc(slices.Values(s.versions), comparePlaces) {
		if selection.has(v) {
			found = append(found, v.describe())
		}
	}
	return found, nil
}

// ContextID is an id with its context.
type ContextID struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
}

// ByGUID returns a version that has a GUID, and all ids of its schema.
func (c *Catalog) ByGUID(text string) (Version, []ContextID, error) {
	g, ok := parseGUID(text)
	if !ok || len(c.guids[g]) == 0 {
		return Version{}, nil, Errorf(NoSchema, "Schema %.40s not found", text)
	}
	schemas := slices.SortedFunc(slices.Values(c.guids[g]), func(a, b *schema) int {
		return cmp.Or(cmp.Compare(a.context, b.context), cmp.Compare(a.id, b.id))
	})
	var ids []ContextID
	for _, s := range schemas {
		ids = append(ids, ContextID{s.context, s.id})
	}
	return slices.MinFunc(schemas[0].versions, comparePlaces).describe(), ids, nil
}
