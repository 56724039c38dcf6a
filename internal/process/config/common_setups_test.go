package config

import (
	"fmt"
	"strings"
	"testing"
)

// Apache's broker starts with these, and they are safe.
func TestCommonSetupsOfLogins(t *testing.T) {
	const scram, plain = `ScramLoginModule required username="b" password="p";`, `PlainLoginModule required username="b" password="p" user_b="p";`
	for _, test := range []struct{ modules, line, enabled, warning string }{
		{scram, "sasl.enabled.mechanisms=GSSAPI,PLAIN,SCRAM-SHA-256,AWS_MSK_IAM", "[SCRAM-SHA-256]", "offers only SCRAM-SHA-256"},
		{plain + "ScramLoginModule required;", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "[PLAIN SCRAM-SHA-256]", ""},
		{scram, "listener.name.controller.ssl.keystore.location=k", "[SCRAM-SHA-256]", "controller is not the name of a listener"},
	} {
		values := minimal("listeners=SASL_PLAINTEXT://100.64.1.2:1", "security.inter.broker.protocol=SASL_PLAINTEXT",
			"sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256", "sasl.enabled.mechanisms=SCRAM-SHA-256", test.line)
		values[JAASText] = "KafkaServer {" + test.modules + "};"
		b, warnings, err := ParseBroker(values, false)
		if err != nil {
			t.Fatalf("%s: %v", test.line, err)
		}
		got := b.SASL["SASL_PLAINTEXT"]
		if fmt.Sprint(got.Enabled) != test.enabled || got.User+got.Password != "bp" || !strings.Contains(fmt.Sprint(warnings), test.warning) {
			t.Errorf("%s: %+v, %v", test.line, got, warnings)
		}
	}
}
