package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/schemas/service"
	"understudy/internal/tools/schemaregistry"
)

const (
	ordersSubject = "shop/<orders>-value"
	ordersPath    = "/schema?subject=shop%2F%3Corders%3E-value"
)

// registry starts one with three versions of ordersSubject, of which the last refers to the subject address.
func (s *stage) registry() *schemaregistry.Client {
	started, err := service.Start(service.Config{Address: "127.0.0.1:0", Client: []kgo.Opt{kgo.SeedBrokers(s.Kafka()...)}})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, started.Close()) })
	register := func(subject, name, fields string, references ...any) {
		schema := fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
		body, err := json.Marshal(map[string]any{"schema": schema, "references": references})
		must(s.t, err)
		address := started.URL() + "/subjects/" + url.PathEscape(subject) + "/versions"
		request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, address, strings.NewReader(string(body)))
		must(s.t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		must(s.t, err)
		if must(s.t, response.Body.Close()); response.StatusCode != http.StatusOK {
			s.t.Fatalf("%s: %s", schema, response.Status)
		}
	}
	register("address", "Address", `{"name":"city","type":"string"}`)
	register(ordersSubject, "Order", `{"name":"total","type":"int"}`)
	register(ordersSubject, "Order", `{"name":"total","type":"long"}`)
	register(ordersSubject, "Order", `{"name":"total","type":"long"},{"name":"to","type":["null","Address"],"default":null}`,
		map[string]any{"name": "Address", "subject": "address", "version": 1})
	client, err := schemaregistry.New(started.URL(), nil)
	must(s.t, err)
	return client
}

func TestSubjects(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	registry := s.registry()
	r := s.reader(Config{SchemaRegistry: registry})
	r.Sees("/topics", "Schemas")
	r.Sees("/schemas", "address "+ordersSubject).Lacks("<orders>")
	r.Sees("/schemas?q=shop", ordersSubject).Lacks("address")
	r.Sees(ordersPath, "version 3 Avro id 4", "From version 2 to 3", "+ reference Address: address, version 1", `+ "name": "to"`).Lacks(`&#34;int&#34;`)
	r.Sees(ordersPath+"&version=2", `"total", - "type": "int" + "type": "long" }`).Lacks("Address")
	r.Sees(ordersPath+"&version=1&since=3", "From version 3 to 1", "- reference Address")
	r.Sees("/schema?subject=address", `"name": "city"`).Lacks("From version")
	r.Sees(ordersPath+"&since=4").Is(http.StatusNotFound, "has no version 4")
	r.Sees(ordersPath+"&version=x").Is(http.StatusNotFound, "has no version x")
	r.Sees("/schema?subject=b").Is(http.StatusNotFound, "There is no subject b.")
	r.Sees("/schema").Is(http.StatusBadRequest, "names no subject")

	s.reader(Config{}).Sees("/schemas").Is(http.StatusNotFound, "--schema-registry").Lacks(`href="/schemas"`)
	public := s.reader(Config{Address: everywhere, SchemaRegistry: registry})
	for _, path := range []string{"/schemas", ordersPath} {
		public.Sees(path).Is(http.StatusForbidden, "use a loopback address")
	}
}

func TestDifference(t *testing.T) {
	for _, test := range []struct{ before, after, want string }{
		{"abc", "abc", ""},
		{"", "a", "+a"},
		{"abc", "ac", "a-bc"},
		{"abcdefghijk", "abcdeXghijk", "bcde-f+Xghij"},
		{"abcdefghij", "XbcdefghiY", "-a+Xbcdefghi-j+Y"},
		{"abcdefghijk", "XbcdefghijY", "-a+Xbcde|ghij-k+Y"},
	} {
		var groups []string
		for _, group := range difference(strings.Split(test.before, ""), strings.Split(test.after, "")) {
			var text strings.Builder
			for _, line := range group {
				text.WriteString(strings.TrimSpace(line.Sign) + line.Text)
			}
			groups = append(groups, text.String())
		}
		if got := strings.Join(groups, "|"); got != test.want {
			t.Errorf("from %s to %s: got %s, want %s", test.before, test.after, got, test.want)
		}
	}
}
