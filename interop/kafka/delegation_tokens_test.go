package kafka

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// TestDelegationTokens makes, uses, renews and ends a token with Apache's tools, and another one
// with ours. Both must print the same.
func TestDelegationTokens(t *testing.T) {
	longtest.Require(t)
	f := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 1, BrokerProperties: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
			`username="broker" password="x" user_broker="x" user_alice="x";`,
		"delegation.token.secret.key": "secret",
	}})
	const alice = "PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"x\";"
	session := func(command func(tool string, arguments ...string) *exec.Cmd) (transcript string) {
		run := func(login, tool, arguments string) string {
			config := harness.WriteFile(t, t.TempDir(), "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism="+login)
			arguments += " --command-config " + config + " --bootstrap-server " + f.Bootstrap()[0]
			text := harness.Output(t, command(tool, strings.Fields(arguments)...))
			transcript += text + "\n"
			return text
		}
		const tokens = "kafka-delegation-tokens"
		_, row, _ := strings.Cut(run(alice, tokens, "--create --max-life-time-period -1 --renewer-principal User:bob --renewer-principal User:eve"), "MAXDATE")
		fields := strings.Fields(row)
		if len(fields) < 2 {
			t.Fatal(transcript)
		}
		id, hmac := fields[0], fields[1]
		run(fmt.Sprintf("SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "+
			`username="%s" password="%s" tokenauth="true";`, id, hmac), "kafka-topics", "--list")
		run(alice, tokens, "--renew --renew-time-period 3600000 --hmac "+hmac)
		run(alice, tokens, "--describe --owner-principal User:bob")
		run(alice, tokens, "--expire --expiry-time-period -1 --hmac "+hmac)
		transcript = strings.NewReplacer(id, "(id)", hmac, "(hmac)").Replace(transcript)
		return regexp.MustCompile(`\d+-\d+-\d+T\d+:\d+`).ReplaceAllString(transcript, "(date)")
	}
	want := session(func(tool string, arguments ...string) *exec.Cmd {
		return foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, tool, arguments...)
	})
	got := session(func(tool string, arguments ...string) *exec.Cmd {
		return exec.CommandContext(harness.Limited(t), program, append([]string{"tool", tool}, arguments...)...)
	})
	if got != want {
		t.Errorf("Apache's tools print:\n%s\nours:\n%s", want, got)
	}
}
