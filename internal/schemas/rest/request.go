package rest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"understudy/internal/schemas/catalog"
)

// request is what a route needs of an HTTP request.
type request struct {
	context string            // of the prefix /contexts/NAME
	names   map[string]string // the variable parts of the path
	query   url.Values
	body    []byte
}

// scope returns the subject that the path names, or else its context.
func (q *request) scope() string { return catalog.Qualify(q.context, q.names["subject"]) }

// subject is scope after an alias.
func (q *request) subject(c *catalog.Catalog) string { return c.Alias(q.scope()) }

// hint returns the subject that says in which context an id is.
func (q *request) hint(c *catalog.Catalog) string {
	return c.Alias(catalog.Qualify(q.context, q.query.Get("subject")))
}

func (q *request) prefix() string {
	prefix := q.query.Get("subjectPrefix")
	switch {
	case q.context != "":
		return catalog.Qualify(q.context, strings.TrimPrefix(prefix, catalog.AnyContext))
	case !q.query.Has("subjectPrefix"):
		return catalog.AnyContext
	}
	return prefix
}

func (q *request) flag(name string) bool { return strings.EqualFold(q.query.Get(name), "true") }

func (q *request) selection() catalog.Selection {
	switch {
	case q.flag("deletedOnly"):
		return catalog.OnlyDeleted
	case q.flag("deleted"):
		return catalog.WithDeleted
	}
	return catalog.WithoutDeleted
}

// version returns 0 for a path without one.
func (q *request) version() (int32, error) {
	text, named := q.names["version"]
	if !named {
		return 0, nil
	}
	number, err := strconv.ParseInt(text, 10, 32)
	switch {
	case strings.EqualFold(text, "latest"), err == nil && number == catalog.Latest:
		return catalog.Latest, nil
	case err != nil || number < 1:
		return 0, catalog.Errorf(catalog.InvalidVersion,
			`The specified version '%.40s' is not a valid version id. Allowed values are between [1, 2^31-1] and the string "latest"`, text)
	}
	return int32(number), nil
}

func (q *request) id() (int32, error) {
	id, err := strconv.ParseInt(q.names["id"], 10, 32)
	if err != nil {
		return 0, catalog.Errorf(http.StatusNotFound, "'%.40s' is not an id.", q.names["id"])
	}
	return int32(id), nil
}

// decode ignores fields that it does not know, because each new client has some.
func (q *request) decode(into any) error {
	if body := bytes.TrimSpace(q.body); len(body) == 0 || string(body) == "null" {
		return catalog.Errorf(http.StatusUnprocessableEntity, "The request needs a JSON object as its body.")
	}
	if err := json.Unmarshal(q.body, into); err != nil {
		return catalog.Errorf(http.StatusBadRequest, "The body of the request is not the expected JSON: %v", err)
	}
	return nil
}

func (q *request) schema() (catalog.Request, error) {
	var body struct {
		catalog.Request
		TagsToAdd    []json.RawMessage `json:"schemaTagsToAdd"`
		TagsToRemove []json.RawMessage `json:"schemaTagsToRemove"`
	}
	err := q.decode(&body)
	if len(body.TagsToAdd)+len(body.TagsToRemove) > 0 {
		err = catalog.Errorf(catalog.NotPermitted, "This registry does not support changes of the tags in a schema.")
	}
	body.Normalize = q.flag("normalize")
	return body.Request, err
}

// formatted returns a version in the format that the request asks for.
func (q *request) formatted(c *catalog.Catalog, v catalog.Version) (_ catalog.Version, err error) {
	switch format := strings.ToLower(q.query.Get("format")); {
	case format == "serialized":
		v.Text, err = c.Serialized(v)
	case format == "resolved" && v.Type == "AVRO" && len(v.References) > 0:
		err = catalog.Errorf(catalog.NotPermitted, "This registry does not support format=resolved for a schema with references.")
	}
	return v, err
}

// page returns the part of a list that offset and limit select. It is never nil, which would be null.
func page[T any](q *request, all []T) []T {
	if offset, err := strconv.Atoi(q.query.Get("offset")); err == nil && offset > 0 {
		all = all[min(offset, len(all)):]
	}
	if limit, err := strconv.Atoi(q.query.Get("limit")); err == nil && limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...)
}
