package understudy

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port"
	"understudy/internal/tools/schemaregistry"
)

// register registers a schema, and returns the status and the body of the answer.
func register(t *testing.T, r SchemaRegistry, subject string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.URL+"/subjects/"+subject+"/versions", strings.NewReader(`{"schema":"\"int\""}`))
	must.NoError(t, err)
	request.Header.Set("Content-Type", "application/json")
	if r.Username != "" {
		request.SetBasicAuth(r.Username, r.Password)
	}
	response, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: r.TLS, DisableKeepAlives: true}}).Do(request)
	must.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must.NoError(t, err)
	return response.Status + " " + string(body)
}

// expectSubjects asks with the settings for Java, which our tools read, too.
func expectSubjects(t *testing.T, r SchemaRegistry, want string) {
	t.Helper()
	reader, err := schemaregistry.New("", r.Java())
	must.NoError(t, err)
	if got, err := reader.Subjects(t.Context()); err != nil || strings.Join(got, " ") != want {
		t.Errorf("got the subjects %q and %v, want %q", got, err, want)
	}
}

func TestSchemaRegistryIsOptionalAndKeepsItsSchemas(t *testing.T) {
	config := Config{Data: t.TempDir(), SchemaRegistry: port.Local(0)}
	first := start(t, config)
	register(t, first.SchemaRegistry(), "a")
	stop(t, first)
	must.NoError(t, port.Check("its address", strings.TrimPrefix(first.SchemaRegistry().URL, "http://")))

	without := start(t, Config{Data: config.Data})
	if got := without.SchemaRegistry(); got != (SchemaRegistry{}) {
		t.Errorf("without the option: %+v", got)
	}
	stop(t, without)
	expectSubjects(t, start(t, config).SchemaRegistry(), "a")
}

func TestSchemaRegistryDialsTheBoundPort(t *testing.T) {
	longtest.Slow(t)
	other, err := net.Listen("tcp", "127.0.0.1:0") // it never answers
	must.NoError(t, err)
	defer other.Close()
	cluster := start(t, Config{Data: t.TempDir(), SchemaRegistry: port.Local(0), Properties: map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0", "advertised.listeners": "PLAINTEXT://" + other.Addr().String(),
	}})
	if got := register(t, cluster.SchemaRegistry(), "a"); !strings.HasPrefix(got, "200") {
		t.Error(got)
	}
}

func TestSchemaRegistryOpensNoSecuredCluster(t *testing.T) {
	longtest.Slow(t)
	const authorizer = "kafka.security.authorizer.AclAuthorizer"
	users := map[string]string{"alice": "rabbit"}
	for _, test := range []struct {
		protocol, authorizer string
		users                map[string]string
		scheme, forAlice     string
	}{
		{"SASL_PLAINTEXT", "", users, "http:", "200"},
		{"SASL_SSL", authorizer, users, "https:", "401"},
		{"SSL", "", nil, "https:", "401"},
	} {
		cluster := start(t, Config{
			Data: t.TempDir(), SchemaRegistry: port.Local(0), Listeners: []Listener{{Protocol: test.protocol}}, Users: test.users,
			Properties: map[string]string{"authorizer.class.name": test.authorizer},
		})
		r := cluster.SchemaRegistry()
		if !strings.HasPrefix(r.URL, test.scheme) {
			t.Errorf("%s: the URL is %s", test.protocol, r.URL)
		}
		for login, want := range map[[2]string]string{
			{}: "401", {"admin", "wrong"}: "401", {r.Username, r.Password}: "200", {"alice", "rabbit"}: test.forAlice,
		} {
			if got := register(t, SchemaRegistry{URL: r.URL, TLS: r.TLS, Username: login[0], Password: login[1]}, "a"); !strings.HasPrefix(got, want) {
				t.Errorf("%s, user %q: got %s, want %s", test.protocol, login[0], got, want)
			}
		}
		expectSubjects(t, r, "a")
		stop(t, cluster)
	}
}

func TestSchemaRegistryRefusesBrokersWithTheirOwnProtection(t *testing.T) {
	for protection, properties := range map[string]map[string]string{
		"ACLs": {"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"},
		"SASL": {"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-256"},
	} {
		_, err := Start(t.Context(), Config{Data: t.TempDir(), SchemaRegistry: port.Local(0), Properties: properties})
		if err == nil || !strings.Contains(err.Error(), protection+", so a schema registry needs passwords") {
			t.Errorf("%s: %v", protection, err)
		}
	}
}

func TestSchemaRegistryWritesWithoutTheEnsembleAndTakesNoFaults(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), SchemaRegistry: port.Local(0), Faults: true})
	register(t, cluster.SchemaRegistry(), "a")
	for _, fault := range []Fault{{Kind: Refuse, Request: "Produce", Error: "INVALID_RECORD"}, {Kind: StopEnsemble}} {
		_, err := cluster.Provoke(t.Context(), fault)
		must.NoError(t, err)
	}
	if got := register(t, cluster.SchemaRegistry(), "b"); !strings.HasPrefix(got, "200") {
		t.Error(got)
	}
}
