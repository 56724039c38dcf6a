package rest

import (
	"slices"
	"strings"

	"understudy/internal/schemas/catalog"
)

func getSettings(c *catalog.Catalog, q *request) (any, error) {
	return c.Settings(q.scope(), q.flag("defaultToGlobal"))
}

func putSettings(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	var changes catalog.Settings
	if err := q.decode(&changes); err != nil {
		return nil, nil, err
	}
	return c.Configure(q.scope(), changes)
}

func deleteSettings(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	return c.DeleteSettings(q.scope())
}

type modeBody struct {
	Mode string `json:"mode"`
}

func getMode(c *catalog.Catalog, q *request) (any, error) {
	mode, err := c.Mode(q.scope(), q.flag("defaultToGlobal"))
	return modeBody{mode}, err
}

func putMode(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	var body modeBody
	if err := q.decode(&body); err != nil {
		return nil, nil, err
	}
	mode, records, err := c.SetMode(q.scope(), body.Mode, q.flag("force"))
	return modeBody{mode}, records, err
}

func deleteMode(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	mode, records, err := c.DeleteMode(q.scope())
	return modeBody{mode}, records, err
}

func listContexts(c *catalog.Catalog, q *request) (any, error) {
	prefix := q.query.Get("contextPrefix")
	return page(q, slices.DeleteFunc(c.Contexts(), func(name string) bool { return !strings.HasPrefix(name, prefix) })), nil
}

func deleteContext(c *catalog.Catalog, q *request) (any, []catalog.Record, error) {
	records, err := c.DeleteContext(q.names["context"])
	return noContent{}, records, err
}
