package jsonschema

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"

	library "github.com/google/jsonschema-go/jsonschema"

	"understudy/internal/schemas/jsontree"
)

const (
	draft4, draft6, draft7 = 4, 6, 7
	draft2019, draft2020   = 2019, 2020
)

// draftOf returns the draft that a value of $schema names. Confluent's registry takes draft 7 for all others, too.
func draftOf(address string) int {
	for part, draft := range map[string]int{"draft-04": draft4, "draft-06": draft6, "draft/2019-09": draft2019, "draft/2020-12": draft2020} {
		if _, path, _ := strings.Cut(address, "://"); strings.HasPrefix(path, "json-schema.org/"+part+"/") {
			return draft
		}
	}
	return draft7
}

// since has the first draft of the later keywords. Earlier drafts ignore them.
var since = map[string]int{
	"$id": draft6, "const": draft6, "contains": draft6, "propertyNames": draft6, "if": draft7, "then": draft7, "else": draft7,
	"$anchor": draft2019, "dependentRequired": draft2019, "dependentSchemas": draft2019, "minContains": draft2019,
	"maxContains": draft2019, "unevaluatedItems": draft2019, "unevaluatedProperties": draft2019, "$recursiveRef": draft2019,
	"prefixItems": draft2020, "$dynamicRef": draft2020, "$dynamicAnchor": draft2020,
}

//go:embed keywords.json
var keywordsJSON []byte

// metaSchema is the only schema that the library sees: a client's could make it work for an exponential time.
var metaSchema = sync.OnceValues(func() (*library.Resolved, error) {
	var meta library.Schema
	if err := json.Unmarshal(keywordsJSON, &meta); err != nil {
		return nil, err
	}
	return meta.Resolve(nil)
})

var libraryPaths = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(validating \S+: )+`) })

// checkKeyword checks the value of a keyword that has no subschemas.
func checkKeyword(keyword string, value any) error {
	meta, err := metaSchema()
	if err != nil {
		return err
	}
	if err := meta.Validate(map[string]any{keyword: shallow(value, 1)}); err != nil {
		return fmt.Errorf("%q cannot be %s (%.200s)", keyword, jsontree.Excerpt(value), libraryPaths().ReplaceAllString(err.Error(), ""))
	}
	return nil
}

// shallow returns the top of a value in the form of encoding/json.
func shallow(value any, depth int) any {
	switch value := value.(type) {
	case json.Number:
		number, _ := value.Float64()
		return max(-1e308, min(number, 1e308))
	case *jsontree.Object:
		return map[string]any{}
	case []any:
		items := make([]any, len(value)*depth)
		for i := range items {
			items[i] = shallow(value[i], 0)
		}
		return items
	}
	return value
}
