package protobuf

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"understudy/internal/checks/must"
	"understudy/internal/schemas/format"
)

const proto3 = `syntax = "proto3"; `

func testdata(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	must.NoError(t, err)
	return string(text)
}

func address(t testing.TB, ending string) format.Source {
	return format.Source{Name: "address.proto", Text: testdata(t, "address."+ending)}
}

func mustParse(t testing.TB, text string, references ...format.Source) *Schema {
	t.Helper()
	s, err := Parse(text, references, true)
	if err != nil {
		t.Fatalf("%v\n%.2000s", err, text)
	}
	return s.(*Schema)
}

func descriptorOf(t *testing.T, s *Schema) *descriptorpb.FileDescriptorProto {
	t.Helper()
	serialized, err := base64.StdEncoding.DecodeString(s.Serialized())
	must.NoError(t, err)
	descriptor := new(descriptorpb.FileDescriptorProto)
	must.NoError(t, proto.Unmarshal(serialized, descriptor))
	return descriptor
}

// encode returns a descriptor in base64 for one in the text format.
func encode(t *testing.T, text string) string {
	t.Helper()
	descriptor := new(descriptorpb.FileDescriptorProto)
	must.NoError(t, prototext.Unmarshal([]byte(text), descriptor))
	serialized, err := proto.Marshal(descriptor)
	must.NoError(t, err)
	return base64.StdEncoding.EncodeToString(serialized)
}

// checkForms checks that a POST finds whatever a GET returns.
func checkForms(t testing.TB, s *Schema, references []format.Source, strict bool) {
	t.Helper()
	parse := func(form, text string) *Schema {
		again, err := Parse(text, references, strict)
		if err != nil {
			t.Fatalf("%s: %v\n%s", form, err, s.Text())
		}
		if again.Normalized() != s.Normalized() {
			t.Fatalf("%s is normalized as\n%s\nand not as\n%s", form, again.Normalized(), s.Normalized())
		}
		return again.(*Schema)
	}
	if again := parse("the text", s.Text()); again.Text() != s.Text() || again.Serialized() != s.Serialized() || !again.Equivalent(s) {
		t.Fatalf("the text changes from\n%s\nto\n%s", s.Text(), again.Text())
	}
	if !parse("the descriptor", s.Serialized()).Equivalent(s) {
		t.Fatalf("the descriptor does not find\n%s", s.Text())
	}
	parse("the normal form", s.Normalized())
}

func TestTexts(t *testing.T) {
	s := mustParse(t, testdata(t, "order.proto"), address(t, "proto"))
	for name, got := range map[string]string{"order.stored": s.Text(), "order.normalized": s.Normalized()} {
		if got != testdata(t, name) {
			t.Errorf("%s differs from\n%s", name, got)
		}
	}
}

func TestClientsFindEachOther(t *testing.T) {
	endings := []string{"proto", "golang", "python", "javascript"}
	for _, name := range []string{"address", "order"} {
		var schemas []*Schema
		for _, ending := range endings {
			var references []format.Source
			if name == "order" {
				references = append(references, address(t, ending))
			}
			s := mustParse(t, testdata(t, name+"."+ending), references...)
			checkForms(t, s, references, true)
			schemas = append(schemas, s)
		}
		for i, sent := range schemas {
			for j, stored := range schemas {
				// Order has a map before a nested message, whose index therefore differs between a text and a descriptor.
				want := name == "address" || sent.fromDescriptor == stored.fromDescriptor
				if sent.Equivalent(stored) != want || sent.Normalized() != stored.Normalized() || sent.CannotRead(stored) != nil {
					t.Errorf("%s.%s after .%s: equivalent: %v, unreadable: %q\n%s",
						name, endings[i], endings[j], sent.Equivalent(stored), sent.CannotRead(stored), sent.Normalized())
				}
			}
		}
	}
}

func TestEquivalent(t *testing.T) {
	const entry = "message MEntry { option map_entry = true; string key = 1; int32 value = 2; }"
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"message A { /* one */ A a = 1; }", "message A { .A a = 0x1 [json_name = 'a']; }", true},
		{"message A { reserved 2, 1; }", "message A { reserved 1; reserved 2; }", true},
		{"message A { map<string, int32> m = 1; message B {} }", "message A { repeated MEntry m = 1; message B {} " + entry + "}", true},
		{"message A { google.type.Date d = 1; }", `import "google/type/date.proto"; message A { google.type.Date d = 1; }`, true},
		{"message A { map<string, int32> m = 1; message B {} }", "message A { repeated MEntry m = 1; " + entry + " message B {} }", false},
		{"message A {} message B {}", "message B {} message A {}", false},
		{"message A { int32 a = 1; int32 b = 2; }", "message A { int32 b = 2; int32 a = 1; }", false},
		{"message A { int32 a = 1; }", "message A { optional int32 a = 1; }", false},
		{"message A { int32 a = 1; }", "message A { int32 a = 1 [json_name = 'b']; }", false},
		{"message A { int32 a = 1; }", "message A { int32 a = 1 [(unknown) = 1]; }", false},
	} {
		a, b := mustParse(t, proto3+c.a), mustParse(t, proto3+c.b)
		if a.Equivalent(b) != c.want || b.Equivalent(a) != c.want {
			t.Errorf("%s\n%s\nwant equivalent: %v", c.a, c.b, c.want)
		}
	}
}

func TestDescriptorFindsItsTextWithoutCustomOptions(t *testing.T) {
	withOptions := func(options string) *Schema {
		return mustParse(t, proto3+`package shop.v1; import "address.proto"; import "confluent/meta.proto";
			message A { int32 a = 1 `+options+"; }", address(t, "proto"))
	}
	for options, want := range map[string]bool{"[(weight) = 1]": true, "[(confluent.field_meta).doc = 'a']": false} {
		if mustParse(t, withOptions(options).Serialized(), address(t, "proto")).Equivalent(withOptions("")) != want {
			t.Errorf("%s: want equivalent: %v", options, want)
		}
	}
}

func TestSerializedIsWhatACompilerMakes(t *testing.T) {
	sources := map[string]string{"address.proto": testdata(t, "address.proto"), "order.proto": testdata(t, "order.proto")}
	for _, name := range []string{"confluent/meta.proto", "google/type/money.proto"} {
		text, err := printFile(builtIn(name).descriptor, style{bytesMax: textBytesMax, sorted: true})
		must.NoError(t, err)
		sources[name] = text
	}
	sources["odd.proto"] = `message A { optional bytes a = 1 [default = "\0\377'\"ö"]; optional double b = 2 [default = -inf];
		optional uint64 c = 3 [default = 0xffffffffffffffff]; optional group G = 4 { repeated bool b_2_c = 1 [packed = true]; }
		optional string d = 5 [default = "\0\\\n"]; optional bool e = 6 [default = true]; }`
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(
		&protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)})}
	for name, references := range map[string][]format.Source{"odd.proto": nil, "order.proto": {address(t, "proto")}} {
		compiled, err := compiler.Compile(t.Context(), name)
		must.NoError(t, err)
		want := protodesc.ToFileDescriptorProto(compiled[0])
		slices.SortStableFunc(want.MessageType[0].NestedType, func(a, b *descriptorpb.DescriptorProto) int {
			return compareBools(a.GetOptions().GetMapEntry(), b.GetOptions().GetMapEntry())
		})
		got := descriptorOf(t, mustParse(t, sources[name], references...))
		serialized, err := proto.MarshalOptions{Deterministic: true}.Marshal(want)
		must.NoError(t, err)
		must.NoError(t, proto.Unmarshal(serialized, want)) // so that custom options are bytes in both
		got.Name, got.Syntax = want.Name, want.Syntax
		eachMessage(topLevel(want), sortFields)
		eachMessage(topLevel(got), sortFields)
		if !proto.Equal(got, want) {
			t.Errorf("%s:\ngot  %v\nwant %v", name, got, want)
		}
	}
}

func sortFields(m *descriptorpb.DescriptorProto) {
	slices.SortFunc(m.Field, byNumber)
	for _, field := range m.Field {
		if proto.Size(field.Options) == 0 {
			field.Options = nil
		}
	}
}

func TestBuiltInFiles(t *testing.T) {
	for name, path := range builtInPaths() {
		s := mustParse(t, fmt.Sprintf("message A { optional %s a = 1; }", name))
		if imports := descriptorOf(t, s).Dependency; !slices.Equal(imports, []string{path}) {
			t.Errorf("%s: the imports are %q", name, imports)
		}
	}
	// Clients send this file, too, if they are told to skip no known types.
	itself := mustParse(t, "package google.protobuf; message Timestamp { optional int64 seconds = 1; }")
	mustParse(t, proto3+`import "google/protobuf/timestamp.proto"; import "confluent/types/decimal.proto";
		message A { google.protobuf.Timestamp a = 1; confluent.type.Decimal b = 2; confluent.type.Variant c = 3; }`,
		format.Source{Name: "google/protobuf/timestamp.proto", Text: itself.Text()})
}

func TestSchemasAreParsedAtTheSameTime(t *testing.T) {
	var group sync.WaitGroup
	text, references := testdata(t, "order.python"), []format.Source{address(t, "python")}
	want := mustParse(t, text, references...)
	for range 4 {
		group.Go(func() {
			if got, err := Parse(text, references, true); err != nil || !got.Equivalent(want) || got.CannotRead(want) != nil {
				t.Errorf("another result: %v", err)
			}
		})
	}
	group.Wait()
}

func TestWhatProtocRefusesAndRegistriesAccept(t *testing.T) {
	for _, text := range []string{
		`import "missing.proto"; message A { int32 a = 1 [(missing.rules).min = 3, nothing = {a: [1, {b: -inf}] [c.d]: E}]; }`,
		"enum E { A = 1; B = 1; } enum F { A = 0; } enum G {}",
		"message A { reserved 1; reserved 'a'; int32 a = 1 [default = 3]; int32 b_c = 2; int32 bC = 3; }",
		"message A { repeated B b = 1; string c = 2 [packed = true]; message B { option map_entry = true; } }",
		"option java_package = 1; option uninterpreted_option = {}; service S { rpc M (Missing) returns (Missing); }",
		"",
	} {
		checkForms(t, mustParse(t, proto3+text), nil, true)
	}
}

func TestStoredSchemasAreReadInSpiteOfFaults(t *testing.T) {
	for text, want := range map[string]string{
		proto3 + "message A { B b = 1; }":                                              `field b: the type "B" is in neither the schema nor its references`,
		proto3 + "message A { int32 a = 1; int32 b = 1; }":                             "conflicting fields",
		proto3 + "message A { int32 a = 1; int32 a = 2; }":                             "already declared",
		proto3 + "message A { int32 a = 19000; }":                                      "(schema):1:42: tag number 19000",
		proto3 + "message A { oneof o {} }":                                            "at least one field",
		proto3 + "message A { required int32 a = 1; }":                                 "required",
		"message A { extensions 1; } extend A { optional A a = 1; optional A b = 1; }": "two extensions with the number 1",
		"message A { int32 a = 1; }":                                                   "field a needs optional, required or repeated",
		"message A {} extend A { optional int32 more = 1; }":                           "non-extension field number",
	} {
		if _, err := Parse(text, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
		stored, err := Parse(text, nil, false)
		must.NoError(t, err)
		checkForms(t, stored.(*Schema), nil, false)
	}
}

func TestRefusals(t *testing.T) {
	nested := func(open string, levels int) string {
		return strings.Repeat(open, levels) + strings.Repeat("}", levels)
	}
	var manyFields strings.Builder
	for i := range 2500 {
		fmt.Fprintf(&manyFields, "A f%d = %d;", i, i+1)
	}
	for _, c := range [][2]string{
		{" \n", "the schema is empty"},
		{`{"type":"string"}`, "(schema):1:1: syntax error"},
		{"message A { extensions 1 [a = 1] }", "syntax error"},
		{proto3 + "message A { map<int32, A> m = 1; MEntry e = 2; }", "A.MEntry is the entry of a map, but two fields"},
		{"abcd", "not a FileDescriptorProto"},
		{`syntax = "proto4";`, "proto2"},
		{`edition = "2023";`, "editions are not supported"},
		{`edition = "2024";`, "editions are not supported"},
		{encode(t, `syntax: "editions" edition: EDITION_2023`), "editions are not supported"},
		{"message A {} enum A { B = 0; }", "the type A is defined twice"},
		{encode(t, `service { name: "S {} message B" }`), "not a valid name"},
		{encode(t, `options { uninterpreted_option { name { name_part: "a" is_extension: true } aggregate_value: "}; option b = {" } }`), "unbalanced"},
		{"//" + strings.Repeat("a", textBytesMax), "the schema has more than 1 MiB"},
		{proto3 + "package " + strings.Repeat("p", 500) + "; message A {" + manyFields.String() + "}", "in its normal form: the schema has more than 1 MiB"},
		{"message " + strings.Repeat("A", nameBytesMax) + " {}", "more than 512 bytes"},
		{"extend " + strings.Repeat("a.", nameBytesMax) + "A { optional int32 a = 1; }", "more than 512 bytes"},
		{proto3 + "message A {" + strings.Repeat("optional A a = 1;", 5000) + "}", "the field a is defined more than 10 times"},
		{"message A { extensions 1" + strings.Repeat(", 2", repeatsMax) + " [a = 1]; }", "more than 10 ranges"},
		{"option o = /* } */ { s: '}' " + strings.Repeat("a: 1 ", valuesMax) + "};", "more than 5000 fields"},
		{nested("message A {", depthMax+1), "more than 31 levels"},
		{"option o = " + strings.Repeat("{a:", 20_000) + "1" + strings.Repeat("}", 20_000) + ";", "more than 31 levels"},
		{"option o" + strings.Repeat(".a", depthMax+1) + " = 1;", "more than 31 levels"},
		{encode(t, "message_type { name: 'A' "+nested("nested_type { name: 'A' ", depthMax)+"}"), "more than 31 levels"},
		{encode(t, "message_type { name: 'A' "+nested("nested_type { name: 'A' ", 100)+"}"), "at most 31 levels"},
	} {
		if _, err := Parse(c[0], nil, true); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.80s: got %v, want %q", c[0], err, c[1])
		}
	}
	checkForms(t, mustParse(t, nested("message A {", depthMax)), nil, true)
	braces := strings.Repeat("{", 100)
	mustParse(t, `option o = { a: "\"`+braces+`" b: '`+braces+"' }; /*"+braces+"*/ //"+braces)
}

func TestReferences(t *testing.T) {
	const text = proto3 + `import "outer.proto"; message A { b.Inner inner = 1; }`
	outer := format.Source{Name: "outer.proto", Text: proto3 + `import public "inner.proto";`}
	for inner, want := range map[string]string{
		"package b; message Inner {}":                               "",
		"package b; message Inner {} message Other { Lost l = 1; }": `import "inner.proto": field l: the type "Lost"`,
		"package b; message {":                                      `reference "inner.proto": inner.proto:1:39: syntax error`,
		"package c; message Inner {}":                               `the type "b.Inner" is in neither`,
		"//" + strings.Repeat("a", totalBytesMax):                   "with its references: the schema has more than 8 MiB",
	} {
		s, err := Parse(text, []format.Source{{Name: "inner.proto", Text: proto3 + inner}, outer}, true)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", inner, err, want)
		} else if err == nil && strings.Contains(s.Normalized(), "inner.proto") {
			t.Errorf("a public import was not enough:\n%s", s.Normalized())
		}
	}
}

func TestImportsLoadNoFileAndNoURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a URL was loaded") }))
	defer server.Close()
	absolute, err := filepath.Abs("testdata/address.proto")
	must.NoError(t, err)
	for _, path := range []string{"testdata/address.proto", absolute, "file://" + absolute, server.URL + "/address.proto"} {
		_, err := Parse(fmt.Sprintf("import %q; message A { optional shop.v1.Address a = 1; }", path), nil, true)
		if err == nil || !strings.Contains(err.Error(), "neither the schema nor its references") {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

// The parser of Java's clients takes no plus sign, and compilers need the default of an enum first.
func TestClientsCanParseTheTexts(t *testing.T) {
	s := mustParse(t, encode(t, `message_type { name: "A" field { name: "a" number: 1 type: TYPE_DOUBLE default_value: "1e+30" } }
		enum_type { name: "E" value { name: "B" number: 0 } value { name: "C" number: -1 } }`))
	if text := s.Text() + s.Normalized(); strings.Count(text, "[default = 1e30]") != 2 || strings.Count(text, "{\n  B = 0;") != 2 {
		t.Error(text)
	}
}
