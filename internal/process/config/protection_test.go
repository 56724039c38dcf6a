package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// TestDroppedProtection: a setting that protects is enforced, or the broker does not start.
func TestDroppedProtection(t *testing.T) {
	for line, want := range map[string]string{
		"listener.name.PLAINTEXT.ssl.client.auth=required":       "has a name with capital letters, so that Kafka ignores it; write listener.name.plaintext.ssl.client.auth",
		"listener.name.plain.ssl.client.auth=required":           "there is no listener PLAIN; correct the name",
		"listener.name.ssl.ssl.client.auth=required":             "", // the map has it: it can be turned on later
		"ssl.client.auht=required":                               "no such key; did you mean ssl.client.auth?; that one protects the server",
		"super.user=User:a":                                      "did you mean super.users?",
		"sasl.jaas.config=x required;":                           "Kafka ignores it without the prefix listener.name.LISTENER.MECHANISM",
		"listener.name.sasl.ssl.ssl.client.auth=required":        "write listener.name.sasl_ssl.ssl.client.auth; in a variable, two underscores",
		"listener.security.protocol.map=A:TLS":                   "write PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL after A:",
		"listener.name.plain.ssl.client.auth=none":               "",
		"listener.name.a.ssl.endpoint.identification.algorithm=": "",
		"ssl.enabled.mechanisms=PLAIN,SSL":                       "",
		"my.ssl.client.auth.plugin=x":                            "",
	} {
		if _, _, err := ParseBroker(minimal(line), false); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) && want != "" {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

func TestListsInAnotherEnsemble(t *testing.T) {
	for address, stops := range map[string]bool{"z:1/acls": true, "z:1": false} {
		_, _, err := ParseBroker(minimal("zookeeper.connect=z:1", "authorizer.class.name="+aclAuthorizer, aclEnsemble+"="+address), false)
		if (err != nil) != stops {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestKafkasSpellingInZooCfg(t *testing.T) {
	_, _, err := ParseZoo(map[string]string{"dataDir": "d", "clientPort": "1", "ssl.client.auth": "need"}, false)
	if !strings.Contains(fmt.Sprint(err), "write ssl.clientAuth") {
		t.Error(err)
	}
}

// TestNoSecrets: neither errors nor warnings have values of keys that are not known.
func TestNoSecrets(t *testing.T) {
	for _, line := range []string{
		"ssl.keystore.pasword=GEHEIM", "admin.password=GEHEIM", "listener.name.plaintext.x=GEHEIM", "listener.name.plaintext.sasl.x=GEHEIM", "plain.sasl.jaas.config=GEHEIM",
	} {
		for _, strict := range []bool{false, true} {
			_, warnings, err := ParseBroker(minimal(line), strict)
			text := fmt.Sprint(warnings, err)
			_, warnings, err = ParseZoo(map[string]string{"dataDir": "/d", strings.Split(line, "=")[0]: "GEHEIM", "group.x": "GEHEIM"}, strict)
			if text += fmt.Sprint(warnings, err); strings.Contains(text, "GEHEIM") {
				t.Errorf("%s: %s", line, text)
			}
		}
	}
}

func TestClientAuthentication(t *testing.T) {
	common := []string{
		"listeners=SSL://h:1,SASL_SSL://h:2", "security.inter.broker.protocol=SSL", "ssl.keystore.location=k", "sasl.enabled.mechanisms=PLAIN", "ssl.client.auth=required",
		`listener.name.sasl_ssl.plain.sasl.jaas.config=PlainLoginModule required user_a='b';`,
	}
	for own, want := range map[string]string{"": "4 0", "listener.name.sasl_ssl.ssl.client.auth=requested": "4 3", "listener.name.ssl.ssl.client.auth=none": "0 0"} {
		b, warnings, err := ParseBroker(minimal(append(common, own)...), false)
		must.NoError(t, err)
		if got := fmt.Sprintf("%d %d", b.TLS["SSL"].ClientAuth, b.TLS["SASL_SSL"].ClientAuth); got != want {
			t.Errorf("%s: %s, want %s", own, got, want)
		}
		if warned := strings.Contains(fmt.Sprint(warnings), "does not apply to listener SASL_SSL"); warned == strings.Contains(own, "sasl") {
			t.Errorf("%s: %v", own, warnings)
		}
		if b.SASL["SASL_SSL"].Passwords["a"] != "b" {
			t.Errorf("passwords: %v", b.SASL["SASL_SSL"].Passwords)
		}
	}
}

// TestOutdatedTLS: a list of versions or cipher suites may still have those for old clients, as long as
// others are left.
func TestOutdatedTLS(t *testing.T) {
	for line, want := range map[string]string{
		"ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1":                                                 "771 771 []; TLSv1.1 TLSv1",
		"ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_DHE_RSA_WITH_AES_256_GCM_SHA384": "771 772 [49200]; TLS_DHE_RSA_WITH_AES_256_GCM_SHA384",
		"ssl.enabled.protocols=TLSv1.1":                                                               "ssl.enabled.protocols=TLSv1.1: is unknown, or not offered because it is outdated; write TLSv1.2, TLSv1.3 or both",
		"ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA":                                              "ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA: is unknown, or not offered because it is outdated; add a suite with ECDHE and GCM, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, or remove the key",
	} {
		b, warnings, err := ParseBroker(minimal("listeners=SSL://h:1,OTHER://h:2", "listener.security.protocol.map=SSL:SSL,OTHER:SSL", "inter.broker.listener.name=SSL",
			"ssl.keystore.location=k", line), false)
		got := textOf(err)
		if err == nil {
			got = fmt.Sprint(b.TLS["SSL"].MinVersion, b.TLS["SSL"].MaxVersion, b.TLS["SSL"].Suites) + ";"
			for _, warning := range warnings {
				got += " " + warning.Value
			}
		}
		if !strings.HasPrefix(got, want) || err == nil && got != want {
			t.Errorf("%s\n got  %s\n want %s", line, got, want)
		}
	}
}

func TestProviders(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"secrets.properties": "keystore=größe\nother = 1\n", "password": "in a file\n"} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	t.Setenv("UNDERSTUDY_ZONE", "b")
	const kafkas = ".class=org.apache.kafka.common.config.provider."
	text := "config.providers=env, file,dir\nconfig.providers.env" + kafkas + "EnvVarConfigProvider\nconfig.providers.file" + kafkas + "FileConfigProvider\n" +
		"config.providers.dir" + kafkas + "DirectoryConfigProvider\nconfig.providers.file.param.allowed.paths=/nowhere," + dir + "\nconfig.providers.env.param.allowlist.pattern=UNDERSTUDY_.*\n"
	load := func(line string) (map[string]string, error) {
		path := filepath.Join(t.TempDir(), "server.properties")
		must.NoError(t, os.WriteFile(path, []byte(text+strings.ReplaceAll(line, "DIR", dir)), 0o600))
		return load(path, nil)
	}
	for value, want := range map[string]string{
		"zone-${env:UNDERSTUDY_ZONE}":             "zone-b",
		"${file:DIR/secrets.properties:keystore}": "größe",
		"${dir:DIR:password}.":                    "in a file.",
		"${vault:a:b} ${x} $":                     "${vault:a:b} ${x} $",
	} {
		values, err := load("x=" + value)
		if err != nil || values["x"] != want || len(values) != 1 {
			t.Errorf("%s: %v, %v", value, values, err)
		}
	}
	for value, want := range map[string]string{
		"${env:UNDERSTUDY_NONE}":              "the environment has no such variable",
		"${env:HOME}":                         "allowlist.pattern does not allow this variable",
		"${file:DIR/secrets.properties:none}": "the file has no such key",
		"${file:DIR/../x:none}":               "allowed.paths does not allow this file",
		"${dir:DIR:../x}":                     "it does not name a file in the directory",
		"${dir:DIR:none}":                     "no such file",
	} {
		if _, err := load("x=" + value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", value, err, want)
		}
	}
	text = "config.providers=a\nconfig.providers.a.class=com.example.Vault\n"
	if _, err := load(""); err == nil || !strings.Contains(err.Error(), "is none of Kafka's own providers") {
		t.Error(err)
	}
}

// TestNothingFromClientsNamesFiles: a client that may change the configuration of brokers cannot make
// one read a file or an address of the client's choice.
func TestNothingFromClientsNamesFiles(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	must.NoError(t, os.WriteFile(secret, []byte("a=1"), 0o600))
	layers := BrokerLayers{Static: minimal()}
	var names []string
	for _, k := range brokerKeys.ordered {
		for _, part := range []string{"location", "file", "url", ".config", ".conf", "path", ".dir", "providers", "class"} {
			if strings.Contains(k.name, part) {
				names = append(names, k.name, "listener.name.plaintext."+k.name)
				break
			}
		}
	}
	for _, name := range append(names, "config.providers", "config.providers.a.class") {
		for _, value := range []string{secret, "file://" + secret} {
			for _, all := range []bool{false, true} {
				next := map[string]string{name: value}
				if err := layers.CheckDynamic(next, all); err == nil || strings.Contains(err.Error(), "no such file") {
					t.Errorf("%s=%s: %v", name, value, err)
				}
				layers.Dynamic = next // another program has written it
				// cordoned.log.dirs only selects among log.dirs.
				if layers.merged()[name] == value && name != cordonedLogDirs || len(layers.Running().CordonedLogDirs) > 0 {
					t.Errorf("%s is used", name)
				}
				layers.Dynamic = nil
			}
		}
	}
	if len(names) < 20 {
		t.Errorf("only %q", names)
	}
	layers.Dynamic = map[string]string{"compression.type": "${file:" + secret + ":a}"}
	if got := layers.merged()["compression.type"]; got != "" {
		t.Errorf("a reference from a client is %q", got)
	}
}

// TestJVMOptions reads the variables from which Apache's start scripts take options for the JVM.
func TestJVMOptions(t *testing.T) {
	environment := map[string]string{
		"KAFKA_OPTS": "-Xmx1g -Djava.security.auth.login.config=/jaas.conf -Dzookeeper.client.secure=true  -Dzookeeper.ssl.trustStore.location=/t " +
			"-Dzookeeper.ssl.hostnameVerification=false -Dcom.sun.management.jmxremote -Djava.security.egd=file:/dev/urandom",
		"SERVER_JVMFLAGS": "-Dzookeeper.sessionRequireClientSASLAuth=true",
	}
	lookup := func(name string) string { return environment[name] }
	broker := map[string]string{"zookeeper.ssl.truststore.location": "/mine"}
	AddBrokerOptions(broker, lookup)
	if got := fmt.Sprint(broker); got != "map[java.security.auth.login.config:/jaas.conf zookeeper.ssl.client.enable:true zookeeper.ssl.endpoint.identification.algorithm: zookeeper.ssl.truststore.location:/mine]" {
		t.Error(got)
	}
	member := map[string]string{"client.secure": "false"}
	AddMemberOptions(member, lookup)
	if got := fmt.Sprint(member); got != "map[client.secure:false java.security.auth.login.config:/jaas.conf zookeeper.sessionRequireClientSASLAuth:true "+
		"zookeeper.ssl.hostnameVerification:false zookeeper.ssl.trustStore.location:/t]" {
		t.Error(got)
	}
}

func TestClientLogin(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(`KafkaClient { PlainLoginModule required username="file"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ text, options, want string }{
		{"PlainLoginModule required username='text';", "-Djava.security.auth.login.config=" + path, "text"},
		{"", "-Djava.security.auth.login.config=" + path, "file"},
		{"", "-Djava.security.auth.login.config==" + path, "file"},
		{"", "-Djava.security.auth.login.config=file:" + path, "file"},
		{"", "-Djava.security.auth.login.config=file://" + path, "file"},
		{"", "-Djava.security.auth.login.config=" + path + "x", ""},
		{"", "", ""},
	} {
		options, err := ClientLogin(test.text, func(string) string { return test.options })
		if options["username"] != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%+v: %v, %v", test, options, err)
		}
	}
}

func TestMisspeltKeyOfAListenerWithSASL(t *testing.T) {
	_, _, err := ParseBroker(minimal("listeners=PLAINTEXT://h:1,SASL_PLAINTEXT://h:2", "ssl.enabled.mechanisms=PLAIN"), false)
	if !strings.Contains(fmt.Sprint(err), "that one protects the server") {
		t.Error(err)
	}
}

func TestUnsignedTokensNeedTheirKey(t *testing.T) {
	lines := []string{"listeners=PLAINTEXT://h:1,SASL_PLAINTEXT://h:2", "sasl.enabled.mechanisms=OAUTHBEARER"}
	if _, _, err := ParseBroker(minimal(lines...), false); !strings.Contains(fmt.Sprint(err), unsignedTokensKey) {
		t.Errorf("without the key: %v", err)
	}
	for keys, want := range map[string]bool{"": true, "sasl.oauthbearer.jwks.endpoint.url=file:/keys": false} {
		b, warnings, err := ParseBroker(minimal(append(lines, unsignedTokensKey+"=true", keys)...), false)
		must.NoError(t, err)
		accepts, warns := b.SASL["SASL_PLAINTEXT"].OAuth.Unsigned != nil, strings.Contains(fmt.Sprint(warnings), "as any user")
		if accepts != want || warns != want {
			t.Errorf("%q: accepts %v, warns %v", keys, accepts, warns)
		}
	}
}
