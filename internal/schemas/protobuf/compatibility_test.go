package protobuf

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"understudy/internal/checks/must"
	"understudy/internal/schemas/format"
)

func expectVerdict(t *testing.T, reader, writer format.Schema, want string) {
	t.Helper()
	got := strings.Join(reader.CannotRead(writer), "\n")
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("got %q, want %q for the reader\n%s\nand the writer\n%s", got, want, reader.Text(), writer.Text())
	}
}

func TestChangesOfAMessage(t *testing.T) {
	const entry = "repeated FEntry f = 1; message FEntry { option map_entry = true; string key = 1; int32 value = 2; }"
	for syntax, changes := range map[string][]struct{ old, new, backward, forward string }{
		proto3: {
			{"int32 a = 1;", "", "", ""},
			{"int32 a = 1;", "int64 b = 1;", "", ""},
			{"int32 a = 1;", "E a = 1; enum E { Z = 0; }", "", ""},
			{"enum E { Z = 0; A = 1; }", "enum E { Z = 0; B = 2; }", "", ""},
			{"string a = 1;", "repeated bytes a = 1;", "", ""},
			{"int32 a = 1;", "string a = 1;", "field 1 (a) of M is string for the reader, but int32 for the writer", "is int32"},
			{"int32 a = 1;", "sint32 a = 1;", "is sint32", "is int32"},
			{"float a = 1;", "fixed32 a = 1;", "is fixed32", "is float"},
			{"int32 a = 1;", "repeated int32 a = 1;", "", "a packed list for the writer"},
			{"int32 a = 1;", "repeated int32 a = 1 [packed = false];", "", ""},
			{"optional int32 a = 1;", "repeated int32 a = 1;", "repeated for the reader, but optional", "optional for the reader, but repeated"},
			{"message N {}", "", "the reader lacks the message M.N", ""},
			{"M a = 1; message N {}", "N a = 1; message N {}", "the message M.N for the reader", "the message M for the reader"},
			{"message N { int32 a = 1; }", "message N { double a = 1; }", "of M.N is double", "of M.N is int32"},
			{"map<string, int32> f = 1;", "map<string, int64> g = 1;", "", ""},
			{"map<string, int32> f = 1;", entry, "", ""},
			{entry, "", "", ""},
			{"map<string, int32> f = 1;", "map<int32, int32> f = 1;", "(key) of M.FEntry", "(key) of M.FEntry"},
			{"map<string, int32> f = 1;", "repeated M f = 1;", "a map for the writer", "a map for the reader"},
			{"int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", "", ""},
			{"oneof o { int32 a = 1; int32 b = 2; }", "oneof p { int32 a = 1; int32 b = 2; }", "", ""},
			{"oneof o { int32 a = 1; }", "string a = 1;", "is string", "is int32"},
			{"oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", "(b) of M is in the writer's oneof o, but not", ""},
			{"int32 a = 1; int32 b = 2;", "oneof o { int32 c = 3; int32 a = 1; int32 b = 2; }", "the writer can set both", ""},
			{"oneof o { int32 a = 1; } oneof p { int32 b = 2; }", "oneof q { int32 a = 1; int32 b = 2; }", "the writer can set both", ""},
		},
		"": {
			{"", "required int32 a = 1;", "required for the reader", "required for the writer, and the reader lacks it"},
			{"optional string a = 1;", "required string a = 1;", "required for the reader", ""},
			{"optional int32 a = 1 [default = 1];", "optional int32 a = 1 [default = 2];", "", ""},
			{"optional group G = 1 {}", "", "", ""},
			{"optional group G = 1 { optional int32 a = 1; }", "optional group H = 1 { optional string a = 1; }", "is string", "is int32"},
			{"optional group G = 1 {}", "optional G g = 1; message G {}", "a group for the writer", "a group for the reader"},
			{"extensions 1; extend M { optional int32 a = 1; }", "optional string a = 1;", "is string", "is int32"},
		},
	} {
		for _, c := range changes {
			before, after := mustParse(t, syntax+"message M {"+c.old+"}"), mustParse(t, syntax+"message M {"+c.new+"}")
			expectVerdict(t, after, before, c.backward)
			expectVerdict(t, before, after, c.forward)
		}
	}
}

func TestChangesOfAFile(t *testing.T) {
	expectVerdict(t, mustParse(t, "package a;"), mustParse(t, "package b;"), `the package is "a" for the reader, but "b"`)
	expectVerdict(t, mustParse(t, "message A {} message B {}"), mustParse(t, "message B {} message A {} service S {}"), "")

	importing := func(imported string) *Schema {
		return mustParse(t, proto3+`import "r.proto"; message A { R r = 1; }`, format.Source{Name: "r.proto", Text: proto3 + imported})
	}
	writer := importing("message R { R next = 1; int32 a = 2; } message Unused {}")
	expectVerdict(t, importing("message R { R next = 1; }"), writer, "")
	expectVerdict(t, importing("message R { string a = 2; }"), writer, "field 2 (a) of R is string")
	expectVerdict(t, mustParse(t, proto3+"message A { R r = 1; } message R {}"), writer, "")

	unresolved, err := Parse(proto3+"message A { R r = 1; }", nil, false)
	must.NoError(t, err)
	expectVerdict(t, writer, unresolved, "cannot be compared")
}

// TestAcceptedChangesKeepTheData lets Go's Protobuf library judge each change of a field's type and label.
func TestAcceptedChangesKeepTheData(t *testing.T) {
	type variant struct {
		schema  *Schema
		message protoreflect.MessageDescriptor
		data    [][]byte
	}
	var variants []variant
	for _, label := range []string{"3", "3optional", "3repeated", "2optional", "2required", "2repeated"} {
		for kind := range strings.FieldsSeq("double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes E N") {
			v := variant{schema: mustParse(t, fmt.Sprintf(`syntax = "proto%c"; message M { %s %s f = 1; } message N {} enum E { A = 0; B = 1; }`,
				label[0], label[1:], kind))}
			file, err := protodesc.NewFile(descriptorOf(t, v.schema), nil)
			must.NoError(t, err)
			v.message = file.Messages().Get(0)
			// One of these is a value of the field. The library writes it again as this variant does.
			for _, sample := range []string{"", "\x08\x01", "\x0d1234", "\x0912345678", "\x0a\x02\x08\x01"} {
				if m := dynamicpb.NewMessage(v.message); proto.Unmarshal([]byte(sample), m) == nil && len(m.GetUnknown()) == 0 {
					data, err := proto.Marshal(m)
					must.NoError(t, err)
					v.data = append(v.data, data)
				}
			}
			variants = append(variants, v)
		}
	}
	accepted := 0
	for _, reader := range variants {
		for _, writer := range variants {
			if reader.schema.CannotRead(writer.schema) != nil {
				continue
			}
			for _, data := range writer.data {
				accepted++
				if m := dynamicpb.NewMessage(reader.message); proto.Unmarshal(data, m) != nil || len(m.GetUnknown()) > 0 {
					t.Fatalf("%s\ncannot read %q of\n%s", reader.schema.Text(), data, writer.schema.Text())
				}
			}
		}
	}
	if accepted < 10*len(variants) {
		t.Errorf("only %d records were read", accepted)
	}
}
