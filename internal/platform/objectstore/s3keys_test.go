package objectstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"understudy/internal/checks/must"
)

// mockRole returns a chain whose role comes from a server of the test. No variable can lead it elsewhere.
func mockRole(t *testing.T, profile string, handler http.HandlerFunc) (*keysChain, *credentials.IAM) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	server, file := httptest.NewServer(handler), filepath.Join(t.TempDir(), "credentials")
	t.Cleanup(server.Close)
	t.Setenv("AWS_CONFIG_FILE", file)
	must.NoError(t, os.WriteFile(file, []byte(profile), 0o600))
	role := &credentials.IAM{Endpoint: server.URL, Client: server.Client()}
	role.Container.CredentialsFullURI = server.URL
	return &keysChain{now: time.Now, providers: []namedProvider{
		{"variables", &credentials.EnvAWS{}}, {"profile", &credentials.FileAWSCredentials{Filename: file}}, {"role", role},
	}}, role
}

func TestEachProviderSaysWhyItHasNoKeys(t *testing.T) {
	malformed := "[default]\naws_secret_access_key " + strings.Repeat("hush", 10)
	chain, _ := mockRole(t, malformed, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	_, err := chain.Retrieve()
	if text := fmt.Sprint(err); !regexp.MustCompile(`variables: none; profile: .+; role: 403`).MatchString(text) || strings.Contains(text, "hush") {
		t.Error(text)
	}
}

func TestKeysServeUntilTheyExpire(t *testing.T) {
	began := time.Now()
	var calls atomic.Int32
	chain, role := mockRole(t, "", func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) > 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"AccessKeyId":"id","SecretAccessKey":"secret","Expiration":%q}`, began.Add(time.Hour).Format(time.RFC3339))
	})
	keys := credentials.New(chain)
	for _, step := range []struct {
		minute, calls int32
		valid         bool
	}{{0, 1, true}, {10, 1, true}, {50, 2, true}, {50, 2, true}, {55, 3, true}, {61, 4, false}} {
		chain.now = func() time.Time { return began.Add(time.Duration(step.minute) * time.Minute) }
		role.CurrentTime = chain.now
		if got, err := keys.GetWithContext(nil); (got.AccessKeyID == "id") != step.valid || calls.Load() != step.calls {
			t.Errorf("%+v: %d calls, %v", step, calls.Load(), err)
		}
	}
}
