package broker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/must"
)

// Values that clients send are text. The broker looks up no files and no variables for them, so that
// no response can contain these.
func TestValuesOfClientsAreNotLookedUp(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, nil)
	const secret = "1471108153" // long, so that no port or temporary path contains it
	file := filepath.Join(t.TempDir(), "secrets")
	must.NoError(t, os.WriteFile(file, []byte("key="+secret+"\n"), 0o600))
	client := c.connect(c.seeds()[0], "")
	lookup := "${file:" + file + ":key}"
	provider, class := "file", "org.apache.kafka.common.config.provider.FileConfigProvider"
	for _, resource := range []struct {
		kind      kmsg.ConfigResourceType
		name, key string
	}{
		{kmsg.ConfigResourceTypeBroker, "", "log.cleaner.threads"},
		{kmsg.ConfigResourceTypeBroker, "1", "ssl.keystore.location"}, {kmsg.ConfigResourceTypeTopic, "t", "retention.ms"},
	} {
		entry := func(name, value string) kmsg.IncrementalAlterConfigsRequestResourceConfig {
			return kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
		}
		request := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: resource.kind, ResourceName: resource.name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				entry(resource.key, lookup), entry("config.providers", provider), entry("config.providers.file.class", class),
			},
		}}}
		describe := &kmsg.DescribeConfigsRequest{
			Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: resource.kind, ResourceName: resource.name}},
		}
		for _, request := range []kmsg.Request{request, describe} {
			response, err := client.Do(t.Context(), request)
			must.NoError(t, err)
			if strings.Contains(string(response.AppendTo(nil)), secret) {
				t.Errorf("%s of %q: the response contains the content of a file", kmsg.NameForKey(request.Key()), resource.key)
			}
		}
	}
}

// Clients cannot choose how a broker logs in, and the log does not contain what they send.
func TestSecretsOfClients(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	log := &logtest.Buffer{}
	c.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c.start(1)
	client := c.connect(c.seeds()[0], "")
	const secret = "between-us"
	for _, module := range []string{"JndiLoginModule", "LdapLoginModule"} {
		text := "com.sun.security.auth.module." + module + ` required password="` + secret + `";`
		for _, key := range []string{"sasl.jaas.config", "listener.name.plaintext.plain.sasl.jaas.config"} {
			response, err := client.Do(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &text}},
			}}})
			must.NoError(t, err)
			if code := response.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != kerr.InvalidRequest.Code {
				t.Errorf("%s in %s: error %d", module, key, code)
			}
		}
	}
	scram := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name: "alice", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte(secret),
	}}}
	if _, err := client.Do(t.Context(), scram); err != nil {
		t.Fatal(err)
	}
	c.shutdown(1)
	if text := log.String(); !strings.Contains(text, "level=DEBUG") || strings.Contains(text, secret) {
		t.Errorf("the log has %d bytes; it should have details, and no secret", len(text))
	}
}
