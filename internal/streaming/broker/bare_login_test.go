package broker

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/witness"
)

// withLogins returns the settings of a broker with passwords and access control lists. Its super user is root.
func withLogins() map[string]string {
	return map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `PlainLoginModule required username="root" password="r" user_root="r";`,
		"authorizer.class.name":                               "kafka.security.authorizer.AclAuthorizer", "super.users": "User:root",
		"connection.failed.authentication.delay.ms": "0", "delegation.token.secret.key": "k",
	}
}

var asRoot = plain.Auth{User: "root", Pass: "r"}.AsMechanism()

// After version 0 of SaslHandshake, tokens have only a length in front.
func TestBareLogins(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, withLogins())
	c.dial = kgo.SASL(asRoot)
	_, err := kadm.NewClient(c.client()).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "b"}})
	must.NoError(t, err)
	for name, test := range map[string]struct {
		mechanism sasl.Mechanism
		want      error
	}{
		"PLAIN":       {asRoot, nil},
		"SCRAM":       {scram.Auth{User: "bob", Pass: "b"}.AsSha256Mechanism(), nil},
		"wrong PLAIN": {plain.Auth{User: "root", Pass: "x"}.AsMechanism(), io.EOF},
		"wrong SCRAM": {scram.Auth{User: "bob", Pass: "x"}.AsSha256Mechanism(), io.EOF},
	} {
		if err := logInBare(t, c.seeds()[0], test.mechanism); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

// logInBare logs in and asks for metadata.
func logInBare(t *testing.T, address string, mechanism sasl.Mechanism) error {
	conn, err := net.Dial("tcp", address)
	must.NoError(t, err)
	defer conn.Close()
	exchange := func(frame []byte) ([]byte, error) {
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
		var size uint32
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return nil, err
		}
		return io.ReadAll(io.LimitReader(conn, int64(size)))
	}
	ask := func(request kmsg.Request) {
		answer, err := exchange(kmsg.NewRequestFormatter().AppendRequest(nil, request, 7)[4:])
		must.NoError(t, err)
		must.NoError(t, request.ResponseKind().ReadFrom(answer[4:]))
	}
	ask(&kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()})
	session, token, err := mechanism.Authenticate(t.Context(), address)
	for done := false; !done && err == nil; {
		if token, err = exchange(token); err == nil {
			done, token, err = session.Challenge(token)
		}
	}
	if err == nil {
		ask(&kmsg.MetadataRequest{})
	}
	return err
}

// A pong has no list of APIs. A client without a login gets the list, whatever it calls itself.
func TestNoPingBeforeTheLogin(t *testing.T) {
	t.Parallel()
	settings := withLogins()
	delete(settings, "authorizer.class.name")
	c := newTestCluster(t, 1, settings)
	client := c.connect(c.seeds()[0], witness.ClientID)
	do := func(request kmsg.Request) kmsg.Response {
		response, err := client.Do(t.Context(), request)
		must.NoError(t, err)
		return response
	}
	pongs := func() bool { return len(do(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys) == 0 }
	if pongs() {
		t.Error("a stranger counts as a witness")
	}
	do(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	do(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00root\x00r")})
	if !pongs() {
		t.Error("a broker does not count as a witness")
	}
}
