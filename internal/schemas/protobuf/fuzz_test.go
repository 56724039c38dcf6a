package protobuf

import (
	"encoding/base64"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/schemas/format"
)

const oddities = `package a.b; import public "confluent/meta.proto"; import weak "none.proto";
option (confluent.file_meta) = { params { key: "a" value: "\0" } rules: [{ name: "n" }] }; option (x).y = { z: [-1.5, nan] };
message A { optional group G = 1 [deprecated = true] { required bytes b = 1 [default = "\377"]; map<int32, A> m = 2; }
  oneof o { option (p) = -1; group H = 2 {} .a.b.E e = 3 [default = Y]; } extensions 5, 7 to max [(q) = true];
  repeated NEntry n = 4; message NEntry { option map_entry = true; optional string key = 1; optional float value = 2; } }
extend A { optional group X = 5 {} } enum E { Y = 1; Z = -2; reserved 3, 4 to 9; reserved "W"; }`

// checkAny reports whether a text can be registered. Then all of its forms must lead back to it.
func checkAny(t *testing.T, text string, references []format.Source) bool {
	stored, storedErr := Parse(text, references, false)
	if storedErr == nil {
		stored.CannotRead(stored)
	}
	s, err := Parse(text, references, true)
	if err != nil {
		return false
	}
	must.NoError(t, storedErr)
	checkForms(t, s.(*Schema), references, true)
	if reasons := s.CannotRead(stored); reasons != nil {
		t.Fatalf("%q\n%s", reasons, s.Text())
	}
	_, _, err = Compile(s.Text(), references)
	must.NoError(t, err)
	return true
}

func mutate[T any](random *rand.Rand, items []T, other func() T) []T {
	items = slices.Clone(items)
	for range 1 + random.IntN(2) {
		switch i := random.IntN(len(items)); random.IntN(4) {
		case 0:
			items = slices.Delete(items, i, i+1)
		case 1:
			items = slices.Insert(items, i, other())
		default:
			items[i] = other()
		}
	}
	return items
}

const mutants = 100 // of each text and each descriptor

func TestMutants(t *testing.T) {
	token := regexp.MustCompile(`//.*\n|"(\\.|[^"])*"|[\w.]+|\S`)
	for text, references := range map[string][]format.Source{
		oddities: nil, testdata(t, "address.proto"): nil, testdata(t, "order.proto"): {address(t, "proto")},
	} {
		random := rand.New(rand.NewPCG(1, uint64(len(text))))
		tokens := token.FindAllString(text, -1)
		serialized, err := base64.StdEncoding.DecodeString(mustParse(t, text, references...).Serialized())
		must.NoError(t, err)
		accepted := 0
		for range mutants {
			for _, mutant := range []string{
				strings.Join(mutate(random, tokens, func() string { return tokens[random.IntN(len(tokens))] }), " "),
				base64.StdEncoding.EncodeToString(mutate(random, serialized, func() byte { return serialized[random.IntN(len(serialized))] })),
			} {
				if checkAny(t, mutant, references) {
					accepted++
				}
			}
		}
		if accepted == 0 {
			t.Errorf("no mutant of %.40q was accepted", text)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{oddities, testdata(f, "address.proto")} {
		serialized, err := base64.StdEncoding.DecodeString(mustParse(f, text).Serialized())
		must.NoError(f, err)
		f.Add([]byte(text))
		f.Add(serialized)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		checkAny(t, string(data), nil)
		checkAny(t, base64.StdEncoding.EncodeToString(data), nil)
	})
}
