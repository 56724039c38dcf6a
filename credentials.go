package understudy

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/security/authentication"
	"understudy/internal/security/throwaway"
)

const (
	// adminUser is the user of Cluster.Endpoints, and of the brokers.
	adminUser = "admin"
	// brokersListener connects the brokers of a secured cluster. So they work together whatever a test asks of its
	// clients, such as only SCRAM, and are super users although clients without a login are not.
	brokersListener = "UNDERSTUDY"
)

// passwordMechanisms are those that a listener with SASL offers by default.
var passwordMechanisms = []string{authentication.Plain, authentication.ScramSHA256, authentication.ScramSHA512}

// credentials are what a cluster has generated for Config.Listeners. Without SASL and TLS, they are empty.
type credentials struct {
	passwords map[string]string // by user
	folder    string            // of the certificates; "" without TLS
	client    *tls.Config
}

func newCredentials(config *Config, at *listening) (made credentials, err error) {
	if len(config.Users) > 0 && config.Properties["listeners"] != "" {
		return made, errors.New("users do not work with the setting listeners, which gets no generated credentials: " +
			"remove that setting, and give SASL_PLAINTEXT or SASL_SSL in the option listeners")
	}
	if len(config.Users) > 0 && !at.any(usesSASL) {
		return made, errors.New("users need a listener with SASL: add SASL_PLAINTEXT or SASL_SSL to the listeners")
	}
	if !at.any(usesSASL) && !at.any(usesTLS) {
		return made, nil
	}
	for _, key := range []string{
		"listener.security.protocol.map", "inter.broker.listener.name",
		"security.inter.broker.protocol", "sasl.mechanism.inter.broker.protocol",
	} {
		if _, given := config.Properties[key]; given {
			return made, fmt.Errorf("%s: a cluster that generates credentials sets this key itself; remove it", key)
		}
	}
	made.passwords = map[string]string{adminUser: rand.Text()}
	for user, password := range config.Users {
		if user == "" || password == "" {
			return made, fmt.Errorf("the user %q needs a name and a password", user)
		}
		made.passwords[user] = password
	}
	if !at.any(usesTLS) {
		return made, nil
	}
	if made.folder, err = filepath.Abs(filepath.Join(config.Data, "certificates")); err != nil {
		return made, err
	}
	if made.client, err = throwaway.Write(made.folder, at.host, adminUser); err != nil {
		return made, fmt.Errorf("cannot make the certificates: %w", err)
	}
	return made, nil
}

// addTo completes the settings of a broker. Those that it has already stay, such as a key store of the test's own.
func (c *credentials) addTo(values map[string]string, listeners []Listener) {
	if c.passwords == nil {
		return
	}
	unlessGiven := func(key, value string) { values[key] = cmp.Or(values[key], value) }
	login := jaasLogin(authentication.Plain, adminUser, c.passwords[adminUser], c.passwords)
	for _, one := range slices.Concat(listeners, []Listener{{Name: brokersListener, Protocol: "SASL_PLAINTEXT"}}) {
		own := keysOf(one.Name)
		if usesSASL(one.Protocol) {
			unlessGiven(own+"plain.sasl.jaas.config", login)
		}
		if usesTLS(one.Protocol) {
			addStore(values, own, "ssl.keystore.", filepath.Join(c.folder, throwaway.Server))
			addStore(values, own, "ssl.truststore.", filepath.Join(c.folder, throwaway.Authority))
		}
	}
	unlessGiven("sasl.enabled.mechanisms", strings.Join(passwordMechanisms, ","))
	values[keysOf(brokersListener)+"sasl.enabled.mechanisms"] = authentication.Plain
	values["sasl.mechanism.inter.broker.protocol"] = authentication.Plain
	if values["authorizer.class.name"] != "" {
		values["super.users"] = strings.TrimSuffix("User:"+adminUser+";User:CN="+adminUser+";"+values["super.users"], ";")
	}
}

// keysOf returns the prefix of the keys of one listener.
func keysOf(listener string) string { return "listener.name." + strings.ToLower(listener) + "." }

// addStore gives a listener a PEM file as its key store or trust store, unless the settings have any key of that store.
func addStore(values map[string]string, listener, store, file string) {
	for key := range values {
		if strings.HasPrefix(strings.TrimPrefix(key, listener), store) {
			return
		}
	}
	values[listener+store+"type"] = "PEM"
	values[listener+store+"location"] = file
}

var jaasEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

// jaasLogin returns a value of sasl.jaas.config. That of a broker for PLAIN also lists the users that it admits.
func jaasLogin(mechanism, user, password string, admitted map[string]string) string {
	module := "org.apache.kafka.common.security.scram.ScramLoginModule"
	if mechanism == authentication.Plain {
		module = "org.apache.kafka.common.security.plain.PlainLoginModule"
	}
	quoted := func(text string) string { return `"` + jaasEscaper.Replace(text) + `"` }
	words := []string{module, "required", "username=" + quoted(user), "password=" + quoted(password)}
	for _, name := range slices.Sorted(maps.Keys(admitted)) {
		words = append(words, quoted("user_"+name)+"="+quoted(admitted[name]))
	}
	return strings.Join(words, " ") + ";"
}
