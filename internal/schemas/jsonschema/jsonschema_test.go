package jsonschema

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/schemas/format"
)

const (
	in4    = `"$schema":"http://json-schema.org/draft-04/schema#",`
	in2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema",`
	in2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
	closed = `,"additionalProperties":false`
	str    = `{"type":"string"}`
	num    = `{"type":"number"}`
)

func mustParse(t *testing.T, text string, references ...format.Source) format.Schema {
	t.Helper()
	s, err := Parse(text, references, true)
	must.NoError(t, err)
	return s
}

func objectOf(properties, more string) string {
	return `{"type":"object","properties":{` + properties + `}` + more + `}`
}

func TestText(t *testing.T) {
	s := mustParse(t, `{ "z": [1.50, 1e3, -0.0, 1e-7, 0.000001, 12.5e-1], "a": {"y": "\u00e9<\u001f", "x": null}, "b": 1, "b": 2 }`)
	if want := `{"z":[1.50,1E+3,0.0,1E-7,0.000001,1.25],"a":{"y":"é<\u001F","x":null},"b":2}`; s.Text() != want {
		t.Errorf("got %s, want %s", s.Text(), want)
	}
	if want := `{"a":{"x":null,"y":"é<\u001F"},"b":2,"z":[1.50,1E+3,0.0,1E-7,0.000001,1.25]}`; s.Normalized() != want {
		t.Errorf("got %s, want %s", s.Normalized(), want)
	}
	refers := func(to string) format.Schema { return mustParse(t, `{"$ref":"a"}`, format.Source{Name: "a", Text: to}) }
	if mustParse(t, `{"title":"a"}`).Equivalent(mustParse(t, `{"title":"b"}`)) || refers(str).Equivalent(refers(num)) || !refers(str).Equivalent(refers(str)) {
		t.Error("titles and references count, and nothing else differs")
	}
}

var refused = [][2]string{
	{`{"type":"text"}`, `at #: "type" cannot be "text"`},
	{`{"type":["string",1]}`, `"type" cannot be`},
	{objectOf(`"a":{"minLength":-1}`, ""), `at #/properties/a: "minLength" cannot be -1`},
	{`{"required":true}`, `"required" cannot be true`},
	{`{"multipleOf":0}`, `"multipleOf" cannot be 0`},
	{`{"maximum":1e999999999}`, "exponent"},
	{`{"properties":[]}`, "must be an object"},
	{objectOf(`"a":"string"`, ""), `"string" is no schema`},
	{`{"anyOf":[]}`, "at least one schema"},
	{`{` + in2020 + `"items":[{}]}`, "is no schema"},
	{`{"pattern":"(a"}`, "no regular expression"},
	{`{"definitions":{"unused":1,"used":{"type":1}},"not":{"$ref":"#/definitions/used"}}`, "#/definitions/used"},
	{`{"$ref":"#/definitions/a"}`, "does not exist"},
	{`{"$ref":"other.json"}`, "no reference has the name"},
	{`{"$ref":"keywords.json"}`, "loads no file or URL"}, // which is in the test's folder
	{`{"$ref":"https://example.invalid/a.json"}`, "loads no file or URL"},
	{`{"$ref":"#"}`, "circle"},
	{`{"anyOf":[{"type":"null"},{"not":{"$ref":"#"}}]}`, "circle"},
}

func TestRefusals(t *testing.T) {
	for _, c := range refused {
		if _, err := Parse(c[0], nil, true); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[1])
		}
		stored, err := Parse(c[0], nil, false)
		must.NoError(t, err)
		if got := stored.CannotRead(mustParse(t, "{}")); got == nil {
			t.Errorf("%s reads everything", c[0])
		}
		if got := mustParse(t, "{}").CannotRead(stored); got != nil {
			t.Errorf("%s: %q", c[0], got)
		}
	}
	for _, text := range []string{``, `{`, `{} {}`, `"string"`, `[]`, `null`} {
		if _, err := Parse(text, nil, false); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestReferences(t *testing.T) {
	references := []format.Source{
		{Name: "leaf.json", Text: `{"$id":"urn:leaf","type":"integer"}`},
		{Name: "common/types.json", Text: `{"definitions":{"id":{"$ref":"#/definitions/n"},"n":{"$ref":"leaf.json"}}}`},
		{Name: "https://example.invalid/n.json", Text: `{"type":"integer"}`},
	}
	for _, text := range []string{
		`{"$ref":"leaf.json"}`,
		`{"$ref":"./leaf.json#"}`,
		`{"$ref":"urn:leaf"}`,
		`{"$ref":"common/types.json#/definitions/id"}`,
		`{"$id":"https://example.invalid/a.json","allOf":[{"$ref":"leaf.json"},{"$ref":"./leaf.json"}]}`,
		`{"$id":"https://example.invalid/a.json","$ref":"n.json"}`,
		`{"$ref":"#/components/a~1b%20c/0","components":{"a/b c":[{"type":"integer"}]}}`,
		`{"$ref":"#n","definitions":{"a":{"$id":"#n","type":"integer"}}}`,
		`{` + in4 + `"$ref":"inner","definitions":{"a":{"id":"inner","type":"integer"}}}`,
		`{` + in2020 + `"$ref":"inner#n","$defs":{"a":{"$id":"inner","$defs":{"b":{"$anchor":"n","type":"integer"}}}}}`,
	} {
		s, plain := mustParse(t, text, references...), mustParse(t, `{"type":"integer"}`)
		if got := slices.Concat(s.CannotRead(plain), plain.CannotRead(s)); got != nil {
			t.Errorf("%s: %q", text, got)
		}
	}
}

// widenings has a schema, a wider one, and a part of the reason why the first cannot read the second.
var widenings = [][3]string{
	{`{"type":"integer"}`, num, "a number with a fraction"},
	{str, `{"type":["string","null"]}`, "allows null"},
	{str, `{"oneOf":[{"type":"null"},` + str + `]}`, "allows null"},
	{`{"oneOf":[` + str + `]}`, `{"oneOf":[` + num + `,` + str + `]}`, "no single branch"},
	{`{"oneOf":[{"const":"a"},{"const":"b"}]}`, `{"enum":["a","b","c"]}`, `allows "c"`},
	{`{"enum":["a",1]}`, `{"enum":["b",1.0,"a"]}`, `allows "b"`},
	{`{"enum":["ab"]}`, `{"type":"string","pattern":"^a"}`, "enum"},
	{`{"type":"string","maxLength":5}`, `{"type":"string","maxLength":6}`, "maxLength"},
	{`{"type":"string","pattern":"(?<=a)b"}`, str, "pattern"},
	{`{"type":"integer","exclusiveMinimum":0}`, `{"type":"integer","minimum":0}`, "minimum"},
	{`{` + in4 + `"maximum":1,"exclusiveMaximum":true}`, `{"maximum":1}`, "maximum"},
	{`{"multipleOf":0.3}`, `{"multipleOf":0.1}`, "multipleOf"},
	{`{"items":{"type":"integer"}}`, `{"items":` + num + `}`, "at $[*]"},
	{`{"items":[` + str + `],"additionalItems":false}`, `{` + in2020 + `"prefixItems":[` + str + `,` + num + `],"items":false}`, "at $[1]"},
	{`{"uniqueItems":true}`, `{}`, "uniqueItems"},
	{`{"contains":` + str + `}`, `{"contains":{"type":["string","null"]}}`, "contains"},
	{objectOf(`"a":`+str+`,"b":`+str, ""), objectOf(`"a":`+str, ""), "at $.b: PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
	{objectOf(`"a":`+str, closed), objectOf(`"a":`+str+`,"b":`+str, closed), "at $.b: PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{objectOf(`"a":`+str, closed), objectOf(`"a":`+str, ""), "ADDITIONAL_PROPERTIES_REMOVED"},
	{objectOf(`"a":`+str, `,"required":["a"]`), objectOf(`"a":`+str, ""), "at $.a: REQUIRED_ATTRIBUTE_ADDED"},
	{objectOf(``, `,"additionalProperties":`+str), objectOf(`"a":{"type":["string","null"]}`, `,"additionalProperties":`+str), "at $.a"},
	{objectOf(`"s_a":`+str, closed), objectOf(``, `,"patternProperties":{"^s_":`+str+`}`+closed), "ADDITIONAL"},
	{objectOf(``, `,"patternProperties":{"^s_":`+str+`}`+closed), objectOf(``, `,"patternProperties":{"^s_":`+str+`,"^n_":`+num+`}`+closed), "ADDITIONAL"},
	{`{` + in2019 + `"properties":{"a":{}},"unevaluatedProperties":false}`, `{"properties":{"a":{},"b":{}}` + closed + `}`, "at $.b"},
	{`{"dependencies":{"a":["b","c"]}}`, `{` + in2019 + `"dependentRequired":{"a":["b"]}}`, "dependency"},
	{`{"propertyNames":{"maxLength":1}}`, `{"propertyNames":{"maxLength":2}}`, "propertyNames"},
	{`{"not":` + num + `}`, `{"not":{"type":"integer"}}`, `"not"`},
	{`{"if":{"required":["a"]},"then":{"required":["b","c"]}}`, `{"if":{"required":["a"]},"then":{"required":["b"]}}`, `"if"`},
	{`{"allOf":[{"required":["a"]},{"required":["b"]}]}`, `{"allOf":[{"required":["b"]}]}`, "at $.a"},
	{objectOf(`"next":{"$ref":"#"}`, closed), objectOf(`"next":{"$ref":"#"},"a":`+str, closed), "at $.a"},
	{`{` + in2020 + `"$ref":"#/$defs/s","maxLength":1,"$defs":{"s":` + str + `}}`, `{"$ref":"#/$defs/s","maxLength":1,"$defs":{"s":` + str + `}}`, "maxLength"},
	{`{` + in2020 + `"allOf":[{"required":["a"]}],"unevaluatedProperties":false}`, `{"required":["a"]}`, "cannot be compared"},
	{`{` + in2020 + `"$dynamicAnchor":"n","items":{"$dynamicRef":"#n"}}`, `{}`, "dynamic reference"},
	{`{"$ref":"http://json-schema.org/draft-07/schema#"}`, `true`, "meta-schema"},
}

func TestWidenings(t *testing.T) {
	for _, c := range widenings {
		narrow, wide := mustParse(t, c[0]), mustParse(t, c[1])
		if got := wide.CannotRead(narrow); got != nil {
			t.Errorf("%s cannot read %s: %q", c[1], c[0], got)
		}
		if got := strings.Join(narrow.CannotRead(wide), "\n"); !strings.Contains(got, c[2]) {
			t.Errorf("%s reading %s: got %q, want %s", c[0], c[1], got, c[2])
		}
		if got := mustParse(t, `{"title":"t",`+c[0][1:]).CannotRead(narrow); got != nil && c[2] != "dynamic reference" {
			t.Errorf("a title changes %s: %q", c[0], got)
		}
	}
}

// Generated schemas rarely have these.
func TestProofsThatWouldBeWrong(t *testing.T) {
	// back seems compatible while top is being compared, which then fails for x.
	const top, back = `{"$ref":"#/definitions/top"}`, `{"$ref":"#/definitions/back"}`
	linked := func(first, x string) string {
		return `{"properties":{"a":` + first + `,"b":` + back + `},"definitions":{"back":` + objectOf(`"top":`+top, "") +
			`,"top":` + objectOf(`"p":{"allOf":[`+back+`,`+objectOf(`"x":`+x, "")+`]}`, "") + `}}`
	}
	for name, c := range map[string][2]string{
		"a pattern opens a closed writer":     {`{"properties":{"a":` + str + `}}`, `{"patternProperties":{"^a":` + num + `}` + closed + `}`},
		"so may one that cannot be run":       {`{"properties":{"a":` + str + `}}`, `{"patternProperties":{"(?=a)":` + num + `}` + closed + `}`},
		"such a pattern may bind the reader":  {`{"patternProperties":{"(?=a)":` + str + `}}`, `{"properties":{"a":` + num + `}` + closed + `}`},
		"a union survives a failed induction": {linked(`{"anyOf":[`+top+`,{}]}`, str), linked(top, num)},
	} {
		if mustParse(t, c[0]).CannotRead(mustParse(t, c[1])) == nil {
			t.Errorf("%s, but the reader is compatible", name)
		}
	}
}

func TestExceptions(t *testing.T) {
	paid, sent := objectOf(`"cents":`+num, `,"required":["cents"]`), objectOf(`"to":`+str, `,"required":["to"]`)
	for _, c := range [][2]string{
		{objectOf(`"a":{"type":"string","default":""}`, `,"required":["a"]`+closed), objectOf(``, closed)},
		{`{"oneOf":[` + paid + `,` + sent + `]}`, `{"oneOf":[` + paid + `]}`},
	} {
		reader, writer := mustParse(t, c[0]).(*schema), mustParse(t, c[1]).(*schema)
		if got := reader.CannotRead(writer); got != nil || reader.cannotRead(writer, true) == nil {
			t.Errorf("%s should read %s, but only as an exception: %q", c[0], c[1], got)
		}
	}
	if got := mustParse(t, `{"oneOf":[{"type":"integer"},`+num+`]}`).CannotRead(mustParse(t, `{"type":"integer"}`)); !strings.Contains(fmt.Sprint(got), "both") {
		t.Errorf("only objects may fit two branches: %q", got)
	}
}

func repeated(count int, part func(i int) string) string {
	parts := make([]string, count)
	for i := range parts {
		parts[i] = part(i)
	}
	return strings.Join(parts, ",")
}

// chain has definitions in which NEXT is the next one. The last definition is end.
func chain(count int, link, end string) string {
	return `{"$ref":"#/definitions/0","definitions":{` + repeated(count, func(i int) string {
		return fmt.Sprintf(`"%d":%s`, i, strings.ReplaceAll(link, "NEXT", fmt.Sprintf(`{"$ref":"#/definitions/%d"}`, i+1)))
	}) + fmt.Sprintf(`,"%d":%s}}`, count, end)
}

func TestLimits(t *testing.T) {
	for text, want := range map[string]string{
		strings.Repeat(`{"not":`, 1<<16):                      "nested more than 200 levels",
		`{"enum":[` + strings.Repeat("[],", nodesMax) + `0]}`: "more than 100000 subschemas",
		`{"$id":"` + strings.Repeat("a", 2000) + `"}`:         "at most 2000 bytes",
	} {
		if _, err := Parse(text, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: got %v, want %s", text, err, want)
		}
	}
	const tooMany = "[the schemas cannot be compared"
	for link, want := range map[string]string{
		`{"properties":{"a":NEXT,"b":NEXT}}`: "[]",
		`{"anyOf":[NEXT,NEXT]}`:              tooMany,
		`{"allOf":[NEXT,NEXT]}`:              tooMany,
	} {
		got := mustParse(t, chain(100, link, num)).CannotRead(mustParse(t, chain(100, link, `{"type":"integer"}`)))
		if !strings.HasPrefix(fmt.Sprint(got), want) {
			t.Errorf("2^100 paths of %s: %.200q", link, got)
		}
	}
	for name, large := range map[string]func(count int) string{
		"properties": func(count int) string {
			return objectOf(repeated(5*count, func(i int) string { return fmt.Sprintf(`"p%d":{"type":["string","null"]}`, i) }), closed)
		},
		"enum": func(count int) string {
			return `{"enum":[` + repeated(5*count, func(i int) string { return fmt.Sprint(i) }) + `]}`
		},
		"oneOf": func(count int) string {
			return `{"oneOf":[` + repeated(count/4, func(i int) string { return fmt.Sprintf(`{"const":"c%d"}`, i) }) + `]}`
		},
		"events": func(count int) string {
			return `{"oneOf":[` + repeated(count/10, func(i int) string { return objectOf(fmt.Sprintf(`"kind":{"const":%d},"a":%s`, i, str), "") }) + `]}`
		},
	} {
		if got := mustParse(t, large(1020)).CannotRead(mustParse(t, large(1000))); got != nil {
			t.Errorf("a large schema with %s: %q", name, got)
		}
	}
}

// checkTexts checks the promises of format.Schema for any texts.
func checkTexts(t *testing.T, text, other string) {
	s, err := Parse(text, []format.Source{{Name: "other", Text: other}}, false)
	if err != nil {
		return
	}
	again, err := Parse(s.Text(), nil, false)
	must.NoError(t, err)
	normal, err := Parse(s.Normalized(), nil, false)
	must.NoError(t, err)
	if again.Text() != s.Text() || normal.Text() != s.Normalized() || !again.(*schema).sameButForOrder(normal.(*schema)) {
		t.Errorf("%s\nis printed as %s\nand then as   %s", text, s.Text(), again.Text())
	}
	if o, err := Parse(other, nil, false); err == nil {
		s.CannotRead(o)
		o.CannotRead(s)
	}
}

func FuzzCompare(f *testing.F) {
	for _, c := range widenings {
		f.Add(c[0], c[1])
	}
	for _, c := range refused {
		f.Add(c[0], `{"$ref":"other"}`)
	}
	f.Fuzz(checkTexts)
}
