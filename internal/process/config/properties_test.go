package config

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

var withoutEmptyKey = regexp.MustCompile(`^=\S* ?`)

// TestPropertiesAreReadAsByJava compares what ParseProperties and java.util.Properties read
// from generated texts: continued lines, every end of a line, escapes, and separators anywhere.
func TestPropertiesAreReadAsByJava(t *testing.T) {
	longtest.Require(t)
	pieces := []string{
		"\\", "\\\\", "\n", "\r", "\r\n", "\\\n", "\\\r\n  ", " ", "\t", "\f", "=", ":", "#", "!", "a", "log.dirs", "\"", "'", ",",
		`\t`, `\n`, `\ `, `\=`, `\:`, `\#`, `\z`, `\u00e9`, `\u20ac`, "\xe9", "\xc3\xa9", "\x00",
	}
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	texts := make([][]byte, 20_000)
	input := binary.BigEndian.AppendUint32(nil, uint32(len(texts)))
	for i := range texts {
		for range 1 + random.IntN(24) {
			texts[i] = append(texts[i], pieces[random.IntN(len(pieces))]...)
		}
		input = append(binary.BigEndian.AppendUint32(input, uint32(len(texts[i]))), texts[i]...)
	}
	java := exec.CommandContext(t.Context(), "java", "testdata/Properties.java")
	java.Stdin = bytes.NewReader(input)
	output, err := java.Output()
	must.NoError(t, err)
	lines := strings.Split(strings.TrimSuffix(string(output), "\n"), "\n")
	if len(lines) != len(texts) {
		t.Fatalf("%d answers to %d texts", len(lines), len(texts))
	}
	for i, text := range texts {
		values, err := ParseProperties(text)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		var ours []string
		// Java makes an empty key of a lone backslash at the end.
		delete(values, "")
		theirs := withoutEmptyKey.ReplaceAllString(lines[i], "")
		for _, key := range slices.Sorted(maps.Keys(values)) {
			ours = append(ours, fmt.Sprintf("%s=%s", hex.EncodeToString([]byte(key)), hex.EncodeToString([]byte(values[key]))))
		}
		if got := strings.Join(ours, " "); got != theirs {
			t.Fatalf("%q is read as\n%s, by Java as\n%s", text, got, lines[i])
		}
	}
}

func TestParseProperties(t *testing.T) {
	for _, test := range []struct{ name, text, want string }{
		{"a line continued on Windows", "log.dirs=/a\\\r\n   ,/b\r\nbroker.id=1\r\n", "map[broker.id:1 log.dirs:/a,/b]"},
		{"a byte order mark before UTF-8", "\ufeffbroker.id=7\n", "map[broker.id:7]"},
		{"no end of the last line", "a : b\\", "map[a:b]"},
		{"a character of two escapes", `a=\ud83d\ude00`, "map[a:😀]"},
		{"a wrong escape", "a=1\n\nb=C:\\\\users\nc=C:\\users\n", `line 4: \u needs four hexadecimal digits; write \\ for a backslash`},
		{"UTF-16", "\xff\xfea\x00=\x00b\x00", "the file is in UTF-16 (it begins with a byte order mark); save it as UTF-8"},
	} {
		t.Run(test.name, func(t *testing.T) {
			values, err := ParseProperties([]byte(test.text))
			got := fmt.Sprint(values)
			if err != nil {
				got = err.Error()
			}
			if got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestParsePropertyValue(t *testing.T) {
	for text, want := range map[string]string{
		"a \\\n   b\\\r\n\tc":  "a bc",
		`user=\"a\" \\`:        `user="a" \`,
		"# no comment\n  next": "# no comment\nnext",
		"":                     "",
	} {
		if value, err := ParsePropertyValue(text); err != nil || value != want {
			t.Errorf("%q: got %q and %v, want %q", text, value, err, want)
		}
	}
}
