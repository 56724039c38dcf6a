package console

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/console/consoletest"
	"understudy/internal/tools/schemaregistry"
)

// states writes records to partition 0, with the values state-1., state-2. and so on. Every 1000th has a key.
func (s *stage) states(topic string, count int) {
	s.t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "state-%d.", i+1)}
		if (i+1)%1000 == 0 {
			records[i].Key = []byte("customer")
		}
	}
	s.write(records...)
}

// nextPage returns the address of the page that continues one, or "".
func nextPage(page consoletest.Page) string {
	if link := regexp.MustCompile(`href="([^"]*)" rel="next"`).FindStringSubmatch(page.HTML); link != nil {
		return html.UnescapeString(link[1])
	}
	return ""
}

func TestRecordsPageTakesItsFields(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("orders", []int32{1})
	s.states("orders", 5000)
	s.write(&kgo.Record{Topic: "orders", Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("Köln-7")}}})
	r := s.reader(Config{Name: "staging"})
	const records = "/topics/orders/records?"
	newest := r.Sees(records+"key=customer&count=2", "state-5000.", "state-4000.", "Records of orders · staging").Lacks("state-3000.")
	r.Sees(nextPage(newest), "state-3000.", "state-2000.").Lacks("state-4000.", "state-1000.")
	r.Sees(records+"from=offset&at=1,451&count=1", "state-1452.")
	r.Sees(records+"from=last&at=100&count=1", "state-101.").Lacks("state-5000.")
	r.Sees(records+"from=earliest&at=2999-01-01", "There are no records here.")
	r.Sees(records+"from=last&at=soon").Is(http.StatusBadRequest, "no time")
	r.Sees(records+"text=STATE-17.", "state-17.", "Searched 5,001 of 5,001").Lacks("state-18.")
	r.Sees(records+"text=k%C3%96ln&from=earliest", "Header trace").Lacks("state-")
	r.Sees(records+"text=state-1&key=customer", "state-1000.").Lacks("state-2000.", "state-1001.")
	r.Sees(records+"text=none", "No record matches.")

	exported := r.Sees("/topics/orders/export?key=customer&from=offset&at=3000")
	if got := regexp.MustCompile(`state-\d+`).FindAllString(exported.HTML, -1); fmt.Sprint(got) != "[state-4000 state-5000]" {
		t.Errorf("the export: %s", exported.HTML)
	}
	if all := r.Sees("/topics/orders/export"); strings.Count(all.HTML, "\n") != 5001 || all.Header.Get("Content-Disposition") == "" {
		t.Errorf("the export has %d lines, and the header %v", strings.Count(all.HTML, "\n"), all.Header)
	}
	r.Sees("/topics/orders/export?partition=1").Is(http.StatusBadRequest, "no partition 1")
}

// registryOfOne has the Avro schema 7.
func registryOfOne(t *testing.T) *schemaregistry.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/7" {
			http.NotFound(w, r)
			return
		}
		_, _ = fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"R","fields":[{"name":"total","type":"long"},{"name":"note","type":"string"}]}`)
	}))
	t.Cleanup(server.Close)
	registry, err := schemaregistry.New(server.URL, nil)
	must(t, err)
	return registry
}

// avroRecord has the total 4711 and the note "rush".
const avroRecord = "\x00\x00\x00\x00\x07\xce\x49\x08rush"

func TestRecordsWithSchemas(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("wire", []int32{1})
	long := "\x00\x00\x00\x00\x07\x02\xa0\x9c\x01" + strings.Repeat("x", 10_000) // longer than a list shows
	for _, value := range []string{avroRecord, long, "\x00\x00\x00\x00\x09" + `{"id":1001}`, "\x00\x00\x00\x00\x08\x01"} {
		s.write(&kgo.Record{Topic: "wire", Value: []byte(value)})
	}
	s.reader(Config{}).Sees("/topics/wire/records", `"id": 1001`, "JSON, schema 9", "data of schema 7", "--schema-registry")
	r := s.reader(Config{SchemaRegistry: registryOfOne(t)})
	r.Sees("/topics/wire/records", `"total": 4711`, `{"total":1,"note":"xxx`, "Avro, schema 7", "Schema 8: not decoded")
	r.Sees("/topics/wire/records?text=4711", "rush").Lacks("xxx")
	r.Sees("/topics/wire/export?text=rush&decoded=1", `"value":{"total":4711,"note":"rush"}`)
	r.Sees("/topics/wire/export?text=rush", `"valueEncoding":"base64"`)
}

func TestSearchInDecodedKeys(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/1" {
			http.Error(w, "down", http.StatusInternalServerError)
			return
		}
		_, _ = fmt.Fprintf(w, `{"schema":%q}`, `"string"`)
	}))
	defer server.Close()
	registry, err := schemaregistry.New(server.URL, nil)
	must(t, err)
	s := newStage(t, 1, nil)
	s.topic("names", []int32{1})
	s.topic("numbers", []int32{1})
	s.write(&kgo.Record{Topic: "names", Key: []byte("\x00\x00\x00\x00\x01\x0auser7"), Value: []byte(`{"city":"K\u00f6ln"}`)})
	s.write(&kgo.Record{Topic: "numbers", Key: []byte(avroRecord)})
	r := s.reader(Config{SchemaRegistry: registry})
	for _, query := range []string{"key=user7", "key=%22user7%22", "text=k%C3%B6ln"} {
		r.Sees("/topics/names/records?"+query, "city")
	}
	r.Sees("/topics/names/records?key=user", "No record matches.")
	for _, query := range []string{"key=4711", "text=4711"} {
		r.Sees("/topics/numbers/records?"+query, "searched without being decoded", "with the gaps named above").Lacks("No record matches.")
		r.Sees("/topics/numbers/export?"+query).Is(http.StatusServiceUnavailable, "status 500")
	}
}

func TestACLs(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:alice").Topics("pay").Operations(kadm.OpWrite, kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Deny("User:bob").DenyHosts("10.0.0.7").Groups("billing").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral),
	} {
		_, err := s.admin.CreateACLs(t.Context(), acls)
		must(t, err)
	}
	r := s.reader(Config{})
	r.Sees("/acls", "User:alice allowed read, write every topic that begins with pay", "User:bob from 10.0.0.7 denied read group billing")
	r.Sees("/acls?q=payments", "every topic that begins with pay").Lacks("User:bob")
	r.Sees("/acls?q=salaries", "allow.everyone.if.no.acl.found is")
	newStage(t, 1, nil).reader(Config{}).Sees("/acls", "The brokers have no authorizer")
}

func TestSearchForACLsKeepsTheDenials(t *testing.T) {
	rows := []aclRow{
		{Principal: "User:*", Denied: true, Kind: "topic", Name: "orders", Operations: []string{"write"}},
		{Principal: "User:alice", Denied: true, Kind: "topic", Name: "or", Prefixed: true, Operations: []string{"all"}},
		{Principal: "User:alice", Host: "10.0.0.7", Kind: "topic", Name: "orders", Operations: []string{"write"}},
		{Principal: "User:bob", Denied: true, Kind: "topic", Name: "pay", Operations: []string{"read"}},
	}
	for _, query := range []string{"alice", "User:alice", "orders", "ders", "write", "10.0.0.7"} {
		if got := findACLs(rows, query); fmt.Sprint(got) != fmt.Sprint(rows[:3]) {
			t.Errorf("%s: %v", query, got)
		}
	}
}

func TestSearchForNamesIgnoresCase(t *testing.T) {
	if !search("ΟΔΟΣ straße")("STRASSE-οδος") || !search("οδος")("ΟΔΟΣ") || search("οδος")("οδοί") {
		t.Error("the search depends on the case")
	}
}

func TestSearchFindsWhatThePageShows(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("t", []int32{1})
	r := s.reader(Config{})
	finds := func(field, text string, offset int) bool {
		return strings.Contains(r.Sees("/topics/t/records?"+field+"="+url.QueryEscape(text)).HTML, fmt.Sprintf(`id="r-0-%d"`, offset))
	}
	for offset, data := range []string{`{"id":7,"to":["a b",{}]}`, "[1 ,\t2]", "left\u202eright", "two\n\n  lines", "\x00\xfe\x07"} {
		s.write(&kgo.Record{Topic: "t", Key: []byte(data)})
		shown := newContent([]byte(data), len(data))
		brief := shown.Brief()
		if shown.Kind == "binary" {
			shown.Text, brief = "00 fe 07", "fe 07"
		}
		if !finds("key", shown.Text, offset) || !finds("text", brief, offset) {
			t.Errorf("%q is not found as %q", data, brief)
		}
		for line := range strings.SplitSeq(shown.Text, "\n") {
			if !finds("text", line, offset) {
				t.Errorf("%q is not found by its line %q", data, line)
			}
		}
	}
	if finds("text", `"ab"`, 0) || finds("key", `{"id": 7}`, 0) {
		t.Error("another text matches")
	}
}

func TestSearchShowsItsProgressWhileFetchesAreHeld(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("t", []int32{1})
	s.states("t", 10)
	_, err := s.Provoke(t.Context(), understudy.Fault{Kind: understudy.Delay, Request: "Fetch", Delay: time.Minute, Count: 100})
	must(t, err)
	s.reader(Config{}).Sees("/topics/t/records?text=state", "Searched 0 of 10 records. A quota or a slow broker", "Search further")
}
