package authentication

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"testing"

	"understudy/internal/checks/must"
)

// begin starts a conversation with an authenticator that has these settings.
func begin(t *testing.T, mechanism string, config SASL, keys SCRAMKeys) (*Authenticator, *Conversation) {
	t.Helper()
	config.Enabled, config.Mechanism = []string{mechanism}, mechanism
	a := &Authenticator{sasl: map[string]SASL{"SASL": config}, Keys: func(string, string) (SCRAMKeys, error) { return keys, nil }}
	c, err := a.Begin("SASL", mechanism)
	must.NoError(t, err)
	return a, c
}

// TestPlain: a user without a password, as from a template with an unset variable, cannot log in.
func TestPlain(t *testing.T) {
	for message, user := range map[string]string{
		"\x00alice\x00secret":      "alice",
		"alice\x00alice\x00secret": "alice",
		"bob\x00alice\x00secret":   "",
		"\x00alice\x00wrong":       "",
		"\x00alice\x00":            "",
		"\x00bob\x00":              "",
		"\x00nobody\x00":           "",
	} {
		_, c := begin(t, Plain, SASL{Passwords: map[string]string{"alice": "secret", "bob": ""}}, SCRAMKeys{})
		if _, principal, err := c.Step([]byte(message)); principal.Name != user || (err == nil) != (user != "") {
			t.Errorf("%q: %v, %v", message, principal, err)
		}
	}
}

// storedKeys returns what Kafka stores for a password (ScramFormatter): it hashes its UTF-8 bytes.
func storedKeys(t *testing.T, password string) SCRAMKeys {
	t.Helper()
	salted, err := pbkdf2.Key(sha256.New, password, []byte("salt"), 4096, sha256.Size)
	must.NoError(t, err)
	sign := func(text string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	stored := sha256.Sum256(sign("Client Key"))
	keys := SCRAMKeys{StoredKey: stored[:], ServerKey: sign("Server Key")}
	keys.Salt, keys.Iters = "salt", 4096
	return keys
}

// TestScramPasswords logs brokers in with passwords that SASLprep would change or refuse.
func TestScramPasswords(t *testing.T) {
	for _, password := range []string{"secret", "m²", "ﬁ", "a\u00a0b", "a\u00adb", "\u0627\u0031", "tab\there", "e\u0301"} {
		a, c := begin(t, ScramSHA256, SASL{User: "a=b,ª", Password: password}, storedKeys(t, password))
		next, err := a.client("SASL", "")
		must.NoError(t, err)
		user, answer := "", []byte(nil)
		for user == "" {
			message, err := next(answer)
			if err != nil {
				t.Fatalf("%q: %v", password, err)
			}
			reply, principal, err := c.Step(message)
			if err != nil {
				t.Fatalf("%q: %v", password, err)
			}
			user, answer = principal.Name, reply
		}
		if message, err := next(answer); user != "a=b,ª" || message != nil || err != nil {
			t.Errorf("%q: %s, %q, %v", password, user, message, err)
		}
	}
}
