package schemaregistry

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
)

func expectJSON(t *testing.T, parse func([]source) (*schema, error), text, data, want string) {
	t.Helper()
	var got []byte
	parsed, err := parse([]source{{Text: text}})
	if err == nil {
		got, err = parsed.decode([]byte(data))
	}
	if err != nil || string(got) != want {
		t.Errorf("%s\ngot  %s, %v\nwant %s", text, got, err, want)
	}
}

func avroField(field string) string {
	return `{"type":"record","name":"a.R","fields":[{"name":"f","type":` + field + `}]}`
}

func TestAvroThatRegistriesAccept(t *testing.T) {
	const decimal = `{"type":"bytes","logicalType":"decimal",`
	for _, c := range [][3]string{
		{`"string","default":null,"order":"any"`, "\x02a", `"a"`},
		{`{"type":"array","items":"int"},"default":null`, "\x01\x02\x06\x02\x08\x00", `[3,4]`},
		{`["null","R"],"default":"null"`, "\x02\x00", `{"f":null}`},
		{`{"type":"enum","name":"my-enum","symbols":["n/a"],"default":"NONE"}`, "\x00", `"n/a"`},
		{`{"type":"string","logicalType":"uuid"}`, "\x02a", `"a"`},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, "\x00\xff23456789abcdef", `"00ff3233-3435-3637-3839-616263646566"`},
		{`{"type":"fixed","name":"U","size":2,"logicalType":"uuid"}`, "ab", `"ab"`},
		{`{"type":"int","logicalType":"time-millis"}`, "\x01", `-1`},
		{decimal + `"scale":2}`, "\x02a", `0.97`},
		{decimal + `"scale":"2"}`, "\x02\x9c", `-1.00`},
		{decimal + `"precision":64,"scale":127}`, "\x02a", `97e-127`},
		{decimal + `"precision":4,"scale":2}`, "\x06abc", `63821.79`},
		{`{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4}`, "\x01\x00", `256`},
		{`{"type":"bytes","logicalType":"big-decimal"}`, "\x06\x02a\x02", `9.7`},
	} {
		expectJSON(t, parseAvro, avroField(c[0]), c[1], `{"f":`+c[2]+`}`)
	}
}

func TestAvroNamesBranchesThatLookAlike(t *testing.T) {
	const events = `["null",{"type":"record","name":"Paid","fields":[]},{"type":"record","name":"b.Cancelled","fields":[]},"int"]`
	for _, c := range [][3]string{
		{events, "\x00", `null`},
		{events, "\x02", `{"a.Paid":{}}`},
		{events, "\x04", `{"b.Cancelled":{}}`},
		{events, "\x06\x02", `{"int":1}`},
		{`["R",{"type":"map","values":"int"}]`, "\x02\x00", `{"map":{}}`},
		{`["string",{"type":"enum","name":"E","namespace":"","symbols":["A"]}]`, "\x02\x00", `{"E":"A"}`},
		{`["string","bytes"]`, "\x02\x02a", `{"bytes":"a"}`},
		{`["long",{"type":"int","logicalType":"date"}]`, "\x02\x02", `{"int":1}`},
		{`["null","string","long","R"]`, "\x04\x02", `1`},
	} {
		expectJSON(t, parseAvro, avroField(c[0]), c[1], `{"f":`+c[2]+`}`)
	}
}

// TestAvroAgreesWithALibrary reads arrays that github.com/twmb/avro 1.11.0 has written, and expects the values of its JSON.
func TestAvroAgreesWithALibrary(t *testing.T) {
	for _, c := range []struct{ items, data, want string }{
		{`"boolean"`, "04010000", `[true,false]`},
		{`"bytes"`, "021061225c0a001b7ffe00", `["a\"\\\n\u0000\u001b\u007f\u00fe"]`},
		{`"double"`, "0a000000000000f03f48afbc9af2d77a3e00000056346f9d4150efe2d6e41a4b44010000000000f87f00",
			`[1,1e-7,123456789.5,1e+21,"NaN"]`},
		{`"float"`, "06cdcccc3dcaf24971000080ff00", `[0.1,1e+30,"-Infinity"]`},
		{`"long"`, "06ffffffffffffffffff0100feffffffffffffffff0100",
			`[-9223372036854775808,0,9223372036854775807]`},
		{`"string"`, "04001e3cc3b6225c0a09081b7ff09f98803e00", "[\"\",\"<ö\\\"\\\\\\n\\t\\b\\u001b\x7f😀>\"]"},
		{`{"type":"map","values":["null","string"]}`, "060002025b02027b0002026b000000",
			`[{},{"[":"{"},{"k":null}]`},
	} {
		data, err := hex.DecodeString(c.data)
		must.NoError(t, err)
		expectJSON(t, parseAvro, `{"type":"array","items":`+c.items+`}`, string(data), c.want)
	}
}

func TestProtobufThatRegistriesAccept(t *testing.T) {
	for _, c := range [][4]string{
		{"enum S { option allow_alias = true; A = 0; B = 1; C = 1; }", "S", "\x08\x01", `"B"`},
		{"enum R { NONE = 0; } enum S { NONE = 0; none = 1; }", "repeated S", "\x0a\x03\x00\x01\x07", `["NONE","none",7]`},
		{"enum S { A = 1; }", "S", "\x08\x01", `"A"`},
		{`import "confluent/type/decimal.proto";`, "confluent.type.Decimal", "\x0a\x05\x0a\x01a\x18\x02", `0.97`},
		{`import "google/type/decimal.proto";`, "google.type.Decimal", "\x0a\x05\x0a\x031.5", `{"value":"1.5"}`},
		{`import "google/protobuf/any.proto";`, "google.protobuf.Any", "\x0a\x05\x0a\x03a/B", `{"type_url":"a/B","value":""}`},
		{`import "google/protobuf/timestamp.proto";`, "google.protobuf.Timestamp", "\x0a\x07\x08\x80\x80\x80\x80\x80\x20", `{"seconds":"1099511627776","nanos":0}`},
		{"", "map<int32, bool>", "\x0a\x02\x08\x0a\x0a\x02\x08\x09", `{"9":false,"10":false}`},
	} {
		expectJSON(t, parseProtobuf, fmt.Sprintf(`syntax = "proto3"; %s message M { %s f = 1; }`, c[0], c[1]), "\x00"+c[2], `{"f":`+c[3]+`}`)
	}
	expectJSON(t, parseProtobuf, `message M { required int32 a = 1; extensions 5; } extend M { optional int32 b = 5; }`, "\x00\x28\x01", `{"[b]":1}`)
	for pair := range strings.FieldsSeq(`calendar_period:CalendarPeriod color:Color datetime:DateTime dayofweek:DayOfWeek expr:Expr
		fraction:Fraction interval:Interval latlng:LatLng localized_text:LocalizedText money:Money month:Month phone_number:PhoneNumber
		postal_address:PostalAddress quaternion:Quaternion timeofday:TimeOfDay`) {
		file, name, _ := strings.Cut(pair, ":")
		expectJSON(t, parseProtobuf, fmt.Sprintf(`import "google/type/%s.proto"; message M { optional google.type.%s f = 1; }`, file, name), "\x00", "{}")
	}
}

// Each context of a registry counts its own ids, and references stay within their context.
func TestContexts(t *testing.T) {
	record := func(field string) string {
		return fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"R","fields":[{"name":"`+field+`","type":"long"}]}`)
	}
	answers := map[string]string{
		"/schemas/ids/1": record("age"), "/schemas/ids/1?subject=orders-key": record("id"),
		"/schemas/ids/1?subject=orders-value": `{"subject":":.linked:orders-value","schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]}`,
		"/subjects/r/versions/1?deleted=true": record("age"), "/subjects/:.linked:r/versions/1?deleted=true": record("cents"),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answers[r.RequestURI] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, answers[r.RequestURI])
	}))
	defer server.Close()
	client, data := newClient(t, server.URL, nil), unhex("000000000102")
	for topic, want := range map[string]string{"users": `{"age":1}{"age":1}`, "orders": `{"id":1}{"cents":1}`} {
		key, err := client.Key(t.Context(), &kgo.Record{Topic: topic, Key: data})
		must.NoError(t, err)
		value, err := client.Value(t.Context(), &kgo.Record{Topic: topic, Value: data})
		must.NoError(t, err)
		if got := string(key.JSON) + string(value.JSON); got != want {
			t.Errorf("%s: got %s, want %s", topic, got, want)
		}
	}
}
