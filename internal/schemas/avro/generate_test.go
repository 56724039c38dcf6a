package avro

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
)

// generator writes schemas from a list of choices. Two lists that differ in few places give related schemas.
type generator struct {
	choices []uint32
	defined []string
}

func newRandom(t *testing.T) *rand.Rand { return rand.New(rand.NewPCG(longtest.Seed(t), 0)) }

// related returns two schemas, of which most are valid.
func related(random *rand.Rand) (a, b string) {
	choices := make([]uint32, 256)
	for i := range choices {
		choices[i] = random.Uint32()
	}
	first := &generator{choices: choices}
	a = first.schema(0, "")
	for range 1 + random.IntN(2) {
		choices[random.IntN(len(choices)-len(first.choices))] = random.Uint32()
	}
	return a, (&generator{choices: choices}).schema(0, "")
}

func (g *generator) choose(count int) int {
	if len(g.choices) == 0 {
		return 0
	}
	choice := int(g.choices[0] % uint32(count))
	g.choices = g.choices[1:]
	return choice
}

func (g *generator) pick(texts ...string) string { return texts[g.choose(len(texts))] }

func (g *generator) rarely(texts ...string) string {
	if text := g.pick(texts...); g.choose(4) == 0 {
		return text
	}
	return ""
}

func (g *generator) properties() string {
	return g.rarely(`,"doc":"a \"b\"\n\u001f\u00e9</>"`, `,"doc":""`, `,"doc":null`, `,"z":1,"a":{"y":[1.50,-0,1e2],"x":null},"z":2`,
		`,"logicalType":"date"`, `,"n":[1e-5,12345678.9,0.001,1E400,1234567890123456789,-0.0,4.9e-324]`, `, /* c */ "size":3`)
}

func (g *generator) schema(depth int, space string) string {
	kind := g.choose(12)
	switch {
	case depth == 0 && kind < 7:
		kind = 11
	case depth > 3:
		kind %= 6
	}
	switch kind {
	case 0, 1, 2:
		return g.pick(`"int"`, `"long"`, `"float"`, `"double"`, `"string"`, `"bytes"`, `"boolean"`, `"null"`)
	case 3:
		return `{"type":` + g.pick(`"int"`, `"long"`, `"string"`) + g.properties() + "}"
	case 4:
		if len(g.defined) == 0 {
			return `"int"`
		}
		return `"` + strings.TrimPrefix(g.pick(g.defined...), space+".") + `"`
	case 5:
		head, _ := g.named("enum", space)
		return head + `,"symbols":` + g.pick(`["A"]`, `["A","B"]`, `["B","A","C"]`) + g.rarely(`,"default":"A"`) + "}"
	case 6:
		head, _ := g.named("fixed", space)
		return head + `,"size":` + g.pick("1", "2") + "}"
	case 7:
		return g.pick(`{"type":"array","items":`, `{"type":"map","values":`) + g.schema(depth+1, space) + g.properties() + "}"
	case 8, 9:
		return "[" + g.pick(`"null",`, `"null",`, "") + g.schema(depth+1, space) + g.rarely(`,"long"`, `,"bytes"`, `,{"type":"map","values":"int"}`) + "]"
	}
	head, space := g.named("record", space)
	var fields []string
	for _, name := range []string{"a", "b", "c"} {
		absent, renamed := g.choose(4) == 0, g.choose(8) == 0
		field := g.field(depth, space)
		switch {
		case renamed:
			fields = append(fields, fmt.Sprintf(`{"name":"%s2","aliases":["z",%[1]q],%s}`, name, field))
		case !absent:
			fields = append(fields, fmt.Sprintf(`{"name":%q,%s}`, name, field))
		}
	}
	return head + `,"fields":[` + strings.Join(fields, ",") + "]}"
}

func (g *generator) field(depth int, space string) string {
	kind := g.schema(depth+1, space)
	value := g.pick("null", "1", "3000000000", "1.5", `"A"`, "true", "[]", "[1]", "{}", `{"a":1}`)
	fitting := map[string]string{`"int"`: "1", `"long"`: "-3000000000", `"float"`: `"NaN"`, `"double"`: `"1"`, `"string"`: `""`}[kind]
	if strings.HasPrefix(kind, `["null"`) {
		fitting = "null"
	}
	switch choice := g.choose(24); {
	case choice == 0:
		kind += `,"default":` + value
	case choice < 12 && fitting != "":
		kind += `,"default":` + fitting
	}
	return `"type":` + kind + g.rarely(`,"order":"ascending"`, `,"order":"IGNORE"`) + g.properties()
}

func (g *generator) named(kind, space string) (head, inner string) {
	usual := fmt.Sprint("T", len(g.defined))
	name := usual + g.rarely("", "x")
	head = fmt.Sprintf(`{"type":%q,"name":%q`, kind, name)
	switch g.choose(8) {
	case 0:
		space = g.pick("", "m", "n.o")
		head += fmt.Sprintf(`,"namespace":%q`, space)
	case 1:
		space = g.pick("m", "n.o")
		head = fmt.Sprintf(`{"namespace":"ignored","name":"%s.%s","type":%q`, space, name, kind)
	}
	g.defined = append(g.defined, strings.TrimPrefix(space+"."+name, "."))
	return head + g.rarely(`,"aliases":["`+usual+`"]`, `,"aliases":["m.`+usual+`x","A","A"]`, `,"aliases":[]`) + g.properties(), space
}
