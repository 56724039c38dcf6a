package catalog

import (
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/schemas/avro"
	"understudy/internal/schemas/format"
)

// topic is a catalog with the records that it was built from.
type topic struct {
	*Catalog
	t       *testing.T
	records []Record
}

func newTopic(t *testing.T) *topic {
	return &topic{Catalog: New(map[string]format.Parser{"AVRO": avro.Parse}), t: t}
}

func (p *topic) add(records ...Record) {
	p.t.Helper()
	for _, r := range records {
		must.NoError(p.t, p.Apply(r, false))
	}
	p.records = append(p.records, records...)
}

// lines adds records of the form KEY VALUE, or KEY for a tombstone.
func (p *topic) lines(text string) {
	p.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(text)) {
		k, value, found := strings.Cut(strings.TrimSpace(line), " ")
		if found {
			p.add(Record{[]byte(k), []byte(value)})
		} else {
			p.add(Record{Key: []byte(k)})
		}
	}
}

// do applies the records of a decision, unless it was refused.
func (p *topic) do(_ any, records []Record, err error) Code {
	p.t.Helper()
	if err == nil {
		p.add(records...)
	}
	return codeOf(err)
}

func codeOf(err error) Code {
	if refusal := new(Error); errors.As(err, &refusal) {
		return refusal.Code
	}
	return 0
}

func (p *topic) register(subject string, request Request) Version {
	p.t.Helper()
	v, records, err := p.Register(subject, request)
	must.NoError(p.t, err)
	p.add(records...)
	return v
}

func text(schema string) Request { return Request{Content: Content{Text: schema}} }

func fixed(n int) Request { return text(fmt.Sprintf(`{"type":"fixed","name":"F%d","size":1}`, n)) }

func show(records []Record) string {
	var lines []string
	for _, r := range records {
		lines = append(lines, strings.TrimSpace(string(r.Key)+" "+string(r.Value)))
	}
	return strings.Join(lines, "\n")
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\ngot  %v\nwant %v", what, got, want)
	}
}

// Compaction compares keys as bytes, so ours must be those that Confluent's server writes.
func TestRecordsHaveConfluentsFormat(t *testing.T) {
	p := newTopic(t)
	p.register("S", text(`{"type":"string"}`))
	p.register(":.c:<S>", text(`"int"`))
	p.do(p.Configure("", Settings{"compatibility": []byte(`"full"`)}))
	p.do(p.Configure("S", Settings{"normalize": []byte(`true`), "alias": []byte("null"), "new": []byte("1")}))
	p.do(p.SetMode("S", "import", true))
	p.do(p.DeleteVersion(":.c:<S>", 1, false))
	p.do(p.DeleteSubject("S", false))
	p.do(p.DeleteSubject("S", true))
	expect(t, "records", show(p.records), `{"keytype":"SCHEMA","subject":"S","version":1,"magic":1} {"subject":"S","version":1,"id":1,"schemaType":"AVRO","schema":"\"string\"","deleted":false}
{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0} {"tenant":"default","context":".c"}
{"keytype":"SCHEMA","subject":":.c:<S>","version":1,"magic":1} {"subject":":.c:<S>","version":1,"id":1,"schemaType":"AVRO","schema":"\"int\"","deleted":false}
{"keytype":"CONFIG","magic":0} {"compatibilityLevel":"FULL"}
{"keytype":"CONFIG","subject":"S","magic":0} {"normalize":true,"subject":"S"}
{"keytype":"MODE","subject":"S","magic":0} {"subject":"S","mode":"IMPORT"}
{"keytype":"SCHEMA","subject":":.c:<S>","version":1,"magic":1} {"subject":":.c:<S>","version":1,"id":1,"schemaType":"AVRO","schema":"\"int\"","deleted":true}
{"keytype":"DELETE_SUBJECT","subject":"S","magic":0} {"subject":"S","version":1}
{"keytype":"NOOP","magic":0,"highestIdOf":"."} {"id":1}
{"keytype":"SCHEMA","subject":"S","version":1,"magic":1}
{"keytype":"CONFIG","subject":"S","magic":0}
{"keytype":"MODE","subject":"S","magic":0}`)
}

func TestTombstonesHaveEachSpellingOfAKey(t *testing.T) {
	p := newTopic(t)
	p.lines(`
		{"subject":"S","version":1,"magic":1,"keytype":"SCHEMA"} {"subject":"S","version":1,"id":7,"schema":"\"int\"","deleted":false}
		{"keytype":"SCHEMA","subject":"S","version":1,"magic":1,"seq":4,"node":0} {"subject":"S","version":1,"id":7,"schema":"\"int\"","deleted":true}
		{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"NONE","validateFields":true}
		{"keytype":"NOOP","magic":0}`)
	expect(t, "level", p.policy("T").Level, "NONE")
	p.do(p.Configure("", Settings{"normalize": []byte("true")}))
	expect(t, "a setting of another registry", string(p.settings[""]["validateFields"]), "true")
	p.do(p.DeleteSubject("S", true))
	p.do(p.DeleteSettings(""))
	expect(t, "after compaction", show(compact(p.records, len(p.records), true)), `{"keytype":"NOOP","magic":0,"highestIdOf":"."} {"id":7}`)
}

func TestAnEmptyValueIsATombstone(t *testing.T) {
	p := newTopic(t)
	p.lines(`
		{"keytype":"SCHEMA","subject":"S","version":1,"magic":1} {"subject":"S","version":1,"id":7,"schema":"\"int\"","deleted":true}
		{"keytype":"CONFIG","subject":"S","magic":0} {"compatibilityLevel":"NONE"}`)
	for _, r := range slices.Clone(p.records) {
		p.add(Record{r.Key, []byte{}})
	}
	expect(t, "level", p.policy("S").Level, "BACKWARD")
	expect(t, "subjects", len(p.Subjects("", WithDeleted)), 0)
}

func TestRecordsThatAreIgnored(t *testing.T) {
	p := newTopic(t)
	p.register("S", text(`"int"`))
	before := p.dump()
	for k, value := range map[string]string{
		`garbage`: `{}`, `{"keytype":"ASSOC"}`: `{}`, `{"keytype":"CONFIG"}`: `{"normalize":"yes"}`, `{"keytype":"MODE"}`: `[]`,
		`{"keytype":"SCHEMA","subject":"S","version":1}`: `{"id":2}`,
		`{"keytype":"SCHEMA","subject":"T","version":1}`: `{"id":1,"schema":"\"long\""}`,
	} {
		if err := p.Apply(Record{[]byte(k), []byte(value)}, false); err == nil || p.dump() != before || len(p.Repairs()) > 0 {
			t.Errorf("%s %s: %v\n%s", k, value, err, p.dump())
		}
	}
}

func TestALateRecordIsUndone(t *testing.T) {
	for _, subject := range []string{"S", "T"} { // it takes a version and an id, or only an id
		p := newTopic(t)
		_, late, err := p.Register(subject, text(`"long"`))
		must.NoError(t, err)
		p.register("S", text(`"int"`))
		before := p.dump()
		if p.Apply(late[0], true) == nil {
			t.Fatal("the late record was taken")
		}
		p.records = append(p.records, late...)
		p.add(p.Repairs()...)
		expect(t, "remaining repairs", len(p.Repairs()), 0)
		expect(t, "after compaction", replay(t, compact(p.records, len(p.records), true)).dump(), before)
	}
}

func TestImportOverClearedSchemas(t *testing.T) {
	for _, clear := range []string{`{"keytype":"CLEAR_SUBJECT","subject":"S","magic":0} {"subject":"S"}`, `{"keytype":"NOOP"}`} {
		p := newTopic(t)
		p.lines(`{"keytype":"SCHEMA","subject":"S","version":3,"magic":1} {"id":1,"schema":"\"int\"","deleted":true}
			` + clear + `
			{"keytype":"SCHEMA","subject":"S","version":1,"magic":1} {"id":1,"schema":"\"long\""}`)
		expect(t, clear, fmt.Sprint(numbers(p.subjects["S"]), p.ids[schemaID{".", 1}].Text), `[1]"long"`)
	}
}

func TestAStartParsesNothing(t *testing.T) {
	p := newTopic(t)
	p.register("A", fixed(1))
	p.register("B", Request{Content: Content{Text: `"F1"`, References: []Reference{{"F1", "A", Latest}}}})
	started := New(map[string]format.Parser{"AVRO": func(string, []format.Source, bool) (format.Schema, error) {
		t.Fatal("a schema was parsed")
		return nil, nil
	}})
	for _, r := range p.records {
		must.NoError(t, started.Apply(r, false))
	}
	v, records, err := started.Register("A", fixed(1))
	must.NoError(t, err)
	expect(t, "id and records", fmt.Sprint(v.ID, len(records)), "1 0")
}

func TestStoredSchemasThatAreRefusedTodayAreFound(t *testing.T) {
	p := newTopic(t)
	wrongDefault := `{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}`
	p.add(put(place{"S", 1}.key(), schemaValue{ID: 1, Content: Content{Text: wrongDefault}}))
	p.add(put(place{"T", 1}.key(), schemaValue{ID: 2, Content: Content{Text: "not Avro"}}))
	expect(t, "an equivalent text", p.register("S", text(" "+wrongDefault)).ID, 1)
	expect(t, "in another subject", p.do(p.Register("U", text(wrongDefault))), InvalidSchema)
	expect(t, "the same text", p.register("T", text("not Avro")).ID, 2)
	expect(t, "its successor", p.do(p.Register("T", text(`"int"`))), Incompatible)
}

func TestStoredRulesAreServedAndNeverDropped(t *testing.T) {
	p := newTopic(t)
	p.lines(`{"keytype":"SCHEMA","subject":"S","version":1,"magic":1} {"id":1,"schema":"\"int\"","ruleSet":{"domainRules":[{"type":"ENCRYPT"}]}}
		{"keytype":"CONFIG","subject":"T","magic":0} {"defaultRuleSet":{"domainRules":[{}]}}`)
	v, err := p.ByID(1, "")
	must.NoError(t, err)
	_, err = p.Lookup("S", Request{Content: v.Content}, false)
	must.NoError(t, err)
	expect(t, "a successor", p.do(p.Register("S", text(`"long"`))), InvalidRuleSet)
	expect(t, "rules in the settings", p.do(p.Register("T", text(`"long"`))), InvalidRuleSet)
	expect(t, "the same text without rules", p.register("U", text(`"int"`)).ID, 2)
	p.do(p.DeleteVersion("S", 1, false))
	expect(t, "after a deletion", strings.Contains(show(p.records[len(p.records)-1:]), "ENCRYPT"), true)
}

func TestGUID(t *testing.T) {
	content := Content{Text: "text", References: []Reference{{"name", "subject", 258}}, Metadata: &Metadata{
		Tags: map[string][]string{"b": {"Y", "X"}, "a": {"Z"}}, Properties: map[string]string{"k": "v"}, Sensitive: []string{"k"},
	}}
	sum := md5.Sum([]byte("textnamesubject\x00\x00\x01\x02\x01aZbXYkvk"))
	expect(t, "GUID", strings.ReplaceAll(content.guid().String(), "-", ""), hex.EncodeToString(sum[:]))
}

func TestEqualGUIDsDoNotShareAnID(t *testing.T) {
	p := newTopic(t)
	with := func(name, value string) Request {
		return Request{Content: Content{Text: `"int"`, Metadata: &Metadata{Properties: map[string]string{name: value}}}}
	}
	a, b := p.register("A", with("ab", "c")), p.register("B", with("a", "bc"))
	if a.GUID != b.GUID || a.ID == b.ID {
		t.Errorf("%+v\n%+v", a, b)
	}
}

func TestLevels(t *testing.T) {
	// long reads int, and the union reads both. The subject has the versions long, int.
	for level, want := range map[string]string{
		"NONE": "int long union string", "BACKWARD": "int long union", "BACKWARD_TRANSITIVE": "long union",
		"FORWARD": "int", "FORWARD_TRANSITIVE": "int", "FULL": "int", "FULL_TRANSITIVE": "",
	} {
		p := newTopic(t)
		p.do(p.Configure("", Settings{"compatibility": encode("NONE")}))
		p.register("S", text(`"long"`))
		p.register("S", text(`"int"`))
		p.do(p.Configure("S", Settings{"compatibility": encode(level)}))
		var passed []string
		for _, name := range []string{"int", "long", "union", "string"} {
			reasons, err := p.Check("S", 0, text(strings.Replace(`"`+name+`"`, `"union"`, `["null","long"]`, 1)))
			must.NoError(t, err)
			if len(reasons) == 0 {
				passed = append(passed, name)
			}
		}
		expect(t, level, strings.Join(passed, " "), want)
	}
}

func TestLimits(t *testing.T) {
	p := newTopic(t)
	expect(t, "text", p.do(p.Register("S", text(`"int"`+strings.Repeat(" ", textBytesMax)))), TooLarge)
	expect(t, "subject", p.do(p.Register(strings.Repeat("s", subjectBytesMax+1), text(`"int"`))), InvalidSubject)

	chain := func(name string, links int, padding string) Code {
		request := text(`"int"` + padding)
		for i := range links {
			subject := fmt.Sprint(name, i)
			p.add(put(place{subject, 1}.key(), schemaValue{ID: p.highest["."] + 1, Content: request.Content}))
			request.References = []Reference{{subject, subject, 1}}
		}
		return p.do(p.Register(name, request))
	}
	expect(t, "as many references as allowed", chain("a", referencesMax, ""), 0)
	expect(t, "references", chain("b", referencesMax+1, ""), InvalidSchema)
	expect(t, "referenced bytes", chain("c", 9, strings.Repeat(" ", textBytesMax-10)), InvalidSchema)

	p.lines(`{"keytype":"SCHEMA","subject":"loop","version":1} {"id":9000,"schema":"\"int\"","references":[{"name":"l","subject":"loop","version":1}]}`)
	expect(t, "a successor of a cycle", p.do(p.Register("loop", text(`"string"`))), Incompatible)

	p.add(put(place{"last", math.MaxInt32}.key(), schemaValue{ID: math.MaxInt32, Content: text(`"int"`).Content}))
	expect(t, "id", p.do(p.Register("S", text(`"bytes"`))), NotPermitted)
	expect(t, "version", p.do(p.Register("last", text(`"long"`))), NotPermitted)
}

// compact keeps the last record of each key among the first ones.
func compact(records []Record, first int, dropTombstones bool) (kept []Record) {
	last := map[string]int{}
	for i, r := range records[:first] {
		last[string(r.Key)] = i
	}
	for i, r := range records {
		if i >= first || last[string(r.Key)] == i && (r.Value != nil || !dropTombstones) {
			kept = append(kept, r)
		}
	}
	return kept
}

func replay(t *testing.T, records []Record) *topic {
	p := newTopic(t)
	p.add(records...)
	return p
}

// dump returns all that decisions depend on.
func (p *topic) dump() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%v %v %v %s\n", p.highest, p.Contexts(), p.modes, encode(p.settings))
	for _, subject := range p.Subjects(AnyContext, WithDeleted) {
		for _, v := range p.subjects[subject] {
			users, _ := p.ReferencedBy(subject, v.number)
			fmt.Fprintf(&out, "%s %v\n", encode(v.describe()), users)
		}
	}
	return out.String()
}

func TestCompactionChangesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	p, named, done := newTopic(t), map[schemaID]string{}, map[int]int{}
	p.do(p.Configure(allContexts, Settings{"compatibility": encode("NONE")}))
	subjects := []string{"a", "b", "c", ":.x:a", ":.x:b"}
	for step := range 2000 {
		subject, request := subjects[random.IntN(len(subjects))], fixed(random.IntN(6))
		var number int32 = 1
		if all := p.subjects[subject]; len(all) > 0 {
			number = all[random.IntN(len(all))].number
		}
		kind, before := random.IntN(8), len(p.records)
		switch kind {
		case 0:
			request = Request{Content: Content{Text: `"int"`, References: []Reference{{"r", subjects[random.IntN(3)], Latest}}}}
			fallthrough
		case 1:
			p.do(p.Register(subject, request))
		case 2, 3:
			p.do(p.DeleteVersion(subject, number, kind == 3))
		case 4, 5:
			p.do(p.DeleteSubject(subject, kind == 5))
		case 6:
			p.do(p.Configure(subject, Settings{"compatibility": encode("NONE"), "normalize": encode(random.IntN(2) == 0)}))
		case 7: // an import can add a version below those that were deleted
			p.do(p.SetMode(subject, importing, true))
			request.ID, request.Version = p.highest[contextOf(subject)]+1, 1+random.Int32N(4)
			p.do(p.Register(subject, request))
			p.do(p.DeleteMode(subject))
		}
		done[kind] += len(p.records) - before
		for id, s := range p.ids {
			content := string(encode(s.Content))
			if named[id] != "" && named[id] != content {
				t.Fatalf("step %d: %v has named %s and %s", step, id, named[id], content)
			}
			named[id] = content
			if slices.ContainsFunc(s.References, func(r Reference) bool { return p.at(r.place(id.context)) == nil }) {
				t.Fatalf("step %d: %v has lost a reference", step, id)
			}
		}
		if step%20 == 0 {
			compacted := replay(t, compact(p.records, random.IntN(len(p.records)+1), random.IntN(2) == 0))
			if got, want := compacted.dump(), p.dump(); got != want {
				t.Fatalf("step %d: after compaction\n%s\nbefore\n%s", step, got, want)
			}
			p = compacted
		}
	}
	for kind := range 8 {
		if done[kind] == 0 {
			t.Errorf("no request of kind %d has had an effect", kind)
		}
	}
}

func FuzzApply(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"S","version":1}`, `{"id":1,"schema":"\"int\"","references":[{"name":"n","subject":"S","version":1}]}`, true)
	f.Add(`{"keytype":"CONFIG","subject":"S"}`, `null`, false)
	f.Add(`{"keytype":"CLEAR_SUBJECT"}`, `{}`, false)
	f.Fuzz(func(t *testing.T, k, value string, late bool) {
		p := newTopic(t)
		p.register("S", text(`"int"`))
		_ = p.Apply(Record{[]byte(k), []byte(value)}, late)
		p.add(p.Repairs()...)
		if v, records, err := p.Register("S", text(`"long"`)); err == nil {
			p.add(records...)
			found, err := p.ByID(v.ID, "S")
			must.NoError(t, err)
			expect(t, "GUID", found.GUID, v.GUID)
		}
	})
}
