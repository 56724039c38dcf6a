package admin

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/process/profile"
)

func TestClientFilesAsPeopleHaveThem(t *testing.T) {
	const login = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username='a' password='b';\n"
	for text, refusal := range map[string]string{
		"security.protocol=SASL_PLAINTEXT \nsasl.mechanism=PLAIN\t\r\n" + login:                     "",
		"security.protocol=SSL\nssl.protocol=TLSv1.2\nssl.enabled.protocols=TLSv1.2, TLSv1.1,TLSv1": "",
		"sasl.login.refresh.window.factor=0.8\nsecurity.providers=\nssl.client.auth=required":       "",
		"security.protocol=SSL\nssl.enabled.protocols=TLSv1":                                        "ssl.enabled.protocols",
		"security.protocol=SSL\nssl.cipher.suites=NONE":                                             "ssl.cipher.suites",
		"ssl.engine.factory.class=com.example.Pinning":                                              "ssl.engine.factory.class",
	} {
		path := filepath.Join(t.TempDir(), "client.properties")
		must.NoError(t, os.WriteFile(path, []byte("bootstrap.servers=SASL_SSL://a:1, b:2,\n"+text), 0o600))
		to, err := ConnectionTo(path)
		must.NoError(t, err)
		if got := profile.Addresses(to.Servers); !slices.Equal(got, []string{"a:1", "b:2"}) {
			t.Errorf("the brokers are %q", got)
		}
		var warnings strings.Builder
		_, _, err = to.options(&warnings)
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) || warnings.Len() > 0 {
			t.Errorf("%q: %v %s", text, err, &warnings)
		}
	}
}
