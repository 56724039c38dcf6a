package seam

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/harness"
)

// TestDelegationTokens makes a token on each kind of broker, uses and renews it on the other, and
// lets the controller delete it. Both brokers must refuse the same requests in the same way.
func TestDelegationTokens(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache}, listener: "USERS", properties: map[string]string{
		"listener.security.protocol.map":                     "PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
		"listener.name.users.sasl.enabled.mechanisms":        "PLAIN,SCRAM-SHA-512",
		"listener.name.users.plain.sasl.jaas.config":         `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="x" user_bob="x";`,
		"listener.name.users.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"delegation.token.secret.key":                        "secret",
		"delegation.token.expiry.check.interval.ms":          "100",
	}})
	s.open(t, 1)
	// ask logs in to one broker, and returns its answer.
	ask := func(broker int, login sasl.Mechanism, request kmsg.Request) (kmsg.Response, error) {
		client := harness.Client(t, kgo.SeedBrokers(s.addressOf(t, broker, "USERS")), kgo.SASL(login))
		defer client.Close()
		return client.Broker(broker).Request(harness.Limited(t), request)
	}
	alice, bob := plain.Auth{User: "alice", Pass: "x"}.AsMechanism(), plain.Auth{User: "bob", Pass: "x"}.AsMechanism()
	harness.Until(t, "Apache's broker has heard from the controller", func() error {
		_, err := ask(2, alice, kmsg.NewPtrListGroupsRequest())
		return err
	})
	for maker, other := range map[int]int{1: 2, 2: 1} {
		create := kmsg.NewPtrCreateDelegationTokenRequest()
		create.MaxLifetimeMillis = -1
		response, err := ask(maker, alice, create)
		if err != nil {
			t.Fatal(err)
		}
		token := response.(*kmsg.CreateDelegationTokenResponse)
		login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha512Mechanism()
		harness.Until(t, fmt.Sprintf("login to broker %d with a token of broker %d", other, maker), func() error {
			_, err := ask(other, login, kmsg.NewPtrListGroupsRequest())
			return err
		})

		renew, expire := kmsg.NewPtrRenewDelegationTokenRequest(), kmsg.NewPtrExpireDelegationTokenRequest()
		renew.HMAC, renew.RenewTimeMillis, expire.HMAC = token.HMAC, 1000, token.HMAC
		forGroup := kmsg.NewPtrCreateDelegationTokenRequest()
		forGroup.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "Group", PrincipalName: "x"}}
		for _, test := range []struct {
			login   sasl.Mechanism
			request kmsg.Request
		}{
			{alice, forGroup}, {alice, kmsg.NewPtrRenewDelegationTokenRequest()}, {alice, kmsg.NewPtrExpireDelegationTokenRequest()},
			{bob, renew}, {bob, expire}, {bob, kmsg.NewPtrDescribeDelegationTokenRequest()},
			{login, create}, {login, renew}, {login, expire}, {login, kmsg.NewPtrDescribeDelegationTokenRequest()},
		} {
			var answers [2]string
			for i, broker := range []int{maker, other} {
				response, err := ask(broker, test.login, test.request)
				answers[i] = fmt.Sprintf("%+v %v", response, err)
			}
			if answers[0] != answers[1] {
				t.Errorf("%T %+v:\nbroker %d: %s\nbroker %d: %s", test.request, test.request, maker, answers[0], other, answers[1])
			}
		}
		if response, err := ask(other, alice, renew); err != nil || response.(*kmsg.RenewDelegationTokenResponse).ErrorCode != 0 {
			t.Fatalf("%+v %v", response, err)
		}
		for _, broker := range []int{maker, other} {
			harness.Until(t, fmt.Sprintf("broker %d without expired tokens", broker), func() error {
				response, err := ask(broker, alice, kmsg.NewPtrDescribeDelegationTokenRequest())
				if err != nil || len(response.(*kmsg.DescribeDelegationTokenResponse).TokenDetails) > 0 {
					return fmt.Errorf("%+v %w", response, err)
				}
				return nil
			})
			if _, err := ask(broker, login, kmsg.NewPtrListGroupsRequest()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("broker %d answers a client with an expired token: %v", broker, err)
			}
		}
	}
}

// addressOf returns the address of a broker's listener, from the broker's registration.
func (s *stage) addressOf(t *testing.T, broker int, listener string) string {
	t.Helper()
	data, _, err := s.zk.Get(fmt.Sprintf("/brokers/ids/%d", broker))
	if err != nil {
		t.Fatal(err)
	}
	var registration struct{ Endpoints []string }
	if err := json.Unmarshal(data, &registration); err != nil {
		t.Fatal(err)
	}
	for _, endpoint := range registration.Endpoints {
		if address, found := strings.CutPrefix(endpoint, listener+"://"); found {
			return address
		}
	}
	t.Fatalf("broker %d has no listener %s: %s", broker, listener, data)
	return ""
}
