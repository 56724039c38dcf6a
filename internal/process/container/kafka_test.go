package container

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestListenerOfTheChartForClientsOutside(t *testing.T) {
	const inner, external = "listener.name.sasl_ssl.", "listener.name.external."
	for _, test := range []struct{ protocol, keys, missing string }{
		{"SASL_SSL", inner + "ssl.client.auth=required", "ssl.client.auth"},
		{"SASL_SSL", inner + "ssl.client.auth=required " + external + "ssl.client.auth=none", ""},
		{"SASL_SSL", inner + "ssl.client.auth=none", ""},
		{"SASL_SSL", inner + "sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.expected.audience"},
		{"SASL_SSL", inner + "ssl.truststore.location=a " + external + "ssl.client.auth=required", "ssl.truststore.location"},
		{"SASL_SSL", inner + "ssl.truststore.location=a " + external + "ssl.client.auth=required ssl.truststore.location=b", ""},
		{"SASL_SSL", inner + "ssl.truststore.location=a", ""},
		{"SSL", inner + "ssl.client.auth=required", ""},
	} {
		environment := map[string]string{
			"KAFKA_ZOOKEEPER_CONNECT": "z:2181", "KAFKA_LISTENERS": "SASL_SSL://:9092,EXTERNAL://:9094",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "SASL_SSL:SASL_SSL,EXTERNAL:" + test.protocol,
		}
		files := fstest.MapFS{mountedProperties[1:]: {Data: []byte(strings.ReplaceAll(test.keys, " ", "\n"))}}
		if _, err := Read(Kafka, environment, files); err != nil {
			t.Errorf("%+v without the chart: %v", test, err)
		}
		environment["UNDERSTUDY_INNER_LISTENER"] = "SASL_SSL"
		_, err := Read(Kafka, environment, files)
		if (err != nil) != (test.missing != "") || err != nil && !strings.Contains(err.Error(), "set "+external+test.missing) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestClientsOutsideLogInAsThoseInside(t *testing.T) {
	const inner, external = "listener.name.sasl_ssl.plain.sasl.jaas.config", "listener.name.external.plain.sasl.jaas.config"
	for _, test := range []struct{ protocol, key, want string }{
		{"SASL_SSL", "", "inside"},
		{"SASL_SSL", external + "=outside", "outside"},
		{"SASL_SSL", jaasFileKey + "=/jaas.conf", ""},
		{"SASL_PLAINTEXT", "", ""},
	} {
		plan, err := Read(Kafka, map[string]string{
			"KAFKA_ZOOKEEPER_CONNECT": "z:2181", "KAFKA_LISTENERS": "SASL_SSL://:9092,EXTERNAL://:9094", innerVariable: "SASL_SSL",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "SASL_SSL:SASL_SSL,EXTERNAL:" + test.protocol,
		}, fstest.MapFS{mountedProperties[1:]: {Data: []byte(inner + "=inside\n" + test.key)}})
		if got := plan.Broker[external]; got != test.want || err != nil {
			t.Errorf("%+v: %q, %v", test, got, err)
		}
	}
}
