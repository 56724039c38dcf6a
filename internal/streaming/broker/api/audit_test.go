package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAuditHidesSecrets(t *testing.T) {
	for _, key := range []string{"listener.name.ssl.ssl.keystore.password", "listener.name.ssl.ssl.keystore.key", "sasl.jaas.config", "unknown"} {
		if got := changedSettings(kmsg.ConfigResourceTypeBroker, nil, map[string]string{key: "secret"}); got != key+"=[hidden]" {
			t.Error(got)
		}
	}
}
