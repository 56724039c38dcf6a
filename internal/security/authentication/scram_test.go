package authentication

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/xdg-go/scram"

	"understudy/internal/checks/must"
)

func TestSCRAMMessages(t *testing.T) {
	keys := newSCRAMClient(ScramSHA256, "bob", "right").GetStoredCredentials(scram.KeyFactors{Salt: "salt", Iters: 1})
	a := &Authenticator{Keys: func(string, string) (SCRAMKeys, error) { return keys, nil }}
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	for name, c := range map[string]struct{ header, nonce, password, user string }{ // N is the server's nonce
		"as in the RFC":            {"n,,", "N", "right", "bob"},
		"librdkafka before 2.6.1":  {"n,,", "abcN", "right", "bob"},
		"acting as itself":         {"n,a=bob,", "N", "right", "bob"},
		"acting as another":        {"n,a=ann,", "N", "right", ""},
		"channel binding":          {"p=tls-unique,,", "N", "right", ""},
		"a wrong password":         {"n,,", "abcN", "wrong", ""},
		"only the client's nonce":  {"n,,", "abc", "right", ""},
		"something else before it": {"n,,", "xN", "right", ""},
	} {
		conversation := &Conversation{Mechanism: ScramSHA256}
		a.beginSCRAM(conversation)
		const first = "n=bob,r=abc"
		challenge, _, _ := conversation.Step([]byte(c.header + first)) // after an error, the last step fails, too
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(challenge), "r="), ",")
		last := "c=" + base64.StdEncoding.EncodeToString([]byte(c.header)) + ",r=" + strings.Replace(c.nonce, "N", nonce, 1)
		salted, err := pbkdf2.Key(sha256.New, c.password, []byte("salt"), 1, sha256.Size)
		must.NoError(t, err)
		proof := sign(salted, "Client Key")
		stored := sha256.Sum256(proof)
		subtle.XORBytes(proof, proof, sign(stored[:], first+","+string(challenge)+","+last))
		message := []byte(last + ",p=" + base64.StdEncoding.EncodeToString(proof))
		if _, principal, err := conversation.Step(message); principal.Name != c.user || (err == nil) != (c.user != "") {
			t.Errorf("%s: %v, %v", name, principal, err)
		}
		if _, _, err := conversation.Step(message); err == nil {
			t.Errorf("%s: the proof counts twice", name)
		}
	}
}
