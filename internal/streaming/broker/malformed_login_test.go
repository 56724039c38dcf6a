package broker

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/wire"
)

// scramProof returns the proof of SCRAM-SHA-256 (RFC 5802) for a password, the challenge and the
// client's last message without the proof.
func scramProof(t *testing.T, password, first, challenge, last string) string {
	t.Helper()
	var salt []byte
	var iterations int
	for _, field := range strings.Split(challenge, ",") {
		switch value := field[2:]; field[0] {
		case 's':
			salt, _ = base64.StdEncoding.DecodeString(value)
		case 'i':
			iterations, _ = strconv.Atoi(value)
		}
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	must.NoError(t, err)
	keyed := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	proof := keyed(salted, "Client Key")
	stored := sha256.Sum256(proof)
	for i, b := range keyed(stored[:], first+","+challenge+","+last) {
		proof[i] ^= b
	}
	return base64.StdEncoding.EncodeToString(proof)
}

// A malformed message is a failed login like a wrong password: the client gets the same answer after
// the same delay, and the log the same line.
func TestMalformedLogins(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required
			username="broker" password="between us" user_broker="between us";`,
		"connection.failed.authentication.delay.ms": "0",
	})
	c.dial = kgo.SASL(plain.Auth{User: "broker", Pass: "between us"}.AsMechanism())
	users := []kadm.UpsertSCRAM{
		{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "x"},
		{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "x"},
	}
	if created, err := kadm.NewClient(c.client()).AlterUserSCRAMs(t.Context(), nil, users); err != nil || created.Error() != nil {
		t.Fatal(err, created.Error())
	}
	// A proof counts only for the nonce of its own login (RFC 5802, section 5.1).
	for change, want := range map[string]int16{"": 0, "x": kerr.SaslAuthenticationFailed.Code} {
		client, err := wire.Dial(t.Context(), c.seeds()[0], wire.ClientOptions{})
		must.NoError(t, err)
		defer client.Close()
		ask := func(message string) *kmsg.SASLAuthenticateResponse {
			response, err := client.Do(t.Context(), &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)})
			must.NoError(t, err)
			return response.(*kmsg.SASLAuthenticateResponse)
		}
		if _, err := client.Do(t.Context(), &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"}); err != nil {
			t.Fatal(err)
		}
		const first = "n=bob,r=abc"
		challenge := string(ask("n,," + first).SASLAuthBytes)
		nonce, _, _ := strings.Cut(challenge, ",")
		last := "c=biws," + nonce + change
		if got := ask(last + ",p=" + scramProof(t, "x", first, challenge, last)).ErrorCode; got != want {
			t.Errorf("a nonce with %q at the end: error code %d, want %d", change, got, want)
		}
	}
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		for _, size := range []int{0, 1, 31, 32, 33, 63, 64, 65, 1000} {
			t.Run(fmt.Sprintf("%s with a proof of %d bytes", mechanism, size), func(t *testing.T) {
				client, err := wire.Dial(t.Context(), c.seeds()[0], wire.ClientOptions{})
				must.NoError(t, err)
				defer client.Close()
				ask := func(version int16, request kmsg.Request) kmsg.Response {
					request.SetVersion(version)
					response, err := client.Do(t.Context(), request)
					must.NoError(t, err)
					return response
				}
				ask(1, &kmsg.SASLHandshakeRequest{Mechanism: mechanism})
				challenge := ask(0, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=bob,r=abc")}).(*kmsg.SASLAuthenticateResponse).SASLAuthBytes
				nonce, _, _ := bytes.Cut(challenge, []byte(","))
				proof := base64.StdEncoding.EncodeToString(make([]byte, size))
				last := ask(0, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: fmt.Appendf(nil, "c=biws,%s,p=%s", nonce, proof)}).(*kmsg.SASLAuthenticateResponse)
				if last.ErrorCode != kerr.SaslAuthenticationFailed.Code {
					t.Errorf("error code %d", last.ErrorCode)
				}
			})
		}
	}
}
