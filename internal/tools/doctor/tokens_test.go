package doctor

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

func TestUnboundTokensAreNamed(t *testing.T) {
	const issuer, audience = "sasl.oauthbearer.expected.issuer=us ", "sasl.oauthbearer.expected.audience=kafka "
	for lines, named := range map[string]bool{
		"": true, issuer: true, audience: true, issuer + audience: false,
		issuer + "listener.name.sasl_ssl.oauthbearer." + audience: false,
		"listener.name.sasl_ssl.sasl.enabled.mechanisms=PLAIN":    false,
	} {
		values, settings := map[string]string{}, map[string]kadm.Config{}
		for line := range strings.FieldsSeq("listeners=SASL_SSL://h:1,SSL://h:2 sasl.enabled.mechanisms=OAUTHBEARER " + lines) {
			name, value, _ := strings.Cut(line, "=")
			values[name] = value
		}
		for _, entry := range config.DescribeBroker(config.BrokerLayers{Static: values}) {
			settings[entry.Name] = kadm.Config{Value: entry.Value}
		}
		state := &admin.ClusterState{Settings: map[int32]map[string]kadm.Config{1: settings}}
		for _, found := range []Findings{checkTokens(state), adviseTokens(&config.Broker{Values: values})} {
			if (len(found) == 1) != named || named && !strings.Contains(found[0].Problem, "CVE-2026-110952") {
				t.Errorf("%s: %v", lines, found)
			}
		}
	}
}
