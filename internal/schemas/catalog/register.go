package catalog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Register returns the version that a schema has in a subject. If that is new, it holds only after the records.
func (c *Catalog) Register(subject string, request Request) (Version, []Record, error) {
	if err := checkSubject(subject); err != nil {
		return Version{}, nil, err
	}
	imports := c.mode(subject) == importing
	n, err := c.candidate(subject, request, imports)
	if err != nil {
		return Version{}, nil, err
	}
	if n.RuleSet != nil {
		return Version{}, nil, noRules("The schema")
	}
	live := c.versions(subject, false)
	if !imports {
		n.inherit(live)
	}
	found, err := c.existing(n, live, !imports, func(v *version) bool {
		return (request.ID < 1 || request.ID == v.schema.id) && (request.Version < 1 || request.Version == v.number) &&
			(fits(v, request.Metadata) || fits(v, n.Metadata))
	})
	if err != nil {
		return Version{}, nil, err
	}
	if found != nil {
		return found.describe(), nil, nil
	}
	if err := cmp.Or(n.refusal, c.checkWritable(subject)); err != nil {
		return Version{}, nil, err
	}
	var v *version
	if imports {
		v, err = c.imported(n, request)
	} else {
		v, err = c.evolved(n, request, live)
	}
	if err != nil {
		return Version{}, nil, err
	}
	return v.describe(), c.recordsOfNew(v), nil
}

// inherit gives a schema without metadata that of the latest version, and adds what the settings demand.
func (n *candidate) inherit(live []*version) {
	if n.Metadata == nil && len(live) > 0 {
		n.Metadata = live[len(live)-1].schema.Metadata
		if n.Metadata.property(versionProperty) != "" {
			n.Metadata = merged(n.Metadata, numbered(0))
		}
	}
	n.Metadata = merged(n.policy.DefaultMetadata, n.Metadata, n.policy.OverrideMetadata)
}

func numbered(number int32) *Metadata {
	return &Metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}}
}

func (c *Catalog) nextPlace(subject string) (place, error) {
	all := c.subjects[subject]
	if len(all) == 0 {
		return place{subject, 1}, nil
	}
	if last := all[len(all)-1].number; last < math.MaxInt32 {
		return place{subject, last + 1}, nil
	}
	return place{}, Errorf(NotPermitted, "Subject '%s' has the highest possible version.", subject)
}

// evolved returns the next version of a subject.
func (c *Catalog) evolved(n *candidate, request Request, live []*version) (*version, error) {
	at, err := c.nextPlace(n.subject)
	number := n.Metadata.property(versionProperty)
	switch {
	case err != nil:
		return nil, err
	case request.ID > 0:
		return nil, Errorf(NotPermitted, "Subject '%s' is not in import mode, so the request cannot name an id.", n.subject)
	case n.policy.hasRules(), len(live) > 0 && live[len(live)-1].schema.RuleSet != nil:
		return nil, noRules("The subject")
	case request.Version > 0 && request.Version != at.number, number != "" && number != "0" && number != strconv.Itoa(int(at.number)):
		return nil, invalid(fmt.Errorf("its version must be the next one, %d", at.number))
	}
	if reasons := c.incompatibilities(n, n.compared(live)); len(reasons) > 0 {
		return nil, Errorf(Incompatible, "Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]",
			n.subject, strings.Join(reasons, "; "))
	}
	if number != "" {
		n.Metadata = merged(n.Metadata, numbered(at.number))
	}
	context, id := contextOf(n.subject), n.guid()
	for _, s := range c.guids[id] {
		if s.context == context && s.equal(&n.Content) {
			return &version{place: at, schema: s}, nil
		}
	}
	if c.highest[context] == math.MaxInt32 {
		return nil, Errorf(NotPermitted, "The context has used the highest possible id.")
	}
	return &version{place: at, schema: &schema{schemaID: schemaID{context, c.highest[context] + 1}, Content: n.Content, guid: id}}, nil
}

// imported returns a version with the id of the request. The id may have the text as it was sent, from a registry that
// prints schemas differently.
func (c *Catalog) imported(n *candidate, request Request) (v *version, err error) {
	if request.ID < 1 {
		return nil, Errorf(NotPermitted, "Subject '%s' is in import mode, so the request must name an id.", n.subject)
	}
	at := place{n.subject, request.Version}
	if request.Version < 1 {
		if at, err = c.nextPlace(n.subject); err != nil {
			return nil, err
		}
	}
	id, sent := schemaID{contextOf(n.subject), request.ID}, n.Content
	sent.Text = n.sent
	s := c.ids[id]
	if s == nil {
		s = &schema{schemaID: id, Content: n.Content, guid: n.guid()}
	} else if !s.equal(&n.Content) && !s.equal(&sent) {
		return nil, Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted: the id names another schema.", id.id)
	}
	if old := c.at(at); old != nil && old.schema != s {
		return nil, Errorf(NotPermitted, "Version %d of subject '%s' has another schema. Delete it permanently first.", at.number, at.subject)
	}
	return &version{place: at, schema: s}, nil
}

func (c *Catalog) recordsOfNew(v *version) (records []Record) {
	if context := v.schema.context; context != defaultContext && !c.contexts[context] {
		records = append(records, put(key{Type: contextKey, Tenant: tenant, Context: context}, smallValue{Tenant: tenant, Context: context}))
	}
	records = append(records, v.record(false))
	// As in Confluent's server, a schema that returns to its subject replaces its softly deleted versions.
	for _, old := range c.subjects[v.subject] {
		if old.deleted && old.schema == v.schema && old.number < v.number && len(c.referrers[old.place]) == 0 {
			records = slices.Concat(records, c.tombstones(old.key()))
		}
	}
	return records
}
