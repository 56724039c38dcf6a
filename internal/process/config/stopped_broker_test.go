package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

func TestPasswordsOfAStoppedBroker(t *testing.T) {
	const name = "listener.name.ssl.ssl.keystore.password"
	for cipher, bits := range map[string]string{
		"AES/CBC/PKCS5Padding": "256", "AES/GCM/NoPadding": "128", "DES/CBC/PKCS5Padding": "64", "DESede/CBC/PKCS5Padding": "192",
	} {
		stored, err := ForStoppedBroker(map[string]string{
			name: "größe", secretKey: "geheim", "password.encoder.cipher.algorithm": cipher, "password.encoder.key.length": bits,
		}, false)
		must.NoError(t, err)
		if len(stored) != 1 || !strings.Contains(stored[name], cipher+",keyLength:"+bits) {
			t.Errorf("%s: stored %q", cipher, stored)
		}
		for secret, want := range map[string]string{"geheim": "größe", "other": ""} {
			stores, err := BrokerLayers{Static: minimal("listeners=SSL://h:1", secretKey+"="+secret), Dynamic: stored}.Stores()
			if stores["SSL"].KeyPassword != want || (err == nil) != (want != "") {
				t.Errorf("%s with the secret %s: %+v, %v", cipher, secret, stores, err)
			}
		}
	}
}

func TestRefusedSettingsOfAStoppedBroker(t *testing.T) {
	const password = "listener.name.a.ssl.key.password=hunter2 "
	for settings, want := range map[string]string{
		"broker.id=2":              "is no dynamic setting",
		"ssl.key.password=hunter2": "only for one listener",
		"log.cleaner.threads=x":    "not a whole number",
		password:                   "password.encoder.secret is missing",
		password + "password.encoder.secret=hunter2 password.encoder.key.length=100":       "does not fit the cipher",
		password + "password.encoder.secret=hunter2 password.encoder.iterations=x":         "number of iterations",
		password + "password.encoder.secret=hunter2 password.encoder.cipher.algorithm=RC4": "AES/GCM/NoPadding",
		"listener.name.a.plain.sasl.jaas.config=hunter2":                                   "password.encoder.secret is missing",
	} {
		added := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			added[name] = value
		}
		_, err := ForStoppedBroker(added, false)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s, want %q", settings, got, want)
		}
	}
}

func TestNotApplied(t *testing.T) {
	got := NotApplied(map[string]string{"log.retention.ms": "1", "listener.name.a.ssl.key.password": "x", "listeners": "x", "listener.name.a.ssl.client.auth": "none"})
	if want := []string{"listener.name.a.ssl.client.auth", "listeners"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
