package profile

import (
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

func TestLoginWithAnUnsignedToken(t *testing.T) {
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
	properties := map[string]string{"sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": module + `unsecuredLoginStringClaim_sub="admin";`}
	mechanism, err := login(properties)
	must.NoError(t, err)
	const algorithmNone = "eyJhbGciOiJub25lIn0"
	if _, first, err := mechanism.Authenticate(t.Context(), "broker"); err != nil || !strings.Contains(string(first), "auth=Bearer "+algorithmNone+".") {
		t.Errorf("the first message is %q: %v", first, err)
	}
	properties["sasl.jaas.config"] = module + `clientId="tool";`
	if _, err := login(properties); err == nil || !strings.Contains(err.Error(), "only unsigned") {
		t.Errorf("with a token endpoint's options: %v", err)
	}
}
