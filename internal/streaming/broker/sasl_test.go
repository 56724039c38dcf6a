package broker

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/must"
)

// TestSASL: clients and brokers log in with passwords from the configuration, and with those that
// an administrator has given to users.
func TestSASL(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required
			username="broker" password="between us" user_broker="between us" user_alice="wonderland";`,
		"connection.failed.authentication.delay.ms": "0",
	})
	as := func(mechanism sasl.Mechanism) *kgo.Client {
		c.dial = kgo.SASL(mechanism)
		return c.client(kgo.ConsumeTopics("songs"), kgo.RequestRetries(0))
	}
	alice := plain.Auth{User: "alice", Pass: "wonderland"}.AsMechanism()
	c.dial = kgo.SASL(alice)
	c.createTopic("songs", 1, 2, nil) // its replicas are in sync only if the brokers can log in
	admin := kadm.NewClient(as(alice))
	all := "2"
	if _, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: &all}}, "songs"); err != nil {
		t.Fatal(err)
	}
	created, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "builder"},
		{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: "sponge"},
	})
	if err = errors.Join(err, created.Error()); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		mechanism sasl.Mechanism
		err       error
	}{
		"PLAIN":                  {alice, nil},
		"SCRAM-SHA-256":          {scram.Auth{User: "bob", Pass: "builder"}.AsSha256Mechanism(), nil},
		"SCRAM-SHA-512":          {scram.Auth{User: "bob", Pass: "sponge"}.AsSha512Mechanism(), nil},
		"wrong password":         {plain.Auth{User: "alice", Pass: "x"}.AsMechanism(), kerr.SaslAuthenticationFailed},
		"wrong SCRAM password":   {scram.Auth{User: "bob", Pass: "x"}.AsSha256Mechanism(), kerr.SaslAuthenticationFailed},
		"unknown user":           {scram.Auth{User: "eve", Pass: "x"}.AsSha256Mechanism(), kerr.SaslAuthenticationFailed},
		"password of a relative": {plain.Auth{User: "bob", Pass: "builder"}.AsMechanism(), kerr.SaslAuthenticationFailed},
	} {
		err := as(test.mechanism).Ping(t.Context())
		if !errors.Is(err, test.err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	client := as(alice)
	must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "songs", Value: []byte("la")}).FirstErr())
	if n := client.PollFetches(t.Context()).NumRecords(); n != 1 {
		t.Errorf("%d records", n)
	}
	limited := &limited{T: t, addr: c.seeds()[0]}
	if got := limited.closes(limited.dial(), binary.BigEndian.AppendUint32(nil, 512<<10+1)); got != "closed" {
		t.Errorf("a large request before the login: %s", got)
	}
	described, err := admin.DescribeUserSCRAMs(t.Context())
	if err != nil || len(described["bob"].CredInfos) != 2 || described["bob"].CredInfos[1].Iterations != 8192 {
		t.Errorf("%+v %v", described, err)
	}
	everyone := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	everyone.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{} // Java's client does not send null
	if answer, err := everyone.RequestWith(t.Context(), client); err != nil || len(answer.Results) != len(described) {
		t.Errorf("an empty list of users describes %+v %v, want all users", answer, err)
	}
}
