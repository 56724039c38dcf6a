package jsonschema

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	library "github.com/google/jsonschema-go/jsonschema"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

type keywords = map[string]any

// generator takes all its parts from short lists, so that documents often fit schemas.
type generator struct {
	*rand.Rand
	modern     bool  // draft 2020-12, or else 7
	favourites []int // a pair of schemas mostly has a few keywords, so that these meet
}

func (g generator) pick(values ...any) any { return values[g.IntN(len(values))] }

func (g generator) name() string { return g.pick("a", "b", "ab", "c").(string) }

func (g generator) value(depth int) any {
	switch kind := g.IntN(8); {
	case kind < 2 && depth > 0:
		fields := keywords{}
		for range g.IntN(4) {
			fields[g.name()] = g.value(depth - 1)
		}
		return fields
	case kind == 2 && depth > 0:
		items := []any{}
		for range g.IntN(4) {
			items = append(items, g.value(depth-1))
		}
		return items
	}
	return g.pick(nil, true, false, -1.0, 0.0, 1.0, 2.0, 3.0, 4.0, 0.5, 1.5, 2.25, "", "a", "b", "ab", "ccc", keywords{}, []any{})
}

func (g generator) schema(depth int) any {
	if g.IntN(8) == 0 {
		return g.IntN(2) == 0
	}
	s := keywords{}
	for range 1 + g.IntN(3) {
		g.addKeyword(s, depth)
	}
	return s
}

func (g generator) addKeyword(s keywords, depth int) {
	one := func() any { return g.schema(depth - 1) }
	some := func() any { return []any{one(), one(), one()}[:1+g.IntN(3)] }
	kind := func() any {
		return g.pick("null", "boolean", "integer", "number", "string", "array", "object", "object")
	}
	pattern := func() string { return g.pick("^a", "^b", "b$", "^ab?", "c").(string) }
	dialect := func(old, modern string) string { return map[bool]string{false: old, true: modern}[g.modern] }
	choices := []func(){
		func() { s["type"] = kind() },
		func() { s["type"] = kind() },
		func() { s["type"] = slices.Compact([]any{kind(), kind()}) },
		func() { s["enum"] = []any{g.value(1), g.value(2), g.value(0)}[:1+g.IntN(3)] },
		func() { s["const"] = g.value(1) },
		func() {
			s[g.pick("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum").(string)] = g.pick(0, 0.5, 1, 1.5)
		},
		func() { s["multipleOf"] = g.pick(0.5, 1, 1.5, 2, 4) },
		func() { s[g.pick("min", "max").(string)+g.pick("Length", "Items", "Properties").(string)] = g.IntN(3) },
		func() { s["pattern"] = pattern() },
		func() { s["uniqueItems"] = true },
		func() { s["required"] = []any{g.name()} },
		func() { s["additionalProperties"] = false },
		func() { s["default"] = 1 },
		func() { s["$ref"] = "#/definitions/" + g.pick("x", "y").(string) },
		func() { s[dialect("dependencies", "dependentRequired")] = keywords{g.name(): []any{g.name()}} },
	}
	if depth > 0 {
		properties := func() { s["properties"] = keywords{g.name(): one(), g.name(): one()} }
		choices = append(choices, properties, properties, properties,
			func() { s["patternProperties"] = keywords{pattern(): one(), pattern(): one()} },
			func() { s["patternProperties"], s["additionalProperties"] = keywords{pattern(): one()}, one() },
			func() {
				s[g.pick("additionalProperties", "items", "items", "contains", "propertyNames").(string)] = one()
			},
			func() { s[dialect("items", "prefixItems")], s[dialect("additionalItems", "items")] = some(), one() },
			func() { s[g.pick("allOf", "anyOf", "oneOf").(string)] = some() },
			func() { s[g.pick("allOf", "anyOf", "oneOf").(string)] = some() },
			func() { s["not"] = one() },
			func() { s["if"], s["then"], s["else"] = one(), one(), one() },
			func() { s[dialect("dependencies", "dependentSchemas")] = keywords{g.name(): one()} },
		)
	}
	if depth > 0 && g.modern {
		choices = append(choices,
			func() { s[g.pick("unevaluatedProperties", "unevaluatedItems").(string)] = one() },
			func() { s["contains"], s[g.pick("minContains", "maxContains").(string)] = one(), g.IntN(3) },
		)
	}
	choice := g.favourites[g.IntN(len(g.favourites))]
	if choice >= len(choices) || g.IntN(5) == 0 {
		choice = g.IntN(len(choices))
	}
	choices[choice]()
}

// subschemas returns the objects of a schema that can take keywords.
func subschemas(tree any) (all []keywords) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			all = append(all, subschemas(item)...)
		}
	case keywords:
		all = append(all, tree)
		for _, key := range slices.Sorted(maps.Keys(tree)) {
			switch key {
			case "enum", "const":
			case "properties", "patternProperties", "definitions", "dependencies", "dependentSchemas", "dependentRequired":
				named := tree[key].(keywords)
				for _, name := range slices.Sorted(maps.Keys(named)) {
					all = append(all, subschemas(named[name])...)
				}
			default:
				all = append(all, subschemas(tree[key])...)
			}
		}
	}
	return all
}

// related returns two schemas that differ in a few keywords.
func (g generator) related() (texts [2]string) {
	g.favourites = g.Perm(29)[:1+g.IntN(4)]
	root := keywords{}
	for range 1 + g.IntN(3) {
		g.addKeyword(root, 2)
	}
	root["definitions"] = keywords{"x": g.schema(1), "y": g.schema(1)}
	for i := range texts {
		root["$schema"] = map[bool]string{false: "http://json-schema.org/draft-07/schema#", true: "https://json-schema.org/draft/2020-12/schema"}[g.modern]
		text, _ := json.Marshal(root)
		texts[i] = string(text)
		for range 1 + g.IntN(3) {
			all := subschemas(root)
			s := all[g.IntN(len(all))]
			if keys := slices.Sorted(maps.Keys(s)); len(keys) == 0 || g.IntN(2) == 0 {
				g.addKeyword(s, 1)
			} else if key := keys[g.IntN(len(keys))]; key != "definitions" {
				delete(s, key)
			}
		}
	}
	return texts
}

// accepted returns the library's verdict on each document.
func accepted(t *testing.T, text string, documents []any) (verdicts []bool) {
	var s library.Schema
	must.NoError(t, json.Unmarshal([]byte(text), &s))
	resolved, err := s.Resolve(nil)
	must.NoError(t, err)
	for _, document := range documents {
		verdicts = append(verdicts, resolved.Validate(document) == nil)
	}
	return verdicts
}

// TestCompatibleReadersAcceptAllDocuments lets the library validate. Only a reader with a default or a oneOf may need
// one of the two exceptions.
func TestCompatibleReadersAcceptAllDocuments(t *testing.T) {
	g := generator{Rand: rand.New(rand.NewPCG(longtest.Seed(t), 0))}
	pairs := 1500
	if longtest.Enabled() {
		pairs *= 5
	}
	var proofs, refusals, checked int
	for range pairs {
		g.modern = !g.modern
		texts := g.related()
		a, errA := Parse(texts[0], nil, true)
		b, errB := Parse(texts[1], nil, true)
		if errA != nil || errB != nil {
			if !strings.Contains(cmp.Or(errA, errB).Error(), "circle") {
				t.Fatalf("%s: %v, %v", texts, errA, errB)
			}
			continue
		}
		documents := make([]any, 60)
		for i := range documents {
			documents[i] = g.value(3)
		}
		schemas := []*schema{a.(*schema), b.(*schema)}
		verdicts := [][]bool{accepted(t, texts[0], documents), accepted(t, texts[1], documents)}
		for r, reader := range schemas {
			w := 1 - r
			exact := strings.Contains(texts[r], `"oneOf"`) || strings.Contains(texts[r], `"default"`)
			if reader.cannotRead(schemas[w], exact) != nil {
				refusals++
				continue
			}
			proofs++
			for i, document := range documents {
				if verdicts[w][i] {
					if checked++; !verdicts[r][i] {
						text, _ := json.Marshal(document)
						t.Fatalf("reader   %s\nwriter   %s\ndocument %s", texts[r], texts[w], text)
					}
				}
			}
		}
	}
	t.Logf("%d proofs, checked with %d documents; %d refusals", proofs, checked, refusals)
	if proofs < pairs/2 || refusals < pairs/4 || checked < 10*pairs {
		t.Error("the generator makes too few cases of a kind")
	}
}

func TestDamagedSchemas(t *testing.T) {
	g := generator{Rand: rand.New(rand.NewPCG(longtest.Seed(t), 1))}
	for range 1000 {
		g.modern = !g.modern
		texts := g.related()
		var root any
		must.NoError(t, json.Unmarshal([]byte(texts[0]), &root))
		all := subschemas(root)
		if s := all[g.IntN(len(all))]; len(s) > 0 {
			s[slices.Sorted(maps.Keys(s))[g.IntN(len(s))]] = g.value(2)
		}
		damaged, _ := json.Marshal(root)
		checkTexts(t, string(damaged), texts[1])
	}
}
