package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/schemas/service"
)

// stage is a cluster for registries.
type stage struct {
	*understudy.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
}

func newStage(t *testing.T, config understudy.Config) *stage {
	t.Helper()
	config.Data, config.Faults = t.TempDir(), true
	cluster, err := understudy.Start(t.Context(), config)
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, cluster.Stop(context.Background())) })
	client := harness.Client(t, cluster.Endpoints()[0].FranzGo(kgo.MetadataMinAge(10*time.Millisecond))...)
	return &stage{cluster, t, client, kadm.NewClient(client)}
}

// instance is a registry with a client of its REST interface.
type instance struct {
	*service.Service
	t    *testing.T
	http *http.Client
}

func (s *stage) config(options ...kgo.Opt) service.Config {
	return service.Config{Address: "127.0.0.1:0", Client: s.Endpoints()[0].FranzGo(options...), Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil))}
}

func (s *stage) start(options ...kgo.Opt) *instance { return start(s.t, s.config(options...)) }

func start(t *testing.T, config service.Config) *instance {
	t.Helper()
	registry, err := service.Start(config)
	must.NoError(t, err)
	i := &instance{registry, t, &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(func() {
		i.http.CloseIdleConnections()
		must.NoError(t, registry.Close())
	})
	return i
}

// answer has the status 0 if none came.
type answer struct {
	status int
	body   string
	fields struct {
		ID      int    `json:"id"`
		Version int    `json:"version"`
		Schema  string `json:"schema"`
		Code    int    `json:"error_code"`
	}
}

func (i *instance) call(method, path, body string, changes ...func(*http.Request)) (a answer) {
	request, err := http.NewRequestWithContext(i.t.Context(), method, i.URL()+path, strings.NewReader(body))
	if err != nil {
		return answer{body: err.Error()}
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	for _, change := range changes {
		change(request)
	}
	response, err := i.http.Do(request)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return answer{body: err.Error()}
	}
	a.status, a.body = response.StatusCode, string(data)
	_ = json.Unmarshal(data, &a.fields) // lists have none
	return a
}

// expect requires an answer that contains a text.
func (i *instance) expect(method, path, body, want string) answer {
	i.t.Helper()
	a := i.call(method, path, body)
	if !strings.Contains(a.body, want) {
		i.t.Fatalf("%s %s: %d %.500s\nwant %s", method, path, a.status, a.body, want)
	}
	return a
}

// schemaOf returns a schema that reads the data of all its kind.
func schemaOf(name string) string {
	return fmt.Sprintf(`{"type":"record","name":"R","doc":"%s","fields":[{"name":"%[1]s","type":"int","default":0}]}`, name)
}

func bodyOf(name string) string { return fmt.Sprintf(`{"schema":%q}`, schemaOf(name)) }

func (i *instance) register(subject, name string, wantID int) {
	i.t.Helper()
	i.expect("POST", "/subjects/"+subject+"/versions", bodyOf(name), fmt.Sprintf(`"id":%d,`, wantID))
}

// registerLater returns where the answer will come.
func (i *instance) registerLater(subject, name string) <-chan answer {
	answers := make(chan answer, 1)
	go func() { answers <- i.call("POST", "/subjects/"+subject+"/versions", bodyOf(name)) }()
	return answers
}

func (i *instance) erase(subject string) {
	i.t.Helper()
	i.expect("DELETE", "/subjects/"+subject, "", "[1")
	i.expect("DELETE", "/subjects/"+subject+"?permanent=true", "", "[1")
}

// records reads the topic as Confluent's server does, with read_uncommitted. Its last record must not be a tombstone.
func (s *stage) records() (records []*kgo.Record) {
	s.t.Helper()
	ends, err := s.admin.ListEndOffsets(s.t.Context(), service.DefaultTopic)
	must.NoError(s.t, err)
	must.NoError(s.t, ends.Error())
	consumer := harness.Client(s.t, s.Endpoints()[0].FranzGo(kgo.ConsumeTopics(service.DefaultTopic))...)
	defer consumer.Close()
	for len(records) == 0 || records[len(records)-1].Offset+1 < ends[service.DefaultTopic][0].Offset {
		records = append(records, harness.Consume(s.t, consumer, 1)...)
	}
	return records
}

func (s *stage) produce(key, value string) {
	s.t.Helper()
	harness.Produce(s.t, s.client, &kgo.Record{Topic: service.DefaultTopic, Key: []byte(key), Value: []byte(value)})
}

func (s *stage) createTopic(partitions int, properties map[string]string) {
	s.t.Helper()
	must.NoError(s.t, s.CreateTopic(s.t.Context(), understudy.Topic{
		Name: service.DefaultTopic, Partitions: partitions, Replicas: len(s.BrokerIDs()), Properties: properties,
	}))
}

var compacted = map[string]string{"cleanup.policy": "compact"}
