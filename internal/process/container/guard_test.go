package container

import (
	"strings"
	"testing"

	"understudy/internal/process/config"
)

// TestGuard has containers of KRaft, and where and how others reach the member in them.
func TestGuard(t *testing.T) {
	const (
		combined = "KAFKA_NODE_ID=1\nKAFKA_PROCESS_ROLES=broker,controller\nKAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER\n"
		three    = combined + "KAFKA_CONTROLLER_QUORUM_VOTERS=1@k1:9093,2@k2:9093,3@k3:9093\nKAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093\n"
		one      = combined + "KAFKA_CONTROLLER_QUORUM_VOTERS=1@k1:9093\n"
		keys     = "KAFKA_SSL_KEYSTORE_LOCATION=/k\nKAFKA_SSL_TRUSTSTORE_LOCATION=/t\n"
	)
	for name, test := range map[string]struct {
		environment string
		member      string // the keys that decide about it, or the error
		warned      bool
	}{
		"nobody else can use it": {combined + "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093\nKAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093", "clientPort=2181 clientPortAddress=localhost", false},
		"others can use it":      {one + "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093", "clientPort=2181", false},
		"on one address":         {one + "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://10.0.0.1:9093", "clientPort=2181 clientPortAddress=10.0.0.1", false},
		"access lists":           {one + "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093\nKAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer", "clientPort=2181 clientPortAddress=localhost", false},
		"controllers log in":     {one + "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093\nKAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "clientPort=2181 clientPortAddress=localhost", false},
		"three, open":            {three, "clientPort=2181", false},
		"as in KRaft's documentation": {one + keys + "KAFKA_LISTENERS=SASL_SSL://:9092,CONTROLLER://:9093\nKAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL\n" +
			"KAFKA_INTER_BROKER_LISTENER_NAME=SASL_SSL\nKAFKA_SASL_ENABLED_MECHANISMS=PLAIN\nKAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN\nKAFKA_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN\n" +
			"KAFKA_LISTENER_NAME_SASL__SSL_PLAIN_SASL_JAAS_CONFIG=PlainLoginModule required username=\"a\" password=\"b\" user_a=\"b\";\n" +
			"KAFKA_LISTENER_NAME_CONTROLLER_PLAIN_SASL_JAAS_CONFIG=PlainLoginModule required username=\"a\" password=\"b\" user_a=\"b\";\n" +
			"KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nKAFKA_SUPER_USERS=User:a", "clientPort=2181 clientPortAddress=localhost", false},
		"three, ACLs for clients only": {three + "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer", "clientPort=2181", true},
		"three with a login":           {three + "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT", "needs a login without TLS", false},
		"three with TLS": {three + keys + "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL\nKAFKA_LISTENER_NAME_CONTROLLER_SSL_KEYSTORE_LOCATION=/own",
			"secureClientPort=2181 ssl.keyStore.location=/own ssl.quorum.keyStore.location=/own ssl.quorum.trustStore.location=/t ssl.trustStore.location=/t sslQuorum=true", false},
	} {
		plan, err := Read("", variables(test.environment), filesOf(nil))
		if err != nil {
			if !strings.Contains(err.Error(), test.member) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		security := map[string]string{}
		for key, value := range plan.Member {
			if strings.HasPrefix(key, "clientPort") || strings.HasPrefix(key, "secure") || strings.HasPrefix(key, "ssl") && value != "" {
				security[key] = value
			}
		}
		if got := lines(security); got != test.member {
			t.Errorf("%s: %s, want %s", name, got, test.member)
		}
		broker, _, err := config.ParseBroker(plan.Broker, false)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if encrypted := broker.ZooKeeperTLS != nil; encrypted != strings.Contains(test.member, "secure") {
			t.Errorf("%s: the broker's connection to it: %+v", name, broker.ZooKeeperTLS)
		}
		warned := false
		for _, warning := range plan.Warnings {
			warned = warned || strings.Contains(warning.Message, "has no login and no TLS")
		}
		if warned != test.warned {
			t.Errorf("%s: %v", name, plan.Warnings)
		}
		if _, _, err := config.ParseZoo(plan.Member, true); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestJVMOptions: containers take logins from the same variables as Apache's.
func TestJVMOptions(t *testing.T) {
	const login = "-Djava.security.auth.login.config=/jaas.conf"
	for environment, want := range map[string]string{
		"ZOO_MY_ID=1\nSERVER_JVMFLAGS=" + login + " -Dzookeeper.sessionRequireClientSASLAuth=true": "java.security.auth.login.config=/jaas.conf zookeeper.sessionRequireClientSASLAuth=true",
		"ZOOKEEPER_CLIENT_PORT=2181\nKAFKA_OPTS=" + login:                                          "java.security.auth.login.config=/jaas.conf",
		"KAFKA_ZOOKEEPER_CONNECT=z:1\nKAFKA_OPTS=" + login + " -Djava.security.krb5.conf=/krb5":    "java.security.auth.login.config=/jaas.conf java.security.krb5.conf=/krb5",
	} {
		plan, err := Read("", variables(environment), filesOf(nil))
		if err != nil {
			t.Fatal(err)
		}
		logins := map[string]string{}
		for _, values := range []map[string]string{plan.Broker, plan.Member} {
			for key, value := range values {
				if strings.HasPrefix(key, "java.") || strings.HasPrefix(key, "zookeeper.session") {
					logins[key] = value
				}
			}
		}
		if got := lines(logins); got != want {
			t.Errorf("%s: %s", environment, got)
		}
	}
}

func TestBrokerDialsWhereItsMemberListens(t *testing.T) {
	for _, test := range []struct{ voter, listener, listens, dials string }{
		{"broker", "broker", "broker", "broker:2181"}, // Confluent's examples
		{"alias", "broker", "broker", "broker:2181"},
		{"broker", "10.0.0.1", "10.0.0.1", "10.0.0.1:2181"},
		{"broker", "[fd00::1]", "fd00::1", "[fd00::1]:2181"},
		{"broker", "", "", "localhost:2181"},
		{"broker", "0.0.0.0", "0.0.0.0", "localhost:2181"},
		{"localhost", "broker", "localhost", "localhost:2181"},
	} {
		plan, err := Read("", variables("KAFKA_NODE_ID=1\nKAFKA_PROCESS_ROLES=broker,controller\nKAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER\n"+
			"KAFKA_CONTROLLER_QUORUM_VOTERS=1@"+test.voter+":29093\nKAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://"+test.listener+":29093"), filesOf(nil))
		listens, dials := plan.Member["clientPortAddress"], plan.Broker["zookeeper.connect"]
		if err != nil || listens != test.listens || dials != test.dials {
			t.Errorf("%+v: listens at %q, dials %q, %v", test, listens, dials, err)
		}
	}
}
