package schemaregistry

import (
	"testing"

	"understudy/internal/checks/must"
)

func TestRepeatedKeyOfAMapIsAnError(t *testing.T) {
	parsed, err := parseProtobuf([]source{{Text: `syntax = "proto3"; import "google/protobuf/any.proto";
		message M { map<string, int32> counts = 1; google.protobuf.Any inner = 2; }`}})
	must.NoError(t, err)
	const entry = "\x0a\x05" + "\x0a\x01a" + "\x08\x01" // the key as a text, and again as a number
	for name, message := range map[string]string{"plain": entry, "in an Any": "\x12\x0d" + "\x0a\x02/M" + "\x12\x07" + entry} {
		if text, err := parsed.decode([]byte("\x00" + message)); err == nil {
			t.Errorf("%s: decoded as %s", name, text)
		}
	}
}
