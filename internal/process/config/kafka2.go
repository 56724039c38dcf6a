package config

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/platform/kafkaversion"
)

// kafka2Keys are keys that Kafka 3.0 has removed, with what has taken their place. They keep the meaning that they had
// (KafkaConfig.scala of 2.8), because they decide who can connect, and how fast.
var kafka2Keys = map[string]string{
	"host.name": "listeners", "port": "listeners",
	"advertised.host.name": "advertised.listeners", "advertised.port": "advertised.listeners",
	producerQuota: "the default quota of client ids", consumerQuota: "the default quota of client ids",
}

const producerQuota, consumerQuota = "quota.producer.default", "quota.consumer.default"

// SuccessorOf returns what has taken the place of a key that Kafka 3.0 has removed, or "".
func SuccessorOf(name string) string { return kafka2Keys[name] }

// kafka2 translates those keys, unless the file's protocol shows that Kafka 3 has ignored them.
func (s *settings) kafka2(b *Broker) {
	effects := map[string]string{}
	if b.InterBrokerProtocol < kafkaversion.Kafka3 {
		s.kafka2Listeners(effects)
		b.DefaultQuotas = map[string]string{}
		for _, quota := range [][2]string{{producerQuota, "producer_byte_rate"}, {consumerQuota, "consumer_byte_rate"}} {
			if rate, given := s.kafka2Number(quota[0], 63); given {
				b.DefaultQuotas[quota[1]], effects[quota[0]] = rate, quota[1]+"="+rate+" for each client id without a quota"
			}
		}
	}
	for _, name := range sortedKeys(kafka2Keys) {
		message := "a key of Kafka 2, without effect in this file; set " + kafka2Keys[name]
		if effect := effects[name]; effect != "" {
			message = "a key of Kafka 2, which Kafka 3 ignores; here it means " + effect
		}
		if value, given := s.values[name]; given {
			s.warn(name, value, message)
		}
	}
}

func (s *settings) kafka2Listeners(effects map[string]string) {
	translate := func(key, hostKey, portKey string) {
		_, given := s.values[key]
		if given || s.values[hostKey] == "" && s.values[portKey] == "" {
			return
		}
		host := strings.Trim(cmp.Or(s.values[hostKey], s.values["host.name"]), "[]")
		port, given := s.kafka2Number(portKey, 16)
		if !given {
			port, _ = s.kafka2Number("port", 16)
		}
		s.values[key] = "PLAINTEXT://" + net.JoinHostPort(host, cmp.Or(port, "9092"))
		effects[hostKey], effects[portKey] = key+"="+s.values[key], key+"="+s.values[key]
	}
	translate("listeners", "host.name", "port")
	// Kafka 2 does not start if the only advertised listener is not that of the brokers, so such a file is of Kafka 3.
	between := cmp.Or(s.str("inter.broker.listener.name"), s.str("security.inter.broker.protocol"))
	plain := func(listener string) bool { return strings.HasPrefix(strings.ToUpper(listener), "PLAINTEXT:") }
	if plain(between+":") && slices.ContainsFunc(s.list("listeners"), plain) {
		translate("advertised.listeners", "advertised.host.name", "advertised.port")
	}
}

// kafka2Number returns the value of one of kafka2Keys, if it is a whole number of that many bits.
func (s *settings) kafka2Number(name string, bits int) (value string, given bool) {
	value = s.values[name]
	// In Kubernetes, a service named kafka sets KAFKA_PORT=tcp://…, which the images turn into a key.
	if value == "" || strings.HasPrefix(value, "tcp://") {
		return "", false
	}
	if _, err := strconv.ParseUint(value, 10, bits); err != nil {
		s.problems.add(name, value, "not a whole number in the range of this key", "give digits only, or remove the line")
		delete(s.values, name)
		return "", false
	}
	return value, true
}
