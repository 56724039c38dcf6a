package rest

import (
	"strings"

	"understudy/internal/schemas/catalog"
)

type (
	readFunc  func(*catalog.Catalog, *request) (any, error)
	writeFunc func(*catalog.Catalog, *request) (any, []catalog.Record, error)
)

// route has one of fixed, read and write.
type route struct {
	method string
	path   []string // {name} matches one part, and … all that follow
	fixed  any
	read   readFunc
	write  writeFunc
}

func at(pattern string, r route) route {
	method, path, _ := strings.Cut(pattern, " ")
	r.method, r.path = method, strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
	return r
}

func reads(pattern string, f readFunc) route   { return at(pattern, route{read: f}) }
func writes(pattern string, f writeFunc) route { return at(pattern, route{write: f}) }

func routes() []route {
	return []route{
		at("GET /", route{fixed: struct{}{}}),
		at("POST /", route{fixed: struct{}{}}),
		// Serializers ask for these first, and then use the subject of the topic.
		at("GET /associations/…", route{fixed: []struct{}{}}),

		reads("GET /schemas", listSchemas),
		reads("GET /schemas/types", func(c *catalog.Catalog, _ *request) (any, error) { return c.Types(), nil }),
		reads("GET /schemas/ids/{id}", whole(byID)),
		reads("GET /schemas/ids/{id}/schema", onlyText(byID)),
		reads("GET /schemas/ids/{id}/subjects", subjectsOfID),
		reads("GET /schemas/ids/{id}/versions", versionsOfID),
		reads("GET /schemas/guids/{guid}", byGUID),
		reads("GET /schemas/guids/{guid}/ids", idsOfGUID),

		reads("GET /subjects", listSubjects),
		reads("POST /subjects/{subject}", whole(lookUp)),
		writes("DELETE /subjects/{subject}", deleteSubject),
		reads("GET /subjects/{subject}/metadata", whole(byProperties)),
		reads("GET /subjects/{subject}/versions", listVersions),
		writes("POST /subjects/{subject}/versions", register),
		reads("GET /subjects/{subject}/versions/{version}", whole(byNumber)),
		writes("DELETE /subjects/{subject}/versions/{version}", deleteVersion),
		reads("GET /subjects/{subject}/versions/{version}/schema", onlyText(byNumber)),
		reads("GET /subjects/{subject}/versions/{version}/referencedby", referencedBy),

		reads("POST /compatibility/subjects/{subject}/versions", check),
		reads("POST /compatibility/subjects/{subject}/versions/{version}", check),

		reads("GET /config", getSettings), reads("GET /config/{subject}", getSettings),
		writes("PUT /config", putSettings), writes("PUT /config/{subject}", putSettings),
		writes("DELETE /config", deleteSettings), writes("DELETE /config/{subject}", deleteSettings),
		reads("GET /mode", getMode), reads("GET /mode/{subject}", getMode),
		writes("PUT /mode", putMode), writes("PUT /mode/{subject}", putMode),
		writes("DELETE /mode", deleteMode), writes("DELETE /mode/{subject}", deleteMode),

		reads("GET /contexts", listContexts),
		writes("DELETE /contexts/{context}", deleteContext),
	}
}

func (r route) match(parts []string) (map[string]string, bool) {
	var names map[string]string
	for i, want := range r.path {
		switch {
		case want == "…":
			return names, true
		case i == len(parts):
			return nil, false
		case want[0] == '{':
			if names == nil {
				names = map[string]string{}
			}
			names[strings.Trim(want, "{}")] = parts[i]
		case want != parts[i]:
			return nil, false
		}
	}
	return names, len(parts) == len(r.path)
}

// lackingFeature names what a path of Confluent's server is for, if this registry has nothing of the kind.
func lackingFeature(parts []string) string {
	switch {
	case len(parts) == 0:
		return ""
	case len(parts) == 5 && parts[0] == "subjects" && parts[4] == "tags":
		return "changes of the tags in a schema"
	}
	first, _, _ := strings.Cut(parts[0], ":") // as in associations:batch
	return map[string]string{"associations": "associations", "dek-registry": "keys for encryption", "exporters": "exporters"}[first]
}
