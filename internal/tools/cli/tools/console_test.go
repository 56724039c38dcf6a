package tools

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
)

// TestConsole makes records of lines, and lines of records.
func TestConsole(t *testing.T) {
	for _, test := range []struct{ reader, line, printer, want string }{
		{"", "one", "", "one\n"},
		{"", "", "", "\n"},
		{"parse.key=true", "k\tv", "print.key=true", "k\tv\n"},
		{"parse.key=true key.separator=:", "k:v:w", "print.key=true key.separator=|", "k|v:w\n"},
		{"parse.key=true", "v", "", "No key separator found on line number 1: 'v'"},
		{"parse.key=true ignore.error=true", "v", "print.key=true null.literal=(none)", "(none)\tv\n"},
		{"null.marker=N", "N", "", "null\n"},
		{"parse.headers=true parse.key=true", "a:1,b:\tk\tv", "print.headers=true print.key=true", "a:1,b:\tk\tv\n"},
		{"parse.headers=true", "a\tv", "", "No header key separator found in pair 'a' on line number 1"},
		{"", "v", "print.headers=true print.offset=true print.partition=true print.timestamp=true print.value=false", "CreateTime:5\tPartition:3\tOffset:7\tNO_HEADERS\n"},
		{"", "\x00\x00\x00\x00\x00\x00\x01\x00", "value.deserializer=org.apache.kafka.common.serialization.LongDeserializer", "256\n"},
		{"", "x", "value.deserializer=LongDeserializer", "(1 bytes instead of 8)\n"},
	} {
		properties := func(text string) map[string]string {
			pairs := map[string]string{}
			for field := range strings.FieldsSeq(text) {
				name, value, _ := strings.Cut(field, "=")
				pairs[name] = value
			}
			return pairs
		}
		reader, err := NewLineReader("topic", properties(test.reader))
		must.NoError(t, err)
		var out bytes.Buffer
		printer, err := NewRecordPrinter(Terminal{Out: &out}, properties(test.printer))
		must.NoError(t, err)
		record, err := reader.record(test.line)
		if err != nil {
			out.WriteString(err.Error())
		} else {
			record.Partition, record.Offset, record.Timestamp, record.Attrs = 3, 7, time.UnixMilli(5), kgo.RecordAttrs{}
			if _, err := printer.printAll(t.Context(), []*kgo.Record{record}); err != nil {
				t.Fatal(err)
			}
		}
		if out.String() != test.want {
			t.Errorf("%q with %s and %s: got %q, want %q", test.line, test.reader, test.printer, out.String(), test.want)
		}
	}
}

func TestShellWords(t *testing.T) {
	got := shellWords(`  create -s  /a "two words" 'it is' b"c`)
	want := []string{"create", "-s", "/a", "two words", "it is", `b"c`}
	if strings.Join(got, "|") != strings.Join(want, "|") {
		t.Errorf("got %q, want %q", got, want)
	}
	options, rest, err := shellOptions("sv:", []string{"-sv", "3", "/a", "-1"})
	if err != nil || options["v"] != "3" || !has(options, "s") || strings.Join(rest, " ") != "/a -1" {
		t.Errorf("got %v, %v and %v", options, rest, err)
	}
	for _, wrong := range []string{"-x", "-v", "-:"} {
		if _, _, err := shellOptions("sv:", []string{wrong}); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}
