package seam

import (
	"testing"

	"understudy/internal/security/authentication/testtokens"
)

// TestTokensBetweenBrokers makes both kinds of broker log in to each other with tokens of an
// authorization server.
func TestTokensBetweenBrokers(t *testing.T) {
	issuer := testtokens.NewIssuer(t)
	const classes = "org.apache.kafka.common.security.oauthbearer."
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache, ours}, listener: "INSIDE", properties: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_PLAINTEXT", "inter.broker.listener.name": "INSIDE",
		"listener.name.inside.sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
		"listener.name.inside.oauthbearer.sasl.jaas.config":                   classes + `OAuthBearerLoginModule required clientId="broker" clientSecret="secret";`,
		"listener.name.inside.oauthbearer.sasl.login.callback.handler.class":  classes + "OAuthBearerLoginCallbackHandler",
		"listener.name.inside.oauthbearer.sasl.server.callback.handler.class": classes + "OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url":                                  issuer.URL + "/keys",
		"sasl.oauthbearer.token.endpoint.url":                                 issuer.URL + "/token",
		"sasl.oauthbearer.expected.audience":                                  "kafka",
	}})
	s.replicateAmongAll(t)
}
