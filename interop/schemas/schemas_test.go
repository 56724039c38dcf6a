package schemas

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) {
	if !longtest.Enabled() { // every test is skipped
		os.Exit(m.Run())
	}
	os.Exit(fleet.WhileBuilt(func(binary, _ string) int {
		program = binary
		return m.Run()
	}))
}

func TestConfluentForPython(t *testing.T) {
	python := foreign.Python(t, "confluent-kafka[avro,protobuf,json]==2.16.1")
	evolve(t, exec.CommandContext(harness.Limited(t), python, "testdata/confluent.py"))
}

func TestConfluentForJavaScript(t *testing.T) { evolve(t, node(t, "confluent")) }
func TestKafkaJS(t *testing.T)                { evolve(t, node(t, "kafkajs")) }
func TestConfluentForGo(t *testing.T)         { evolve(t, golang(t, "confluent")) }
func TestFranzGo(t *testing.T)                { evolve(t, golang(t, "franz")) }

func node(t *testing.T, client string) *exec.Cmd {
	packages := foreign.Node(t, "@confluentinc/schemaregistry@1.10.1", "@bufbuild/protobuf@2.17.0",
		"@kafkajs/confluent-schema-registry@4.1.0", "kafkajs@2.2.4")
	command := exec.CommandContext(harness.Limited(t), "node", "testdata/clients.js", client)
	command.Env = append(command.Environ(), "NODE_PATH="+filepath.Join(packages, "node_modules"))
	return command
}

func golang(t *testing.T, client string) *exec.Cmd {
	longtest.Require(t)
	built := filepath.Join(t.TempDir(), "clients")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", built, ".")
	build.Dir = "testdata/golang"
	build.Env = append(build.Environ(), "GOWORK=off", "CGO_ENABLED=1") // for librdkafka
	harness.CombinedOutput(t, build)
	return exec.CommandContext(harness.Limited(t), built, client)
}

// schemas has a first version, a compatible one and an incompatible one, by the name of the format and its topic.
var schemas = map[string][3]string{
	"avro": {
		`{"type":"record","name":"Order","fields":[{"name":"item","type":"string"}]}`,
		`{"type":"record","name":"Order","fields":[{"name":"item","type":"string"},{"name":"count","type":"int","default":0}]}`,
		`{"type":"record","name":"Order","fields":[{"name":"item","type":"int"}]}`,
	},
	"json": {
		`{"title":"Order","type":"object","properties":{"item":{"type":"string"}},"additionalProperties":false}`,
		`{"title":"Order","type":"object","properties":{"item":{"type":"string"},"count":{"type":"integer"}},"additionalProperties":false}`,
		`{"title":"Order","type":"object","properties":{"item":{"type":"integer"}},"additionalProperties":false}`,
	},
	"protobuf": {
		`syntax = "proto3"; package shop; message Order { string item = 1; }`,
		`syntax = "proto3"; package shop; message Order { string item = 1; int32 count = 2; }`,
		`syntax = "proto3"; package shop; message Order { int32 item = 1; }`,
	},
}

// values has one for each of the three schemas.
var values = [3]json.RawMessage{[]byte(`{"item":"tea"}`), []byte(`{"item":"milk","count":2}`), []byte(`{"item":7}`)}

// plan is what a client reads from stdin. In each format, it writes the first value. After a request for Kill, it writes
// the second one, and is refused the third with the status 409. Then it reads both with an empty cache of schemas.
// It exits with status 0 if all is right.
type plan struct {
	Brokers     string               `json:"brokers"`
	Registry    string               `json:"registry"`
	Kill        string               `json:"kill"` // a URL
	Schemas     map[string][3]string `json:"schemas"`
	Descriptors [3][]byte            `json:"descriptors"` // of the schemas in Protobuf
	Values      [3]json.RawMessage   `json:"values"`
}

// evolve lets a client carry out the plan, and then checks what the cluster and the registry have.
func evolve(t *testing.T, client *exec.Cmd) {
	cluster := startCluster(t)
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(strings.Split(cluster.Field("kafka"), ",")...)))
	harness.CreateTopics(t, admin, 1, 3, nil, "avro", "json", "protobuf")
	killer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := killLeader(t, admin, cluster.Field("faults")); err != nil {
			t.Error(err)
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer killer.Close()
	given := plan{cluster.Field("kafka"), cluster.Field("schema-registry"), killer.URL, schemas, descriptors(t), values}
	text, err := json.Marshal(given)
	must.NoError(t, err)
	client.Stdin = bytes.NewReader(text)
	t.Log(harness.Output(t, client))

	if faults, err := request(t, http.MethodGet, cluster.Field("faults"), ""); err != nil || !strings.Contains(faults, "killed broker") {
		t.Errorf("no leader was killed: %s %v", faults, err)
	}
	for topic := range schemas {
		if versions, err := request(t, http.MethodGet, given.Registry+"/subjects/"+topic+"-value/versions", ""); err != nil || versions != "[1,2]" {
			t.Errorf("the versions of %s: %s %v", topic, versions, err)
		}
		got := harness.Output(t, exec.CommandContext(harness.Limited(t), program, "consume", "-c", given.Brokers, topic, "--to-end"))
		if want := fmt.Sprintf("%s\n%s\n", values[0], values[1]); got != want {
			t.Errorf("consume %s: got %q, want %q", topic, got, want)
		}
	}
}

func startCluster(t *testing.T) *fleet.Process {
	dir := t.TempDir()
	cluster, err := fleet.Start(harness.Limited(t), fleet.ProcessSpec{
		Name: "understudy start", LogFile: filepath.Join(dir, "log"),
		Command: []string{
			program, "start", "--brokers", "3", "--faults", "--page=false", "--schema-registry=127.0.0.1:0",
			"--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", filepath.Join(dir, "data"),
			"--override", "offsets.topic.num.partitions=1",
		},
	})
	must.NoError(t, err)
	t.Cleanup(func() {
		cluster.Kill()
		if t.Failed() {
			t.Log(harness.Clip(harness.ReadFile(t, filepath.Join(dir, "log"))))
		}
	})
	return cluster
}

// killLeader kills the leader of the registry's topic, after it has become the leader of the records, too.
func killLeader(t *testing.T, admin *kadm.Client, faults string) error {
	// The topic for groups needs three brokers, and is made at the first question.
	err := fleet.Poll(harness.Limited(t), 20*time.Millisecond, func() error { return admin.FindGroupCoordinators(t.Context(), "readers").Error() })
	if err != nil {
		return err
	}
	topics, err := admin.ListTopics(t.Context(), "_schemas", "avro", "json", "protobuf")
	if err != nil || topics.Error() != nil {
		return fmt.Errorf("the leaders are not known: %w", errors.Join(err, topics.Error()))
	}
	leader := topics["_schemas"].Partitions[0].Leader
	for topic := range schemas {
		if topics[topic].Partitions[0].Leader == leader {
			continue
		}
		if _, err := request(t, http.MethodPost, faults, fmt.Sprintf(`{"fault":"move-leader","topic":%q,"broker":%d}`, topic, leader)); err != nil {
			return err
		}
	}
	_, err = request(t, http.MethodPost, faults, `{"fault":"kill","topic":"_schemas"}`)
	return err
}

func request(t *testing.T, method, url, body string) (string, error) {
	sent, err := http.NewRequestWithContext(harness.Limited(t), method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(sent)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return strings.TrimSpace(string(answer)), err
}

// descriptors compiles the schemas in Protobuf, as protoc does for a client.
func descriptors(t *testing.T) (compiled [3][]byte) {
	for i, text := range schemas["protobuf"] {
		sources := protocompile.SourceAccessorFromMap(map[string]string{"order.proto": text})
		compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: sources}}
		files, err := compiler.Compile(t.Context(), "order.proto")
		must.NoError(t, err)
		compiled[i], err = proto.Marshal(protodesc.ToFileDescriptorProto(files[0]))
		must.NoError(t, err)
	}
	return compiled
}
