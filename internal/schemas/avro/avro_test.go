package avro

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/schemas/format"
)

func sources(texts ...string) (references []format.Source) {
	for i, text := range texts {
		references = append(references, format.Source{Name: fmt.Sprint("r", i), Text: text})
	}
	return references
}

func mustParse(t *testing.T, text string, references ...string) format.Schema {
	t.Helper()
	s, err := Parse(text, sources(references...), true)
	must.NoError(t, err)
	return s
}

func record(name string, fields ...string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + strings.Join(fields, ",") + `]}`
}

func field(name, rest string) string { return `{"name":"` + name + `","type":` + rest + `}` }

const enumE = `{"type":"enum","name":"E","symbols":["A"]}`

// printed has references, a schema, and its stored text. TestAgreesWithJava confirms these, and refused.
var printed = [][]string{
	{` /* a comment */ {"type": "string", "doc": "dropped"}`, `"string"`},
	{`{"scale":2,"type":"bytes","logicalType":"decimal","u":"//\/*"}`, `{"type":"bytes","scale":2,"logicalType":"decimal","u":"///*"}`},
	{`{"aliases":["a.X","b.Y","X"],"p":1,"size":1,"doc":"d","name":"a.F","type":"fixed"}`,
		`{"type":"fixed","name":"F","namespace":"a","doc":"d","size":1,"p":1,"aliases":["X","b.Y"]}`},
	{`{"type":"error","name":"Failure","fields":[]}`, `{"type":"error","name":"Failure","fields":[]}`},
	{record("R", field("a", `"double","default":"1e7"`), field("b", `"float","default":"-Infinity"`), field("c", `"float","default":1`)),
		record("R", field("a", `"double","default":1.0E7`), field("b", `"float","default":"-Infinity"`), field("c", `"float","default":1`))},
	{record("R", field("a", `["int","null"],"default":null`)), record("R", field("a", `["int","null"],"default":null`))},
	{record("R", field("a", `"E"`), field("b", enumE)), record("R", field("a", enumE), field("b", `"E"`))},
	{record("R", field("a", enumE), field("b", enumE)), record("R", field("a", enumE), field("b", `"E"`))},
	{record("a.map", field("a", `["null","map"]`)), `{"type":"record","name":"map","namespace":"a","fields":[{"name":"a","type":["null","a.map"]}]}`},
	{enumE, record("a.R", field("a", `"E","default":"A"`)), `{"type":"record","name":"R","namespace":"a","fields":[{"name":"a","type":"E","default":"A"}]}`},
	{enumE, record("R", field("a", enumE)), record("R", field("a", `"E"`))},
	{enumE, record("R", field("a", `"E"`)), `["R","E"]`, `["R","E"]`},
	{record("R", field("a", enumE)), `["R","E"]`, `["R",` + enumE + `]`},
}

var refused = []struct {
	text, want string
	stored     bool // another registry may have it
}{
	{``, "not JSON", false},
	{`"int" "int"`, "more text", false},
	{`{"type":"int",}`, "not JSON", false},
	{`"int" /*`, "more text", false},
	{`7`, "7 is no type", false},
	{`"Other"`, `"Other" is not defined`, false},
	{`{"name":"R"}`, `needs a "type"`, false},
	{`{"type":"array"}`, `no "items"`, false},
	{`{"type":"record","fields":[]}`, `no "name"`, false},
	{record("R", `"a"`), "is no field", false},
	{record("R", `{"name":"a"}`), `no "type"`, false},
	{`{"type":{"type":"int"}}`, `needs a "type"`, true},
	{`{"type":"record","name":"R"}`, `array of "fields"`, true},
	{`{"type":"fixed","name":"F","size":"2"}`, `needs a "size"`, true},
	{`{"type":"fixed","name":"F","size":-1}`, `needs a "size"`, true},
	{`{"type":"enum","name":"E","symbols":["A","A"]}`, "symbol A twice", true},
	{`{"type":"enum","name":"E","symbols":["n/a"]}`, "no valid name", true},
	{`{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, "none of its symbols", true},
	{`{"type":"enum","name":"E","symbols":["A"],"aliases":"B"}`, "no array of strings", true},
	{`["int",{"type":"int","logicalType":"date"}]`, "branch int twice", true},
	{`["int",["null"]]`, "another union", true},
	{record("größe"), "no valid name", true},
	{record("my-host.db.R"), `"my-host" is no valid name`, true},
	{record("R", field("a", record("n.S", field("b", `["null","R"]`)))), `"n.R" is not defined`, true},
	{record("1R"), "no valid name", true},
	{record("int"), "primitive type", true},
	{record("R", field("a-b", `"int"`)), "no valid name", true},
	{record("R", field("a", `"int"`), field("a", `"int"`)), "field a twice", true},
	{record("R", field("a", `"int","order":"any"`)), "order", true},
	{record("R", field("a", enumE), field("b", record("E"))), "two different definitions", true},
	{record("R", field("a", `"string","default":null`)), "invalid default for the field R.a", true},
	{record("R", field("a", `"int","default":2147483648`)), "invalid default", true},
	{record("R", field("a", `"long","default":1.0`)), "invalid default", true},
	{record("R", field("a", `"double","default":"much"`)), "invalid default", true},
	{record("R", field("a", `["null","int"],"default":"null"`)), "invalid default", true},
	{record("R", field("a", record("S", field("b", `"int"`))+`,"default":{}`)), "invalid default", true},
}

func TestText(t *testing.T) {
	for _, c := range printed {
		references, text, want := c[:len(c)-2], c[len(c)-2], c[len(c)-1]
		if got := mustParse(t, text, references...).Text(); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range refused {
		if _, err := Parse(c.text, nil, true); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
		if _, err := Parse(c.text, nil, false); (err == nil) != c.stored {
			t.Errorf("%s, as a stored schema: %v", c.text, err)
		}
	}
}

func TestDifferencesFromJava(t *testing.T) {
	for text, want := range map[string]string{
		// Java took this before 1.12.2.
		record("R", field("a", `["null",{"type":"R"}]`)): record("R", field("a", `["null","R"]`)),
		// Java prints "X", which means a.X.
		`{"type":"fixed","name":"a.F","size":1,"aliases":[".X"]}`: `{"type":"fixed","name":"F","namespace":"a","size":1,"aliases":[".X"]}`,
	} {
		if got := mustParse(t, text).Text(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNormalized(t *testing.T) {
	text := `{"type":"record","name":"n.R","doc":"","aliases":["A","m.B"],"p":[{"z":1,"a":2}],"fields":[` + field("a", `"float","default":1`) + `]}`
	want := `{"type":"record","name":"R","namespace":"n","fields":[` + field("a", `"float","default":1.0`) + `],"p":[{"a":2,"z":1}],"aliases":["m.B","A"]}`
	if got := mustParse(t, text).Normalized(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEquivalence(t *testing.T) {
	a := mustParse(t, record("R", field("a", `"E","z":1,"y":2,"aliases":["c","b"]`)), enumE)
	if want := record("R", field("a", `"E","aliases":["b","c"],"y":2,"z":1`)); a.Normalized() != want {
		t.Errorf("got %s, want %s", a.Normalized(), want)
	}
	for more, want := range map[string]bool{``: true, `,"doc":"d"`: false, `,"default":"A"`: false, `,"z":2`: false} {
		if b := mustParse(t, record("R", field("a", enumE+`,"aliases":["b","c"],"y":2,"z":1`+more))); a.Equivalent(b) != want {
			t.Errorf("%s: want %v", b.Text(), want)
		}
	}
	if a.Equivalent(mustParse(t, a.Text(), strings.Replace(enumE, "A", "B", 1))) {
		t.Error("another version of the reference makes no difference")
	}
}

func TestVerdictsOfJava(t *testing.T) {
	table, err := os.ReadFile("testdata/verdicts.txt")
	must.NoError(t, err)
	var verdicts []string
	var schemas []format.Schema
	for line := range strings.Lines(string(table)) {
		if row, text, isRow := strings.Cut(line, "\t"); isRow {
			s, err := Parse(text, nil, false)
			must.NoError(t, err)
			verdicts, schemas = append(verdicts, row), append(schemas, s)
		}
	}
	if len(schemas) == 0 || len(schemas) != len(verdicts[0]) {
		t.Fatalf("the table has %d rows", len(schemas))
	}
	for w, writer := range schemas {
		for r, reader := range schemas {
			if reasons := reader.CannotRead(writer); verdicts[w][r] != 'x' && (len(reasons) == 0) != (verdicts[w][r] == '1') {
				t.Errorf("reader %s, writer %s: %q", reader.Text(), writer.Text(), reasons)
			}
		}
	}
}

func TestReasons(t *testing.T) {
	reader := record("R", field("a", `"int"`), field("b", `["null",`+record("S", field("c", `"int"`))+`]`), field("e", enumE), field("f", `"int","aliases":["a"]`))
	writer := record("R", field("a", `"long"`), field("b", record("S")), field("e", strings.Replace(enumE, "A", "B", 1)), field("f", `"int"`))
	want := []string{
		"TYPE_MISMATCH in the field R.a: the reader's int cannot read the writer's long",
		"MISSING_UNION_BRANCH in the field R.b: no branch of the reader's [null, S] can read the writer's record S",
		"READER_FIELD_MISSING_DEFAULT_VALUE in the field S.c: it has no default, and the writer does not have it",
		"MISSING_ENUM_SYMBOLS in the field R.e: the reader's enum E has no default, and lacks the symbols [B]",
		"AMBIGUOUS_ALIAS in the field R.f: its name and aliases match the writer's fields f and a",
	}
	if got := mustParse(t, reader).CannotRead(mustParse(t, writer)); !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// The reader's m.B seems to read B while m.A is being compared. Then m.A fails, and n.A saves the union. Java accepts this.
func TestSuccessThatReliedOnAFailure(t *testing.T) {
	a := func(name, x string) string {
		return record(name, field("b", record("B", field("a", `["null","A"]`))), field("x", x))
	}
	reader := record("R", field("first", "["+a("m.A", `"int"`)+","+record("n.A")+"]"), field("second", `"m.B"`))
	writer := record("R", field("first", a("A", `"string"`)), field("second", `"B"`))
	if got := mustParse(t, reader).CannotRead(mustParse(t, writer)); !strings.Contains(fmt.Sprint(got), "m.A.x") {
		t.Errorf("got %q", got)
	}
}

func TestLimits(t *testing.T) {
	// Each of these records uses the next one twice, and the last one uses the first.
	circle := func(size int, more string) string {
		var records []string
		for i := range size {
			next := fmt.Sprintf(`["null","n%d.R"]%s`, (i+1)%size, more)
			records = append(records, record(fmt.Sprintf("n%d.R", i), field("a", next), field("b", next)))
		}
		return "[" + strings.Join(records, ",") + "]"
	}
	doubling := record("R0")
	for i := range 40 {
		doubling = record(fmt.Sprint("R", i+1), field("a", doubling+`,"default":{}`), field("b", fmt.Sprintf(`"R%d","default":{}`, i)))
	}
	for text, want := range map[string]string{
		strings.Repeat("[", 1<<20):                  "nested more than 1000 levels",
		circle(300, ""):                             "at its first use, its JSON is nested",
		record(strings.Repeat("n", 1000) + ".R"):    "more than 1000 bytes",
		strings.Repeat("1", 1001):                   "more than 1000 characters",
		record("R", field("a", `"R","default":{}`)): "contains itself",
		doubling: "takes too long",
		record("a.R", field("a", `{"type":"enum","name":"E","namespace":"","symbols":[]}`), field("b", enumE), field("c", `".E"`)): "hides it",
	} {
		if _, err := Parse(text, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: got %v, want %s", text, err, want)
		}
	}
	if got := mustParse(t, circle(100, `,"default":null`)).CannotRead(mustParse(t, circle(100, ""))); got != nil {
		t.Errorf("2^100 paths through 100 types: %q", got)
	}
	if got := mustParse(t, circle(199, "")).CannotRead(mustParse(t, circle(200, ""))); !strings.Contains(fmt.Sprint(got), "cannot be compared") {
		t.Errorf("a chain of 39,800 pairs: %q", got)
	}
}

// checkText checks the promises of format.Schema for any text.
func checkText(t *testing.T, text string) {
	s, err := Parse(text, nil, true)
	if err != nil {
		if stored, err := Parse(text, nil, false); err == nil {
			stored.CannotRead(stored)
			stored.Normalized()
		}
		return
	}
	again, normal := mustParse(t, s.Text()), mustParse(t, s.Normalized())
	if again.Text() != s.Text() || normal.Text() != s.Normalized() || !s.Equivalent(again) || !s.Equivalent(normal) {
		t.Errorf("%s\nis printed as %s\nand then as   %s", text, s.Text(), again.Text())
	}
	if reasons := s.CannotRead(again); reasons != nil && !strings.Contains(fmt.Sprint(reasons), "AMBIGUOUS_ALIAS") {
		t.Errorf("%s cannot read itself: %q", text, reasons)
	}
}

func TestDamagedSchemas(t *testing.T) {
	random := newRandom(t)
	for range 1000 {
		a, b := related(random)
		checkText(t, a)
		words, others := strings.SplitAfter(a, `"`), strings.SplitAfter(b, `"`)
		words[random.IntN(len(words))] = others[random.IntN(len(others))]
		checkText(t, strings.Join(words, ""))
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range printed {
		f.Add(c[len(c)-2])
	}
	for _, c := range refused {
		f.Add(c.text)
	}
	f.Fuzz(checkText)
}
