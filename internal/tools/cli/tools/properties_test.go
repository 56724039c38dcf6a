package tools

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/process/profile"
)

func TestWrongWordsInPropertiesAreRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.properties")
	for line, names := range map[string]string{
		"kafka-console-consumer --bootstrap-server :0 --consumer.config":                            "enable.auto.commit allow.auto.create.topics isolation.level auto.offset.reset",
		"kafka-consumer-perf-test --bootstrap-server :0 --messages 1 --consumer.config":             "enable.auto.commit allow.auto.create.topics isolation.level",
		"kafka-console-producer --bootstrap-server :0 --producer.config":                            "acks enable.idempotence",
		"kafka-producer-perf-test --num-records 1 --record-size 1 --throughput 1 --producer.config": "acks enable.idempotence compression.type",
	} {
		words := append(strings.Fields(line), file, "--topic", "a")
		for name := range strings.FieldsSeq(names) {
			for _, pair := range []string{name + "=", name + "=no"} {
				if err := os.WriteFile(file, []byte(pair), 0o600); err != nil {
					t.Fatal(err)
				}
				var out strings.Builder
				status := Find(words[0]).Run(t.Context(), words[1:], Terminal{Out: &out, Err: &out})
				if status == 0 || !strings.Contains(out.String(), pair+": use ") {
					t.Errorf("%s with %s: status %d, %s", words[0], pair, status, &out)
				}
			}
		}
	}
	if _, err := producerOptions(&arguments{}, map[string]string{"acks": "1", "enable.idempotence": "True"}); err == nil {
		t.Error("a producer that cannot be idempotent is accepted")
	}
}

func TestSeparatorsKeepTheirSpaces(t *testing.T) {
	for name, want := range map[string]string{"acks": "1", "key.separator": "\t1 ", "headers.delimiter": "\t1 ", "null.literal": "\t1 "} {
		if got := profile.Trim(name, "\t1 "); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}
