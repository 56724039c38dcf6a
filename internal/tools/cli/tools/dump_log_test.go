package tools

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestDumpOfKeptRecords(t *testing.T) {
	batch := func(value string, producer int64) record.Batch {
		options := record.DefaultOptions()
		options.Codec, options.ProducerID, options.Transactional = record.Zstd, producer, producer >= 0
		builder := record.NewBuilder(options)
		builder.Append(5, nil, []byte(value))
		built, err := builder.Build()
		must.NoError(t, err)
		return built
	}
	end := func(kind record.ControlType) record.Batch {
		return record.BuildMarker(record.Marker{Type: kind}, 1, 0, 0, 5)
	}
	damaged := batch("damaged", -1)
	damaged[len(damaged)-1]++
	var segment []byte
	for i, b := range []record.Batch{
		batch("aborted", 1), batch("open", 2), end(record.Abort), batch("committed", 1), end(record.Commit), damaged, batch("plain", -1),
	} {
		b.SetBaseOffset(cluster.Offset(i))
		segment = append(segment, b...)
	}
	folder := filepath.Join(t.TempDir(), "a-1-7.0f-stray", "truncated-1700000000000-0-3-7")
	must.NoError(t, os.MkdirAll(folder, 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(folder, "00000000000000000000.log"), append(segment, segment[:30]...), 0o600))
	for flag, want := range map[string]string{
		"--json":           `^{"topic":"a-1","partition":7,"offset":3,.*"committed"}\n.*"plain"}\nWARN.*files: 1.*\n.*is left out.*\n.*last 30 bytes.*\n$`,
		"--print-data-log": `(?s)payload: open\n.*endTxnMarker: ABORT.*isvalid: false\n\| The rest .*\| offset: 6 CreateTime: 5 .*plain\nFound 30 invalid bytes`,
	} {
		var out, warnings strings.Builder
		status := dumpLogTool().Run(t.Context(), []string{flag, "--files", folder}, Terminal{Out: &out, Err: &warnings})
		if got := out.String() + warnings.String(); !regexp.MustCompile(want).MatchString(got) || (status != 0) != (flag == "--json") {
			t.Errorf("%s: status %d\n%s", flag, status, got)
		}
	}
}

// A start keeps the end of a segment aside from its damage on.
func TestDumpContinuesAfterDamage(t *testing.T) {
	next := cluster.Offset(0)
	numbered := func(b record.Batch) []byte {
		b.SetBaseOffset(next)
		next++
		return b
	}
	batch := func(value string, producer int64) []byte {
		options := record.DefaultOptions()
		options.ProducerID, options.Transactional = producer, producer >= 0
		builder := record.NewBuilder(options)
		builder.Append(5, nil, []byte(value))
		built, err := builder.Build()
		must.NoError(t, err)
		return numbered(built)
	}
	commit := func() []byte { return numbered(record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, 0, 5)) }
	zeros := make([]byte, 4096)
	longer, backup := batch("longer", -1), batch(string(batch("foreign", -1)), -1)
	longer[10] ^= 1
	backup[len(backup)-1] ^= 1
	for name, test := range map[string]struct {
		data []byte
		want string
	}{
		"zeros first":          {slices.Concat(zeros, batch("a", -1), batch("b", -1)), "ab"},
		"a torn batch first":   {slices.Concat(batch("torn", -1)[:65], zeros, batch("a", -1), zeros[:7], batch("b", -1)), "ab"},
		"a wrong length":       {slices.Concat(longer, batch("a", -1), batch("b", -1), zeros), "ab"},
		"a batch in a value":   {slices.Concat(backup, batch("a", -1), backup[:len(backup)-1]), "a"},
		"a marker may be lost": {slices.Concat(batch("aborted", 1), zeros, batch("a", -1), commit(), batch("b", 1), commit()), "ab"},
	} {
		path := filepath.Join(t.TempDir(), "00000000000000000000.log")
		must.NoError(t, os.WriteFile(path, test.data, 0o600))
		var out, warnings strings.Builder
		status := dumpLogTool().Run(t.Context(), []string{"--json", "--files", path}, Terminal{Out: &out, Err: &warnings})
		got := ""
		for line := range strings.Lines(out.String()) {
			one, err := parseRecord(line)
			must.NoError(t, err)
			got += string(one.Value)
		}
		if got != test.want || status == 0 {
			t.Errorf("%s: the values are %q, with status %d and %s", name, got, status, warnings.String())
		}
		out.Reset()
		dumpLogTool().Run(t.Context(), []string{"--print-data-log", "--files", path}, Terminal{Out: &out, Err: &out})
		if !regexp.MustCompile(`(?s)(invalid bytes at position|isvalid: false).*payload: a\n`).MatchString(out.String()) {
			t.Errorf("%s:\n%s", name, out.String())
		}
	}
}

func TestDumpShowsTheRecordsOfADamagedBatch(t *testing.T) {
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(5, nil, []byte("hello"))
	builder.Append(5, nil, []byte("world"))
	batch, err := builder.Build()
	must.NoError(t, err)
	path := filepath.Join(t.TempDir(), "00000000000000000000.log")
	must.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(batch), "hello", "jello", 1)), 0o600))
	var out strings.Builder
	status := dumpLogTool().Run(t.Context(), []string{"--print-data-log", "--files", path}, Terminal{Out: &out, Err: &out})
	if status != 0 || !regexp.MustCompile(`isvalid: false\n.*payload: jello\n.*payload: world\n$`).MatchString(out.String()) {
		t.Errorf("status %d\n%s", status, out.String())
	}
}

func TestOnlyControlBatchesHaveMarkers(t *testing.T) {
	var segment []byte
	for i, key := range []string{"\x00\x00\x00\x00\x00\x00\x04\xd2", "\x00\x00\x00\x00\x07\x06abc", "\x00\x00\x00\x01"} {
		builder := record.NewBuilder(record.DefaultOptions())
		builder.Append(5, []byte(key), []byte("as long as a marker"))
		built, err := builder.Build()
		must.NoError(t, err)
		built.SetBaseOffset(cluster.Offset(i))
		segment = append(segment, built...)
	}
	path := filepath.Join(t.TempDir(), "with,comma.log")
	must.NoError(t, os.WriteFile(path, segment, 0o600))
	var out strings.Builder
	dumpLogTool().Run(t.Context(), []string{"--print-data-log", "--files", path}, Terminal{Out: &out, Err: &out})
	if strings.Contains(out.String(), "endTxnMarker") || strings.Count(out.String(), "| offset") != 3 {
		t.Error(out.String())
	}
}

func TestRecordsReturnFromJSON(t *testing.T) {
	for _, want := range []*kgo.Record{
		{Partition: 3, Key: []byte{0xff}},
		{Key: []byte{}, Value: []byte("a\n"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte{}}, {Key: "b", Value: []byte("c")}}},
		{Value: []byte{}, Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "a", Value: []byte{0xfe}}}},
	} {
		want.Timestamp = time.UnixMilli(1234).UTC()
		line, err := json.Marshal(showRecord(want, nil, nil))
		must.NoError(t, err)
		if got, err := parseRecord(string(line)); err != nil || !reflect.DeepEqual(got, want) || len(unknownFields(string(line))) > 0 {
			t.Errorf("%s: %+v, %v", line, got, err)
		}
	}
	for _, line := range []string{
		`{"value":"","headers":{"a":"edited"},"headerList":[{"key":"a","value":null}]}`,
		`{"value":"","headers":{},"headerList":[{"key":"a","value":"b"}]}`,
		"", "null", `{"key":"k"}`, `{"value":{}}`, `{"value":null,"valueEncoding":"avro"}`, `{"value":"","time":"now"}`, "{\"value\":\"\xff\"}",
	} {
		if _, err := parseRecord(line); err == nil {
			t.Errorf("%q is taken for a record", line)
		}
	}
}

func TestTimesOfRecordsInJSON(t *testing.T) {
	for _, text := range []string{
		"1970-01-01T00:00:01.5Z", "1970-01-01 00:00:01.500000+00:00", "1970-01-01T00:00:01.500+0000", "1970-01-01 02:00:01.5+02",
		"1970-01-01 01:00:01,5 +0100", "1970-01-01 00:00:01.5 UTC", "1970-01-01 01:00:01.5 +0100 CET",
	} {
		if record, err := parseRecord(`{"value":"","time":"` + text + `"}`); err != nil || record.Timestamp.UnixMilli() != 1500 {
			t.Errorf("%s: %v, %v", text, record, err)
		}
	}
	for field, want := range map[string]string{
		`"time":"1970-01-01 00:00:01"`: "the zone", `"time":1500`: "the zone", `"time":"2300-01-01T00:00Z"`: "only the years",
		`"partition":"0"`: `"partition" cannot hold a JSON string`,
	} {
		if _, err := parseRecord(`{"value":"",` + field + `}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
