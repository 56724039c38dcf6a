package datadir_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/must"
)

// TestOldSchemasOpen starts a registry with a schema of each format. Subject a has the level NONE. The schema with
// id 4 is deleted permanently.
func TestOldSchemasOpen(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "1503ebc1-schemas", "start", dir)
	url := start(t, understudy.Config{Data: dir, SchemaRegistry: "127.0.0.1:0"}).SchemaRegistry().URL
	ask := func(method, path, body string, answer any) {
		request, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
		must.NoError(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		defer response.Body.Close()
		must.NoError(t, json.NewDecoder(response.Body).Decode(answer))
	}
	type schema struct {
		Subject, SchemaType string
		Version, ID         int
	}
	var stored []schema
	ask(http.MethodGet, "/schemas", "", &stored)
	if got := fmt.Sprint(stored); got != "[{a AVRO 1 1} {a JSON 2 2} {b PROTOBUF 1 3}]" {
		t.Errorf("the schemas are %s", got)
	}
	var added schema
	ask(http.MethodPost, "/subjects/a/versions", `{"schema":"\"long\""}`, &added)
	if added.Version != 3 || added.ID != 5 {
		t.Errorf("the next schema is %+v", added)
	}
}
