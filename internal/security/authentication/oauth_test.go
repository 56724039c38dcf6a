package authentication

import (
	"bytes"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"understudy/internal/checks/must"
	"understudy/internal/security/authentication/testtokens"
	"understudy/internal/security/keystore"
)

func newTestTokens(t *testing.T, config OAuth) *tokens {
	t.Helper()
	config.Refresh, config.UserClaim, config.Audiences = time.Hour, "sub", []string{"kafka"}
	checker, err := newTokens(config, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	return checker
}

// TestSkew: the clocks of the authorization server and of the broker may differ in both directions.
func TestSkew(t *testing.T) {
	issuer := testtokens.NewIssuer(t)
	at := func(issued, expires time.Duration) string {
		return issuer.Token("alice", func(c *jwt.Claims) {
			c.NotBefore, c.IssuedAt, c.Expiry = jwt.NewNumericDate(time.Now().Add(issued)), jwt.NewNumericDate(time.Now().Add(issued)), jwt.NewNumericDate(time.Now().Add(expires))
		})
	}
	for _, test := range []struct {
		skew, issued, expires time.Duration
		valid                 bool
	}{
		{0, -time.Second, time.Hour, true},
		{0, time.Minute, time.Hour, false},
		{0, -time.Hour, -time.Minute, false},
		{10 * time.Minute, 0, time.Hour, true},
		{10 * time.Minute, 9 * time.Minute, time.Hour, true},
		{10 * time.Minute, 11 * time.Minute, time.Hour, false},
		{10 * time.Minute, -time.Hour, -9 * time.Minute, true},
		{10 * time.Minute, -time.Hour, -11 * time.Minute, false},
	} {
		checker := newTestTokens(t, OAuth{KeysURL: issuer.URL + "/keys", Skew: test.skew})
		user, expires, err := checker.check(at(test.issued, test.expires))
		if (err == nil) != test.valid || test.valid && (user != "alice" || !expires.After(time.Now())) {
			t.Errorf("%+v: %s until %v, %v", test, user, expires, err)
		}
	}
}

// TestAddresses reads the keys from a file, and from a server with a certificate of an own authority.
func TestAddresses(t *testing.T) {
	issuer := testtokens.NewIssuer(t)
	response, err := http.Get(issuer.URL + "/keys")
	must.NoError(t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	must.NoError(t, err)
	path := filepath.Join(t.TempDir(), "keys")
	must.NoError(t, os.WriteFile(path, content, 0o600))
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(content) }))
	defer secure.Close()
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	authority := keystore.Files{TrustPEM: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))}
	for _, test := range []struct {
		config OAuth
		want   string
	}{
		{OAuth{KeysURL: "file:" + path}, ""},
		{OAuth{KeysURL: "file://" + path}, ""},
		{OAuth{KeysURL: "file://" + path + "x"}, "no such file"},
		{OAuth{KeysURL: secure.URL, Keys: authority}, ""},
		{OAuth{KeysURL: secure.URL}, "certificate"},
	} {
		if _, _, err := newTestTokens(t, test.config).check(issuer.Token("alice", nil)); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.config.KeysURL, err, test.want)
		}
	}
}

// TestUnboundTokens: as in Kafka 3.9, the issuer and the audience are checked only if they are
// configured. The log says what is missing.
func TestUnboundTokens(t *testing.T) {
	issuer := testtokens.NewIssuer(t)
	foreign := issuer.Token("alice", func(c *jwt.Claims) { c.Issuer, c.Audience = "them", nil })
	for _, test := range []struct {
		config  OAuth
		refused bool
	}{{OAuth{}, false}, {OAuth{Issuer: "us"}, true}, {OAuth{Audiences: []string{"kafka"}}, true}, {OAuth{Issuer: "us", Audiences: []string{"kafka"}}, true}} {
		var log bytes.Buffer
		test.config.KeysURL, test.config.UserClaim = issuer.URL+"/keys", "sub"
		checker, err := newTokens(test.config, slog.New(slog.NewTextHandler(&log, nil)))
		must.NoError(t, err)
		if _, _, err := checker.check(foreign); (err != nil) != test.refused {
			t.Errorf("%+v: %v", test.config, err)
		}
		complete := test.config.Issuer != "" && test.config.Audiences != nil
		if warned := strings.Contains(log.String(), "expected.issuer"); warned == complete {
			t.Errorf("%+v: the log has %q", test.config, log.String())
		}
	}
}
