package authentication

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"understudy/internal/checks/must"
	"understudy/internal/security/authentication/testtokens"
)

// Authorization servers publish their keys in all these ways, and Kafka reads them.
func TestShapesOfPublicKeys(t *testing.T) {
	large, err := rsa.GenerateKey(rand.Reader, 2048)
	must.NoError(t, err)
	small, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(t, err)
	point, err := small.PublicKey.Bytes()
	must.NoError(t, err)
	text, signedNumber := base64.RawURLEncoding.EncodeToString, func(number []byte) []byte { return append([]byte{0}, number...) }
	usual := `"kty":"RSA","e":"AQAB","n":"` + text(large.N.Bytes()) + `"`
	for fields, valid := range map[string]bool{
		usual: true,
		usual + `,"x5c":["MAA="],"x5t":"ODlhYg==","x5t#S256":"0a1b"`: true,
		usual + `,"d":"AQAB"`: true,
		`"kty":"RSA","e":"AQAB","n":"` + base64.StdEncoding.EncodeToString(signedNumber(large.N.Bytes())) + `"`: true,
		`"kty":"EC","crv":"P-256","x":"` + text(signedNumber(point[1:33])) + `","y":"` + text(point[33:]) + `"`: true,
		usual + `,"use":"enc"`:       false,
		`"kty":"oct","k":"c2VjcmV0"`: false,
	} {
		key, err := publicKey([]byte(`{"kid":"one",` + fields + `}`))
		if (err == nil) != valid || valid && (key.KeyID != "one" || !large.PublicKey.Equal(key.Key) && !small.PublicKey.Equal(key.Key)) {
			t.Errorf("%.60s: %v", fields, err)
		}
	}
}

// A broker gets its own token from all these, and knows when it expires.
func TestShapesOfTokenAnswers(t *testing.T) {
	const secret = "a+b/c="
	expiry := time.Now().Add(time.Hour).Truncate(time.Second)
	token := testtokens.NewIssuer(t).Token("broker", func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(expiry) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, given, _ := r.BasicAuth()
		if r.URL.Path == "/standard" {
			given, _ = url.QueryUnescape(given)
		}
		if given != secret || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "a b" {
			http.Error(w, "refused", http.StatusUnauthorized)
			return
		}
		if r.URL.Path != "/text" {
			w.Header().Set("Content-Type", "application/json")
		}
		_, _ = fmt.Fprintf(w, `{"access_token":%q%s}`, token, map[string]string{"/longer": `,"expires_in":99999`}[r.URL.Path])
	}))
	defer server.Close()
	path := filepath.Join(t.TempDir(), "token")
	must.NoError(t, os.WriteFile(path, []byte(token+"\n"), 0o600))
	for _, address := range []string{server.URL + "/silent", server.URL + "/longer", server.URL + "/text", server.URL + "/standard", "file:" + path} {
		got, err := fetchToken(&OAuth{TokenURL: address, ClientID: "broker", ClientSecret: secret, Scope: "a b"}, server.Client())
		if err != nil || got.AccessToken != token || !got.Expiry.Equal(expiry) {
			t.Errorf("%s: %+v, %v", address, got, err)
		}
	}
	if _, err := fetchToken(&OAuth{TokenURL: server.URL, ClientID: "broker", ClientSecret: "wrong"}, server.Client()); err == nil {
		t.Error("a wrong secret gets a token")
	}
}
