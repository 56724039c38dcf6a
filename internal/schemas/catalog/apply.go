package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Apply takes the next record of the topic, and keeps none of its bytes. late says that its writer had not read all
// records before it. An error says why the record was ignored; the catalog remains usable.
func (c *Catalog) Apply(r Record, late bool) error {
	var k key
	if err := json.Unmarshal(r.Key, &k); err != nil {
		return fmt.Errorf("the key is not a registry's: %w", err)
	}
	k.Subject, k.Magic = Qualify("", k.Subject), 0
	if len(r.Value) == 0 { // Karapace's tombstones are empty, and not null
		r.Value = nil
	}
	switch k.Type {
	case schemaKey:
		at := place{k.Subject, k.Version}
		c.noteSpelling(at.key(), r)
		return c.applySchema(at, r.Value, late)
	case configKey:
		c.noteSpelling(k, r)
		return c.applySettings(k.Subject, r.Value)
	case clearSubjectKey:
		if r.Value != nil {
			c.clearDeleted(k.Subject)
		}
		return nil
	case modeKey, contextKey:
		c.noteSpelling(k, r)
	case deleteSubjectKey:
	case noopKey:
		if k.HighestIDOf == "" {
			return nil
		}
	default:
		return fmt.Errorf("this registry does not support the keytype %q", k.Type)
	}
	var value smallValue
	if r.Value != nil {
		if err := json.Unmarshal(r.Value, &value); err != nil {
			return err
		}
	}
	c.applySmall(k, value)
	return nil
}

// applySmall gets the zero value for a tombstone.
func (c *Catalog) applySmall(k key, value smallValue) {
	switch k.Type {
	case modeKey:
		if c.modes[k.Subject] = value.Mode; value.Mode == "" {
			delete(c.modes, k.Subject)
		}
	case contextKey:
		if c.contexts[k.Context] = true; value.Context == "" {
			delete(c.contexts, k.Context)
		}
	case deleteSubjectKey:
		for _, v := range c.subjects[k.Subject] {
			v.deleted = v.deleted || v.number <= value.Version
		}
	case noopKey:
		c.highest[k.HighestIDOf] = max(c.highest[k.HighestIDOf], value.ID)
	}
}

func (c *Catalog) applySchema(at place, data []byte, late bool) error {
	c.displaced = slices.DeleteFunc(c.displaced, func(k key) bool { return k == at.key() })
	old := c.at(at)
	if data == nil {
		if old != nil {
			c.remove(old)
		}
		return nil
	}
	var value schemaValue
	if err := json.Unmarshal(data, &value); err != nil {
		return err
	}
	if at.subject == "" || at.number < 1 || value.ID < 0 || value.Text == "" {
		return errors.New("it lacks a subject, a version, an id or a schema")
	}
	value.tidy()
	id := schemaID{contextOf(at.subject), value.ID}
	c.highest[id.context] = max(c.highest[id.context], id.id)
	holder := c.ids[id]
	taken := holder != nil && !holder.describesSameData(&value.Content)
	switch {
	case late && (taken || old != nil && old.schema != holder):
		c.displaced = append(c.displaced, at.key())
		return fmt.Errorf("another writer has taken id %d or version %d of %s first", id.id, at.number, at.subject)
	case taken && slices.ContainsFunc(holder.versions, func(v *version) bool { return !v.deleted }):
		return fmt.Errorf("id %d already names another schema", id.id) // Confluent's reader ignores it, too
	case taken: // an import, whose CLEAR_SUBJECT compaction has removed
		for _, v := range slices.Clone(holder.versions) {
			c.remove(v)
		}
		old = c.at(at)
	case old != nil && old.schema == holder:
		old.deleted = value.Deleted
		return nil
	}
	if old != nil {
		c.remove(old)
	}
	c.add(at, id, value.Content, value.Deleted)
	return nil
}

// clearDeleted forgets the softly deleted versions of a subject or a context, as Confluent's server does before an import.
func (c *Catalog) clearDeleted(scope string) {
	for _, subject := range c.subjectsIn(scope) {
		for _, v := range slices.Clone(c.subjects[subject]) {
			if v.deleted {
				c.remove(v)
			}
		}
	}
}

// subjectsIn returns the subjects of a context, or the one subject.
func (c *Catalog) subjectsIn(scope string) []string {
	if _, name := split(scope); name != "" {
		return []string{scope}
	}
	return c.Subjects(scope, WithDeleted)
}
