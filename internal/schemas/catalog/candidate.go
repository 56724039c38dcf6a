package catalog

import (
	"errors"
	"slices"

	"understudy/internal/schemas/format"
)

// Request is a schema that a client sends.
type Request struct {
	Content
	ID        int32 `json:"id"`      // for an import; less than 1: none
	Version   int32 `json:"version"` // that it must get; less than 1: the next
	Normalize bool  `json:"-"`
}

// candidate is a request with what the subject makes of it.
type candidate struct {
	Content
	subject string
	policy  policy
	sent    string        // the text of the request; after parse, Text is the one to store
	parsed  format.Schema // nil before parse
	refusal error         // why the schema may be found, but not registered
}

// candidate checks what can be checked without parsing. deleted allows references to softly deleted versions.
func (c *Catalog) candidate(subject string, request Request, deleted bool) (*candidate, error) {
	n := &candidate{Content: request.Content, subject: subject, policy: c.policy(subject)}
	n.tidy()
	n.policy.Normalize = n.policy.Normalize || request.Normalize
	if live := c.versions(subject, false); n.Text == "" && n.Metadata != nil && len(live) > 0 { // only the metadata changes
		latest := live[len(live)-1].schema
		n.Type, n.Text, n.References = latest.Type, latest.Text, latest.References
	}
	switch {
	case n.Text == "":
		return nil, invalid(errors.New("it is empty"))
	case len(n.References) > referencesMax:
		return nil, invalid(errReferences)
	}
	n.sent, n.References = n.Text, slices.Clone(n.References)
	for i, reference := range n.References {
		at := reference.place(contextOf(subject))
		v, err := c.find(at.subject, at.number, deleted)
		if err != nil || reference.Name == "" {
			return nil, invalid(noReference(reference))
		}
		n.References[i].Version = v.number
	}
	if n.policy.Normalize {
		slices.SortFunc(n.References, compareReferences)
		n.References = slices.Compact(n.References)
	}
	return n, nil
}

// parseCandidate falls back on a lenient parser, because the subject may have the schema from a registry that was lenient.
func (c *Catalog) parseCandidate(n *candidate, strict bool) (err error) {
	if len(n.Text) > textBytesMax {
		return Errorf(TooLarge, "The schema has %d bytes, and the limit is %d.", len(n.Text), textBytesMax)
	}
	context := contextOf(n.subject)
	if n.parsed, _, err = c.parse(context, &n.Content, strict); err != nil {
		n.refusal = invalid(err)
		if !strict {
			return n.refusal
		}
		if n.parsed, _, err = c.parse(context, &n.Content, false); err != nil {
			return n.refusal
		}
	}
	if n.Text = n.parsed.Text(); n.policy.Normalize {
		n.Text = n.parsed.Normalized()
	}
	return nil
}

// match returns the newest of the versions that is the candidate's schema, or nil. An equal text comes before an
// equivalent one. Before the candidate is parsed, only equal texts match.
func (c *Catalog) match(n *candidate, versions []*version, accept func(*version) bool) *version {
	context := contextOf(n.subject)
	equal := func(s *schema) bool {
		return (s.Text == n.sent || s.Text == n.Text) && sameReferences(context, s.References, n.References)
	}
	// Some clients write the referenced types into the text, and send no references.
	equivalent := func(s *schema) bool {
		if n.parsed == nil || len(n.References) > 0 && !sameReferences(context, s.References, n.References) {
			return false
		}
		other, err := c.stored(s)
		return err == nil && (n.parsed.Equivalent(other) || n.policy.Normalize && other.Normalized() == n.Text)
	}
	for _, same := range []func(*schema) bool{equal, equivalent} {
		for _, v := range slices.Backward(versions) {
			if v.schema.Type == n.Type && accept(v) && same(v.schema) {
				return v
			}
		}
	}
	return nil
}

// existing finds the candidate among the versions. It parses the candidate unless one has the same text.
func (c *Catalog) existing(n *candidate, versions []*version, strict bool, accept func(*version) bool) (*version, error) {
	if v := c.match(n, versions, accept); v != nil {
		return v, nil
	}
	if err := c.parseCandidate(n, strict); err != nil {
		return nil, err
	}
	return c.match(n, versions, accept), nil
}

// fits reports whether a version has the wanted metadata. Its number is part of that only if the client says so.
func fits(v *version, wanted *Metadata) bool {
	if number := wanted.property(versionProperty); number != "" && number != "0" && number != v.schema.Metadata.property(versionProperty) {
		return false
	}
	return wanted.withoutVersion().equal(v.schema.Metadata.withoutVersion())
}

// Lookup returns the version of a subject that has a schema. A request without metadata matches any.
func (c *Catalog) Lookup(subject string, request Request, deleted bool) (Version, error) {
	versions := c.versions(subject, deleted)
	if len(versions) == 0 {
		return Version{}, noSubject(subject)
	}
	n, err := c.candidate(subject, request, true)
	if err != nil {
		return Version{}, err
	}
	configured := merged(n.policy.DefaultMetadata, n.Metadata, n.policy.OverrideMetadata)
	v, err := c.existing(n, versions, false, func(v *version) bool { return fits(v, n.Metadata) || fits(v, configured) })
	if v == nil && err == nil && merged(n.Metadata) == nil {
		v = c.match(n, versions, func(*version) bool { return true })
	}
	switch {
	case err != nil:
		return Version{}, err
	case v == nil:
		return Version{}, Errorf(NoSchema, "Schema not found")
	}
	return v.describe(), nil
}
