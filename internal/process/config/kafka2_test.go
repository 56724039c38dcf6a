package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysOfKafka2(t *testing.T) {
	for lines, want := range map[string]string{
		"host.name=127.0.0.1 port=6667":                          "127.0.0.1:6667 127.0.0.1:6667 map[]",
		"host.name=::1":                                          "[::1]:9092 [::1]:9092 map[]",
		"port=6667 advertised.host.name=h":                       ":6667 h:6667 map[]",
		"host.name=h advertised.port=1":                          "h:9092 h:1 map[]",
		"listeners=PLAINTEXT://a:1 host.name=h port=2":           "a:1 a:1 map[]",
		"listeners=PLAINTEXT://:9092 advertised.host.name=h":     ":9092 h:9092 map[]",
		"advertised.listeners=PLAINTEXT://a:1 advertised.port=2": ":9092 a:1 map[]",
		"port=6667 inter.broker.protocol.version=3.3":            ":9092 :9092 map[]",
		"port=tcp://10.0.0.1:9092":                               ":9092 :9092 map[]",
		"quota.producer.default=1000":                            ":9092 :9092 map[producer_byte_rate:1000]",
		"port=1 principal.builder.class=org.apache.kafka.common.security.auth.DefaultPrincipalBuilder": ":1 :1 map[]",
		"port=66670": "port=66670: not a whole number",
	} {
		b, warnings, err := ParseBroker(minimal(strings.Fields(lines)...), true)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(b.Listeners[0].Address(), b.AdvertisedListeners[0].Address(), b.DefaultQuotas)
		}
		if !strings.Contains(got, want) || err == nil && (len(warnings) == 0 || !strings.HasPrefix(got, want)) {
			t.Errorf("%s: %s, with %v; want %s", lines, got, warnings, want)
		}
	}
}
