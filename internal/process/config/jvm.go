package config

import (
	"slices"
	"strings"
)

// Apache's servers take some settings, among them logins, from options of their JVM. Start scripts
// read these from variables of the environment. An option in a later variable wins.
var (
	javaVariables  = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"}
	kafkaVariables = []string{
		"KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_GC_LOG_OPTS", "KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS",
		"EXTRA_ARGS", "_JAVA_OPTIONS",
	}
	// BrokerVariables are those of Java and Kafka.
	BrokerVariables = slices.Concat(javaVariables, kafkaVariables)
	// MemberVariables are those of Java and ZooKeeper, and of the ZooKeeper that comes with Kafka.
	MemberVariables = slices.Concat(javaVariables, []string{"SERVER_JVMFLAGS", "JVMFLAGS"}, kafkaVariables)
)

// jvmTrustStore replaces the system's authorities.
const jvmTrustStore = "javax.net.ssl.trustStore"

// jvmTLS are the options with which Java's TLS is made stricter, or led through a proxy. They are no keys of either server.
var jvmTLS = index([]key{
	{"com.sun.net.ssl.checkRevocation", Bool, "false", nil, readOnly, security, "refuses revoked certificates"},
	{"http.proxyHost", String, "", nil, readOnly, noEffect, "names a proxy for the authorization server; set the variable HTTP_PROXY"},
	{"https.proxyHost", String, "", nil, readOnly, noEffect, "names a proxy for the authorization server; set the variable HTTPS_PROXY"},
	{"jdk.tls.server.cipherSuites", List, "", nil, readOnly, noEffect, "limits the cipher suites; use the server's own key for them"},
	{"jdk.tls.server.protocols", List, "", nil, readOnly, noEffect, "limits the versions of TLS; use the server's own key for them"},
})

// clientKeys are the keys of a broker for the options with which ZooKeeper's client is configured.
var clientKeys = map[string]string{
	"zookeeper.client.secure":            "zookeeper.ssl.client.enable",
	"zookeeper.ssl.ciphersuites":         "zookeeper.ssl.cipher.suites",
	"zookeeper.ssl.crl":                  "zookeeper.ssl.crl.enable",
	"zookeeper.ssl.enabledProtocols":     "zookeeper.ssl.enabled.protocols",
	"zookeeper.ssl.keyStore.location":    "zookeeper.ssl.keystore.location",
	"zookeeper.ssl.keyStore.password":    "zookeeper.ssl.keystore.password",
	"zookeeper.ssl.keyStore.type":        "zookeeper.ssl.keystore.type",
	"zookeeper.ssl.ocsp":                 "zookeeper.ssl.ocsp.enable",
	"zookeeper.ssl.trustStore.location":  "zookeeper.ssl.truststore.location",
	"zookeeper.ssl.trustStore.password":  "zookeeper.ssl.truststore.password",
	"zookeeper.ssl.trustStore.type":      "zookeeper.ssl.truststore.type",
	"zookeeper.ssl.hostnameVerification": "zookeeper.ssl.endpoint.identification.algorithm",
}

// AddBrokerOptions adds the settings in the JVM options of a broker. Those in values remain.
func AddBrokerOptions(values map[string]string, environment func(name string) string) {
	for name, value := range jvmOptions(BrokerVariables, environment, jvmTrustStore, jvmTrustStore+"Password") {
		key, found := clientKeys[name]
		if !found {
			key = name
		}
		if name == "zookeeper.ssl.hostnameVerification" {
			value = map[bool]string{true: "", false: "HTTPS"}[strings.EqualFold(value, "false")]
		}
		if _, given := values[key]; !given {
			values[key] = value
		}
	}
}

// AddMemberOptions does the same for a member of an ensemble.
func AddMemberOptions(values map[string]string, environment func(name string) string) {
	for name, value := range jvmOptions(MemberVariables, environment, "readonlymode.enabled") {
		_, given := values[name]
		if _, bare := values[strings.TrimPrefix(name, "zookeeper.")]; !given && !bare {
			values[name] = value
		}
	}
}

// loggers are options for the log of ZooKeeper.
var loggers = []string{"zookeeper.jmx.log4j.disable", "zookeeper.log.dir", "zookeeper.log.file", "zookeeper.root.logger", "java.security.egd"}

// jvmOptions returns the system properties (-Dname=value) in variables that concern logins and
// ZooKeeper, and the others that are named.
func jvmOptions(variables []string, environment func(name string) string, others ...string) map[string]string {
	options := map[string]string{}
	for _, variable := range variables {
		for _, option := range jvmArguments(environment(variable)) {
			definition, isProperty := strings.CutPrefix(option, "-D")
			name, value, _ := strings.Cut(definition, "=")
			concerned := strings.HasPrefix(name, "zookeeper.") || strings.HasPrefix(name, "java.security.") || strings.HasPrefix(name, "jute.")
			if isProperty && (concerned || jvmTLS.byName[name] != nil || slices.Contains(others, name)) && !slices.Contains(loggers, name) {
				options[name] = strings.Trim(value, `"'`)
			}
		}
	}
	return options
}

// jvmArguments splits the options in a variable. It replaces @FILE by the options in that file.
func jvmArguments(text string) (arguments []string) {
	for word := range strings.FieldsSeq(text) {
		path, isFile := strings.CutPrefix(word, "@")
		if !isFile {
			arguments = append(arguments, word)
			continue
		}
		content, _ := readFile(path) // a file with options for the heap may have stayed behind with the JVM
		for line := range strings.Lines(string(content)) {
			line, _, _ = strings.Cut(line, "#")
			arguments = append(arguments, strings.Fields(line)...)
		}
	}
	return arguments
}

// ZooKey returns the key of a member for a name without dots, in any case, such as
// SSLCLIENTAUTH for ssl.clientAuth. It returns an unknown name as it is.
func ZooKey(name string) string {
	for _, k := range zooKeys.ordered {
		if strings.EqualFold(strings.ReplaceAll(k.name, ".", ""), name) {
			return k.name
		}
	}
	return name
}
