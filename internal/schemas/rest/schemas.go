package rest

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"understudy/internal/schemas/catalog"
)

// finder returns the version that a request means.
type finder func(*catalog.Catalog, *request) (catalog.Version, error)

func (find finder) formatted(c *catalog.Catalog, q *request) (catalog.Version, error) {
	v, err := find(c, q)
	if err != nil {
		return v, err
	}
	return q.formatted(c, v)
}

func whole(find finder) readFunc {
	return func(c *catalog.Catalog, q *request) (any, error) { return find.formatted(c, q) }
}

func onlyText(find finder) readFunc {
	return func(c *catalog.Catalog, q *request) (any, error) {
		v, err := find.formatted(c, q)
		return plain(v.Text), err
	}
}

func byID(c *catalog.Catalog, q *request) (catalog.Version, error) {
	id, err := q.id()
	if err != nil {
		return catalog.Version{}, err
	}
	return c.ByID(id, q.hint(c))
}

// byGUID names no id, which a client would remember without its context. The subject says where the references are.
func byGUID(c *catalog.Catalog, q *request) (any, error) {
	v, _, err := c.ByGUID(q.names["guid"])
	if err != nil {
		return nil, err
	}
	v, err = q.formatted(c, v)
	return struct {
		Subject string `json:"subject"`
		GUID    string `json:"guid"`
		catalog.Content
	}{v.Subject, v.GUID, v.Content}, err
}

func byNumber(c *catalog.Catalog, q *request) (catalog.Version, error) {
	number, err := q.version()
	if err != nil {
		return catalog.Version{}, err
	}
	return c.Version(q.subject(c), number, q.flag("deleted"))
}

func byProperties(c *catalog.Catalog, q *request) (catalog.Version, error) {
	keys, values, properties := q.query["key"], q.query["value"], map[string]string{}
	if len(keys) != len(values) {
		return catalog.Version{}, catalog.Errorf(http.StatusBadRequest, "Each key needs a value.")
	}
	for i, key := range keys {
		properties[key] = values[i]
	}
	return c.WithProperties(q.subject(c), properties, q.flag("deleted"))
}

func lookUp(c *catalog.Catalog, q *request) (catalog.Version, error) {
	schema, err := q.schema()
	if err != nil {
		return catalog.Version{}, err
	}
	return c.Lookup(q.subject(c), schema, q.flag("deleted"))
}

func register(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	schema, err := q.schema()
	if err != nil {
		return nil, nil, err
	}
	v, records, err := c.Register(q.subject(c), schema)
	if err != nil {
		return nil, nil, err
	}
	v.Subject = ""
	v, err = q.formatted(c, v)
	return v, records, err
}

func check(c *catalog.Catalog, q *request) (any, error) {
	number, versionErr := q.version()
	schema, err := q.schema()
	if err := cmp.Or(versionErr, err); err != nil {
		return nil, err
	}
	reasons, err := c.Check(q.subject(c), number, schema)
	if refusal := new(catalog.Error); q.flag("verbose") && errors.As(err, &refusal) && refusal.Code == catalog.InvalidSchema {
		reasons, err = []string{refusal.Message}, nil // as in Confluent's server
	}
	answer := map[string]any{"is_compatible": len(reasons) == 0}
	if q.flag("verbose") {
		answer["messages"] = append([]string{}, reasons...)
	}
	return answer, err
}

func deleteSubject(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	return c.DeleteSubject(q.subject(c), q.flag("permanent"))
}

func deleteVersion(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	number, err := q.version()
	if err != nil {
		return nil, nil, err
	}
	return c.DeleteVersion(q.subject(c), number, q.flag("permanent"))
}

func listSubjects(c *catalog.Catalog, q *request) (any, error) {
	return page(q, c.Subjects(q.prefix(), q.selection())), nil
}

func listVersions(c *catalog.Catalog, q *request) (any, error) {
	versions, err := c.Versions(q.subject(c), q.selection())
	var numbers []int32
	for _, v := range versions {
		numbers = append(numbers, v.Version)
	}
	return page(q, numbers), err
}

func listSchemas(c *catalog.Catalog, q *request) (any, error) {
	var all []catalog.Version
	for _, subject := range c.Subjects(q.prefix(), catalog.WithDeleted) {
		versions, _ := c.Versions(subject, q.selection()) // an error says that none is selected
		if q.flag("latestOnly") {
			versions = versions[max(0, len(versions)-1):]
		}
		all = append(all, versions...)
	}
	return page(q, all), nil
}

func referencedBy(c *catalog.Catalog, q *request) (any, error) {
	number, err := q.version()
	if err != nil {
		return nil, err
	}
	ids, err := c.ReferencedBy(q.subject(c), number)
	return page(q, ids), err
}

func usesOfID(c *catalog.Catalog, q *request) ([]catalog.Version, error) {
	id, err := q.id()
	if err != nil {
		return nil, err
	}
	return c.Uses(id, q.hint(c), q.selection())
}

func subjectsOfID(c *catalog.Catalog, q *request) (any, error) {
	versions, err := usesOfID(c, q)
	var subjects []string
	for _, v := range versions {
		subjects = append(subjects, v.Subject)
	}
	return page(q, slices.Compact(subjects)), err
}

func versionsOfID(c *catalog.Catalog, q *request) (any, error) {
	type use struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	versions, err := usesOfID(c, q)
	var uses []use
	for _, v := range versions {
		uses = append(uses, use{v.Subject, v.Version})
	}
	return page(q, uses), err
}

func idsOfGUID(c *catalog.Catalog, q *request) (any, error) {
	_, ids, err := c.ByGUID(q.names["guid"])
	return ids, err
}
