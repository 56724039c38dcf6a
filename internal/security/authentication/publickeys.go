package authentication

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// rereadInterval is the minimum time between two readings of the keys because a token needs
	// another one. Clients that have not logged in can send such tokens.
	rereadInterval = 10 * time.Second
	// retryInterval takes its place after a failure, so that logins work soon after an outage.
	retryInterval = time.Second
	keysBytesMax  = 1 << 20
)

// publicKeys are the keys with which an authorization server signs tokens (JWKS). If the server does not
// answer, the keys that were read before stay valid.
type publicKeys struct {
	address string // http, https or file
	refresh time.Duration
	client  *http.Client
	failed  func(error)

	mu      sync.Mutex
	keys    []jose.JSONWebKey
	read    time.Time     // when they were read
	tried   time.Time     // when the last reading began
	err     error         // of the last reading
	reading chan struct{} // closed at the end of the current reading; nil: there is none
}

// find returns the keys with an id. It does not wait for the authorization server, but has keys read
// again that are too old.
func (k *publicKeys) find(id string) []jose.JSONWebKey {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.read) >= k.refresh {
		k.begin()
	}
	return k.with(id)
}

// findNew returns the keys with an id after it has read them again, unless that was done just now.
func (k *publicKeys) findNew(id string) ([]jose.JSONWebKey, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.begin(); k.reading != nil {
		done := k.reading
		k.mu.Unlock()
		<-done
		k.mu.Lock()
	}
	if found := k.with(id); len(found) > 0 {
		return found, nil
	}
	if k.err != nil {
		return nil, k.err
	}
	return nil, fmt.Errorf("%s has no key with the id %q, which signed the token", k.address, id)
}

func (k *publicKeys) with(id string) []jose.JSONWebKey {
	return slices.DeleteFunc(slices.Clone(k.keys), func(key jose.JSONWebKey) bool { return id != "" && key.KeyID != id })
}

// begin starts a reading if there is none, and the last one began long enough ago.
func (k *publicKeys) begin() {
	interval := rereadInterval
	if k.err != nil {
		interval = retryInterval
	}
	if k.reading != nil || time.Since(k.tried) < interval {
		return
	}
	done := make(chan struct{})
	k.reading, k.tried = done, time.Now()
	go func() {
		keys, err := k.fetch()
		if err != nil {
			err = fmt.Errorf("the public keys for tokens cannot be read: %w", err)
			k.failed(err)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		if err == nil {
			k.keys, k.read = keys, time.Now()
		}
		k.err, k.reading = err, nil
		close(done)
	}()
}

// fetch reads the keys. Its errors never quote what it has read.
func (k *publicKeys) fetch() ([]jose.JSONWebKey, error) {
	content, err := k.content()
	if err != nil {
		return nil, err
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(content, &set) != nil || set.Keys == nil {
		return nil, fmt.Errorf("%s has no list of keys (JWKS)", k.address)
	}
	keys := []jose.JSONWebKey{}
	for _, text := range set.Keys {
		if key, err := publicKey(text); err == nil { // others are for other programs
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 && len(set.Keys) > 0 {
		k.failed(fmt.Errorf("none of the %d keys of %s is a public key for signatures (RSA, EC or OKP)", len(set.Keys), k.address))
	}
	return keys, nil
}

// publicKey reads a key as Kafka's library does. It uses only the numbers, in either alphabet of Base64 and of any
// length. Certificates and thumbprints do not count, so nothing can be wrong with them.
func publicKey(text []byte) (key jose.JSONWebKey, err error) {
	var given struct{ Kty, Kid, Use, Crv, N, E, X, Y string }
	if err := json.Unmarshal(text, &given); err != nil {
		return key, err
	}
	fields := map[string]string{"kty": given.Kty, "kid": given.Kid, "crv": given.Crv}
	size := map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}[given.Crv]
	for name, encoded := range map[string]string{"n": given.N, "e": given.E, "x": given.X, "y": given.Y} {
		number, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(encoded))
		if err != nil {
			return key, err
		}
		if digits := bytes.TrimLeft(number, "\x00"); len(number) > 0 && len(digits) <= size {
			number = append(make([]byte, size-len(digits)), digits...)
		}
		if len(number) > 0 {
			fields[name] = base64.RawURLEncoding.EncodeToString(number)
		}
	}
	if text, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(text)
	}
	if err == nil && (!key.IsPublic() || given.Use == "enc") {
		err = errors.New("it is not for signatures")
	}
	return key, err
}

func (k *publicKeys) content() ([]byte, error) {
	address, err := url.Parse(k.address)
	if err != nil {
		return nil, err
	}
	if address.Scheme == "file" {
		return os.ReadFile(address.Path)
	}
	response, err := k.client.Get(k.address)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers with the status %s", k.address, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, keysBytesMax))
}

// checkRedirect allows an authorization server to name another address, but none that is less safe.
func checkRedirect(next *http.Request, before []*http.Request) error {
	if next.URL.Scheme != "https" && next.URL.Scheme != before[0].URL.Scheme {
		return errors.New("it redirects to an address that does not begin with https")
	}
	if len(before) >= 10 {
		return errors.New("it redirects too often")
	}
	return nil
}
