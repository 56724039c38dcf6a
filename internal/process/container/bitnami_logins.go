package container

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"
)

// loginModules are the modules of the mechanisms with passwords.
var loginModules = map[string]string{
	"PLAIN":         "org.apache.kafka.common.security.plain.PlainLoginModule required",
	"SCRAM-SHA-256": "org.apache.kafka.common.security.scram.ScramLoginModule required",
	"SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule required",
}

// bitnamiLogins are the users of bitnami/kafka. Unlike in that image, none has a default password.
type bitnamiLogins struct {
	clients []user
	broker  user
}

func readBitnamiLogins(environment map[string]string, files fs.FS) (bitnamiLogins, error) {
	clients, clientsErr := usersOf(environment, files, "KAFKA_CLIENT")
	broker, brokerErr := userOf(environment, files, "KAFKA_INTER_BROKER")
	broker.name = cmp.Or(broker.name, "user")
	return bitnamiLogins{clients, broker}, errors.Join(clientsErr, brokerErr)
}

// configure gives the listeners with SASL their login modules, unless a key or a JAAS file has them.
func (l bitnamiLogins) configure(values, listeners map[string]string) error {
	for name, protocol := range listeners {
		if !strings.HasPrefix(protocol, "SASL_") || strings.EqualFold(name, values["controller.listener.names"]) {
			continue
		}
		setDefault(values, "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
		between := strings.EqualFold(name, cmp.Or(values["inter.broker.listener.name"], values["security.inter.broker.protocol"]))
		for _, mechanism := range items(values["sasl.enabled.mechanisms"]) {
			key, module := strings.ToLower("listener.name."+name+"."+mechanism+".sasl.jaas.config"), loginModules[mechanism]
			if module == "" || values[key] != "" || values[jaasFileKey] != "" {
				continue
			}
			accepted, own := l.clients, ""
			if between && mechanism == values["sasl.mechanism.inter.broker.protocol"] {
				if l.broker.password == "" {
					return errors.New("brokers log in to each other on the listener " + name + ": set KAFKA_INTER_BROKER_USER and KAFKA_INTER_BROKER_PASSWORD")
				}
				accepted, own = append([]user{l.broker}, accepted...), l.broker.options()
			}
			if mechanism == "PLAIN" {
				module += accepting(accepted...)
			}
			values[key] = module + own + ";"
		}
	}
	return nil
}

// scramUsers returns the passwords of the users that can log in by SCRAM.
func (l bitnamiLogins) scramUsers(values map[string]string) map[string]string {
	if !strings.Contains(values["sasl.enabled.mechanisms"], "SCRAM") {
		return nil
	}
	passwords := map[string]string{}
	for _, client := range l.clients {
		passwords[client.name] = client.password
	}
	if strings.HasPrefix(values["sasl.mechanism.inter.broker.protocol"], "SCRAM") && l.broker.password != "" {
		passwords[l.broker.name] = l.broker.password
	}
	return passwords
}

// clientProperties returns the file with which tools use the clients' listener, as its first user.
func (l bitnamiLogins) clientProperties(values, listeners, environment map[string]string) string {
	var text strings.Builder
	add := func(key, value string) {
		text.WriteString(key + "=" + strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`).Replace(value) + "\n")
	}
	protocol := cmp.Or(listeners[strings.ToUpper(cmp.Or(environment["KAFKA_CLIENT_LISTENER_NAME"], "CLIENT"))], "PLAINTEXT")
	add("security.protocol", protocol)
	for _, key := range []string{
		"ssl.endpoint.identification.algorithm", "ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key",
		"ssl.keystore.location", "ssl.keystore.password", "ssl.truststore.location", "ssl.truststore.password",
	} {
		if value, given := values[key]; given && strings.HasSuffix(protocol, "SSL") {
			add(key, value)
		}
	}
	if enabled := items(values["sasl.enabled.mechanisms"]); strings.HasPrefix(protocol, "SASL_") && len(l.clients) > 0 && len(enabled) > 0 {
		mechanism := cmp.Or(environment["KAFKA_CLIENT_SASL_MECHANISM"], slices.Max(enabled)) // the strongest one sorts last
		add("sasl.mechanism", mechanism)
		add("sasl.jaas.config", loginModules[mechanism]+l.clients[0].options()+";")
	}
	return text.String()
}
