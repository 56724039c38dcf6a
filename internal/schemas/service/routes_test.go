package service_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
)

// TestTranscripts plays the files of testdata. A line is METHOD PATH BODY, and the next one STATUS BODY, in which …
// represents any text. Two instances take turns, so each answer needs what the other one has just written.
func TestTranscripts(t *testing.T) {
	s := newStage(t, understudy.Config{})
	files, err := filepath.Glob("testdata/*.txt")
	must.NoError(t, err)
	if len(files) == 0 {
		t.Fatal("no transcripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			config := s.config()
			config.Topic = filepath.Base(file)
			instances := []*instance{start(t, config), start(t, config)}
			var got string
			for number, line := range strings.Split(harness.ReadFile(t, file), "\n") {
				switch want, isAnswer := strings.CutPrefix(line, "  "); {
				case line == "" || line[0] == '#':
				case !isAnswer:
					words := strings.SplitN(line+" ", " ", 3)
					instances[0], instances[1] = instances[1], instances[0]
					a := instances[0].call(words[0], words[1], words[2])
					got = strings.TrimSpace(fmt.Sprint(a.status, " ", a.body))
				case !regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + "$").MatchString(got):
					t.Errorf("%s:%d:\ngot  %s\nwant %s", file, number+1, got, want)
				}
			}
		})
	}
}

func TestWhatAGetReturnsIsFound(t *testing.T) {
	i := newStage(t, understudy.Config{}).start()
	for subject, body := range map[string]string{
		"avro":     `{"schema":"{\"name\":\"R\", \"type\":\"record\", \"b\":1, \"a\":\"<é>\", \"fields\":[]}","metadata":{"properties":{"a":"b"}}}`,
		"json":     `{"schemaType":"JSON","schema":"{ \"type\": \"object\", \"description\": \"<é>\" }"}`,
		"protobuf": `{"schemaType":"PROTOBUF","schema":"syntax='proto3'; import 'google/protobuf/any.proto'; /* é */ message M { google.protobuf.Any a=1; }"}`,
	} {
		id := i.expect("POST", "/subjects/"+subject+"/versions", body, `"version":1,`).fields.ID
		for _, query := range []string{"", "?format=serialized"} {
			fetched := i.expect("GET", fmt.Sprint("/schemas/ids/", id, query), "", `"schema"`).body
			for _, path := range []string{"", "?normalize=true", "/versions", "/versions?normalize=true"} {
				i.expect("POST", "/subjects/"+subject+path, fetched, fmt.Sprintf(`"version":1,"id":%d,`, id))
			}
		}
	}
}

func TestLargeRequests(t *testing.T) {
	i := newStage(t, understudy.Config{}).start()
	withDoc := func(bytes int) string {
		return fmt.Sprintf(`{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"doc\":\"%s\"}"}`, strings.Repeat("x", bytes))
	}
	i.expect("POST", "/subjects/s/versions", withDoc(4<<20), `"error_code":413,`)
	i.expect("POST", "/subjects/s/versions", withDoc(1<<20), `"error_code":42209,"message":"The schema has`)
	i.expect("POST", "/subjects/s/versions", withDoc(1<<20-100), `max.message.bytes`)
	i.expect("POST", "/subjects/s/versions", withDoc(1_000_000), `"id":1,`)
	i.expect("POST", "/subjects/s/versions", `{"metadata":`+strings.Repeat("[", 100_000), `"error_code":400,`)
}
