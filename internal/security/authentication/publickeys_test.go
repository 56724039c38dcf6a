package authentication

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// server is an authorization server. It returns the public keys, or an error.
type server func(request *http.Request) (string, error)

func (s server) RoundTrip(request *http.Request) (*http.Response, error) {
	content, err := s(request)
	if err != nil {
		return nil, err
	}
	response := &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(content)), Header: http.Header{}}
	if address, found := strings.CutPrefix(content, "redirect "); found {
		response.StatusCode = http.StatusFound
		response.Header.Set("Location", address)
	}
	return response, nil
}

func keysOf(t *testing.T, s server) *publicKeys {
	return &publicKeys{
		address: "https://login.example.com/keys", refresh: time.Hour, client: &http.Client{Transport: s, CheckRedirect: checkRedirect},
		failed: func(err error) { t.Log(err) },
	}
}

func keyNamed(id string) string {
	return `{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","kid":"` + id + `"}`
}

// TestKeysDuringAnOutage: tokens with known keys stay valid while the authorization server is down.
func TestKeysDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := false
		keys := keysOf(t, func(*http.Request) (string, error) {
			if down {
				return "", errors.New("down")
			}
			return `{"keys":[` + keyNamed("a") + `,{"kty":"future"}]}`, nil
		})
		if found, err := keys.findNew("a"); len(found) != 1 || err != nil {
			t.Fatal(found, err)
		}
		down = true
		for range 5 {
			time.Sleep(time.Hour)
			if found := keys.find("a"); len(found) != 1 {
				t.Fatal("the key was forgotten")
			}
			synctest.Wait()
		}
		if found, err := keys.findNew("b"); len(found) != 0 || err == nil || !strings.Contains(err.Error(), "down") {
			t.Error(found, err)
		}
		down = false
		time.Sleep(retryInterval)
		if _, err := keys.findNew("b"); err == nil || !strings.Contains(err.Error(), `no key with the id "b"`) {
			t.Error(err)
		}
	})
}

// TestWrongTokensReadNoKeys: clients that have not logged in cannot make the broker send many requests.
func TestWrongTokensReadNoKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests, content := 0, keyNamed("a")
		keys := keysOf(t, func(*http.Request) (string, error) {
			requests++
			return `{"keys":[` + content + `]}`, nil
		})
		for range 100 {
			if _, err := keys.findNew("b"); err == nil {
				t.Fatal("there is no such key")
			}
			keys.find("a")
		}
		if requests != 1 {
			t.Errorf("%d requests", requests)
		}
		content = keyNamed("b") // the server has a new key
		time.Sleep(rereadInterval)
		if found, err := keys.findNew("b"); len(found) != 1 || requests != 2 {
			t.Error(found, requests, err)
		}
	})
}

// TestRedirects: an authorization server cannot make the broker read a local file, or use no TLS. No
// error quotes an answer.
func TestRedirects(t *testing.T) {
	for _, answer := range []string{"redirect file:///etc/passwd", "redirect http://login.example.com/other", "SECRET", `{"a":"SECRET"}`, "[]"} {
		asked := 0
		keys := keysOf(t, func(request *http.Request) (string, error) {
			asked++
			if request.URL.Scheme != "https" {
				t.Errorf("the broker asks %s", request.URL)
			}
			return answer, nil
		})
		if _, err := keys.findNew("a"); err == nil || strings.Contains(err.Error(), "SECRET") || strings.Contains(err.Error(), "root") || asked != 1 {
			t.Errorf("%s: %v after %d requests", answer, err, asked)
		}
	}
}
