package schemaregistry

import (
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

const orderProto = `syntax = "proto3";
package shop;
import "address.proto";
import "confluent/meta.proto";
import "google/protobuf/timestamp.proto";
message Ping { bool up = 1 [(confluent.field_meta) = { doc: "an option" }]; }
message Order {
  int64 order_id = 1;
  Address to = 2;
  map<string, int32> items = 3;
  State state = 4;
  google.protobuf.Timestamp at = 5;
  optional string note = 6;
  repeated sint32 deltas = 7;
  enum State { NEW = 0; PAID = 1; }
  message Line { string sku = 1; }
}`

const orderAvro = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"note","type":["null","string"]},
{"name":"to","type":"Address"},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
{"name":"tags","type":{"type":"map","values":["null","double"]}}]}`

// registry answers as Confluent's does, and counts the requests.
func registry(requests *atomic.Int32) http.HandlerFunc {
	entry := func(kind, text string, reference ...string) map[string]any {
		answer := map[string]any{"schema": text}
		if kind != "" {
			answer["schemaType"] = kind
		}
		if reference != nil {
			answer["references"] = []map[string]any{{"name": reference[0], "subject": reference[1], "version": 3}}
		}
		return answer
	}
	order := entry("PROTOBUF", orderProto, "address.proto", "shop/address")
	answers := map[string]map[string]any{
		"/schemas/ids/2": order, "/schemas/guids/48d16783-6da3-40e7-8bc3-8f42d3801176": order,
		"/subjects/shop%2Faddress/versions/3": entry("PROTOBUF", "Cg1hZGRyZXNzLnByb3RvEgRzaG9wIhcKB0FkZHJlc3MSDAoEY2l0eRgBIAEoCWIGcHJvdG8z"),
		"/subjects/address/versions/3":        entry("", `{"type":"record","name":"Address","fields":[{"name":"city","type":"string"}]}`),
		"/subjects/loop/versions/3":           entry("", `"Loop"`, "Loop", "loop"),

		// This is how Confluent's registry prints a descriptor with a map.
		"/schemas/ids/5": entry("PROTOBUF", `syntax = "proto3"; message M { repeated .M.NEntry n = 1;
			message NEntry { option map_entry = true; string key = 1; int32 value = 2; }
			message A { string a = 1; } message B { string b = 1; } }`),
		"/schemas/ids/6":  entry("", orderAvro, "Address", "address"),
		"/schemas/ids/7":  entry("", `"bytes"`),
		"/schemas/ids/8":  entry("JSON", `{"type":"object"}`),
		"/schemas/ids/9":  entry("", `"Loop"`, "Loop", "loop"),
		"/schemas/ids/10": entry("PROTOBUF", `syntax = "proto3"; import "google/type/date.proto"; message M { google.type.Date d = 1; }`),
		"/schemas/ids/11": entry("PROTOBUF", `syntax = "proto3"; import "other.proto"; message M { Other o = 1; }`),
		"/schemas/ids/12": entry("", `{"type":"array","items":"null"}`),
	}
	return func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if user, password, _ := r.BasicAuth(); user != "alice" || password != "se:cret" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if answer, found := answers[r.URL.EscapedPath()]; !found {
			w.WriteHeader(http.StatusNotFound)
		} else {
			_ = json.NewEncoder(w).Encode(answer)
		}
	}
}

func newClient(t testing.TB, address string, properties map[string]string) *Client {
	t.Helper()
	client, err := New(address, properties)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

var login = map[string]string{"basic.auth.user.info": "alice:se:cret"}

func unhex(text string) []byte {
	data, _ := hex.DecodeString(text)
	return data
}

// The first records are from the serializers of confluent-kafka 2.16 for Python.
var records = []struct{ name, value, header, want string }{
	{
		"Protobuf", "00000000020202080712070a054bc3b66c6e1a070a03746561100220012a040880a3053a020104", "",
		`Protobuf {"order_id":"7","to":{"city":"Köln"},"items":{"tea":2},"state":"PAID","at":"1970-01-02T00:00:00Z","deltas":[-1,2]}`,
	},
	{"the first message", "000000000200", "", `Protobuf {"up":false}`},
	{"a nested message, with the map counted", "00000000020402020a0178", "", `Protobuf {"sku":"x"}`},
	{"a GUID", "0801", "0148d167836da340e78bc38f42d38011760202", `Protobuf {"order_id":"1","items":{},"state":"NEW","deltas":[]}`},
	{
		"Avro", "000000000682808080808080200208727573680a4bc3b66c6e80f0b252020c646f75626c6502000000000000f83f00", "",
		`Avro {"id":9007199254740993,"note":"rush","to":{"city":"Köln"},"at":86400000,"tags":{"double":1.5}}`,
	},
	{"Avro bytes", "00000000076162", "", `Avro "ab"`},
	{"JSON", "00000000087b226964223a317d", "", `JSON {"id":1}`},

	{"a nested message, without the map", "00000000020402000a0178", "", `Protobuf {"sku":"x"}`},
	{"a nested message after a declared map", "00000000050400020a0178", "", `Protobuf {"a":"x"}`},
	{"a declared map", "0000000005000a050a01781001", "", `Protobuf {"n":[{"key":"x","value":1}]}`},
	{"a built-in file", "000000000a000a021003", "", `Protobuf {"d":{"year":0,"month":3,"day":0}}`},
	{"text", "68656c6c6f20796f75", "", "none"},
	{"a small number", "0000000000000007", "", "none"},
	{"an unknown id", "000000006300", "", "no fit"},
	{"Avro that is cut off", "00000000068280", "", "no fit"},
	{"Avro with a rest", "000000000c0000", "", "no fit"},
	{"an endless array", "000000000cfeffffffffffffff7f", "", "no fit"},
	{"an unknown field", "0000000002004801", "", `Protobuf {"up":false,"@unknown":"SAE="}`},
	{"an unknown message", "00000000020208", "", "no fit"},
	{"no indexes", "0000000002", "", "no fit"},
	{"no indexes, as KafkaJS writes", "00000000020801", "", `Protobuf {"up":true}`},
	{"no indexes, and another message", "00000000021001", "", "no fit"},
	{"no JSON", "00000000087b", "", "no fit"},
	{"a circle of references", "000000000900", "", "schema 9: it cannot be read"},
	{"a missing import", "000000000b00", "", "schema 11: it cannot be read"},
}

func TestDecode(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(registry(&requests))
	defer server.Close()
	client := newClient(t, server.URL+"/", login)
	for round := range 2 {
		requests.Store(0)
		for _, test := range records {
			record := &kgo.Record{Value: unhex(test.value)}
			if test.header != "" {
				record.Headers = []kgo.RecordHeader{{Key: "__value_schema_id", Value: unhex(test.header)}}
			}
			decoded, err := client.Value(t.Context(), record)
			got := "none"
			switch {
			case errors.Is(err, ErrNoFit):
				got = "no fit"
			case err != nil:
				got = err.Error()
			case decoded != nil:
				got = decoded.Format + " " + string(decoded.JSON)
			}
			if !strings.HasPrefix(got, test.want) {
				t.Errorf("%s: got %s (%v), want %s", test.name, got, err, test.want)
			}
		}
		if failing := int32(4); round == 1 && requests.Load() > failing { // failures may have expired
			t.Errorf("%d requests for schemas that were read before", requests.Load())
		}
	}
}

func TestConnection(t *testing.T) {
	var requests atomic.Int32
	server, stopped := httptest.NewTLSServer(registry(&requests)), httptest.NewServer(nil)
	defer server.Close()
	stopped.Close()
	trust := map[string]string{
		"schema.registry.ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
	}
	as := func(user, address string) string { return strings.Replace(address, "://", "://"+user+"@", 1) }
	for address, want := range map[string]string{
		stopped.URL + "," + as("alice:se%3Acret", server.URL): "",
		as("alice:hunter2", server.URL):                       "refuses the login",
		as("alice:hunter2", stopped.URL):                      "does not answer",
	} {
		_, err := newClient(t, address, trust).Key(t.Context(), &kgo.Record{Key: unhex("00000000087b7d")})
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
	for _, address := range []string{"localhost:8081", "ftp://a", "http://"} {
		if _, err := New(address, nil); err == nil {
			t.Errorf("%s is accepted", address)
		}
	}
}

func FuzzDecode(f *testing.F) {
	server := httptest.NewServer(registry(new(atomic.Int32)))
	defer server.Close()
	client := newClient(f, server.URL, login)
	for _, test := range records {
		f.Add(unhex(test.value))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if decoded, _ := client.Value(t.Context(), &kgo.Record{Value: data}); decoded != nil && !json.Valid(decoded.JSON) {
			t.Errorf("no JSON: %s", decoded.JSON)
		}
	})
}
