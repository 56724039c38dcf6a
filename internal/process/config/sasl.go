package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/security/authentication"
)

// These end the keys listener.name.NAME.MECHANISM.KEY.
const (
	jaasSuffix    = "sasl.jaas.config"
	sessionSuffix = "connections.max.reauth.ms"
)

// saslKeys configure all mechanisms of a listener.
var saslKeys = []string{"sasl.enabled.mechanisms", serviceKey, rulesKey}

// saslOf reads how clients of a listener authenticate.
func (s *settings) saslOf(listener string) authentication.SASL {
	prefix := "listener.name." + strings.ToLower(listener) + "."
	config := authentication.SASL{Enabled: s.list("sasl.enabled.mechanisms"), Mechanism: s.str("sasl.mechanism.inter.broker.protocol")}
	if value, given := s.values[prefix+"sasl.enabled.mechanisms"]; given {
		config.Enabled = list(value)
	}
	config.SessionMax = map[string]time.Duration{}
	var unusable Problems
	for _, mechanism := range slices.Clone(config.Enabled) {
		leaveOut := func(key, value, reason, remedy string) {
			unusable.add(key, value, reason, remedy)
			config.Enabled = slices.DeleteFunc(config.Enabled, func(name string) bool { return name == mechanism })
		}
		key := prefix + strings.ToLower(mechanism) + "." + jaasSuffix
		if !slices.Contains(authentication.Mechanisms, mechanism) {
			leaveOut("sasl.enabled.mechanisms", mechanism, "is not supported", "use "+strings.Join(authentication.Mechanisms, ", "))
			continue
		}
		config.SessionMax[mechanism] = s.sessionMax(listener, mechanism)
		options := s.brokerLogin(key, listener, mechanism)
		if mechanism == authentication.OAuthBearer { // only brokers that log in to others need the options
			config.OAuth = s.oauthOf(listener, options)
		}
		if options == nil {
			if (mechanism == authentication.Plain || mechanism == authentication.GSSAPI) && !s.loginsUnreadable() {
				leaveOut(key, "", "is not set, so that nobody can log in",
					"set it as in docs/security.md, add "+brokerModules[mechanism]+" to the section KafkaServer of a JAAS file, or take "+mechanism+" out of sasl.enabled.mechanisms")
			}
			continue
		}
		if mechanism == config.Mechanism {
			config.User, config.Password = cmp.Or(options["username"], options["clientId"], options["principal"]), options["password"]
		}
		if mechanism == config.Mechanism && schemeOf(config.OAuth.TokenURL) == "file" {
			config.User = cmp.Or(config.User, "the user of "+config.OAuth.TokenURL)
		}
		if mechanism == config.Mechanism && mechanism == authentication.OAuthBearer && config.OAuth.Unsigned != nil {
			config.User = config.OAuth.Unsigned.User()
		}
		if mechanism == authentication.GSSAPI {
			config.Kerberos = s.kerberosOf(key, options)
			config.Kerberos.Rules = s.kerberosRules(rulesKey, s.ofListener(listener, rulesKey))
			service, _, _ := strings.Cut(config.Kerberos.Principal, "/")
			config.Service = cmp.Or(s.ofListener(listener, serviceKey), options["serviceName"], service)
		}
		if mechanism == authentication.Plain {
			config.Passwords = s.usersOf(key, options)
		}
	}
	if len(config.Enabled) == 0 {
		s.problems = append(s.problems, unusable...)
		return config
	}
	for _, p := range unusable { // many lists have mechanisms that no client uses, and the others are as safe without them
		s.warn(p.Key, p.Value, p.Reason+"; listener "+listener+" offers only "+strings.Join(config.Enabled, ", "))
	}
	if _, own := s.values[prefix+strings.ToLower(config.Mechanism)+"."+jaasSuffix]; !own && config.User == "" {
		config.User, config.Password = s.sharedPassword(listener, config.Mechanism)
	}
	return config
}

// sharedPassword returns the first login with a password in the JAAS section of a listener. Java's client takes it for
// PLAIN and SCRAM alike, whichever module has it.
func (s *settings) sharedPassword(listener, mechanism string) (user, password string) {
	section := strings.ToLower(listener) + ".KafkaServer"
	if s.logins[section] == nil {
		section = "KafkaServer"
	}
	for _, login := range s.logins[section] {
		usable := slices.Contains(passwordModules, brokerModules[mechanism]) && slices.Contains(passwordModules, login.Name())
		if usable && login.Options["username"] != "" && login.Unresolved == nil {
			return login.Options["username"], login.Options["password"]
		}
	}
	return "", ""
}

// sessionMax returns how long clients may stay before they authenticate again.
func (s *settings) sessionMax(listener, mechanism string) time.Duration {
	count, _ := strconv.ParseInt(s.ofMechanism(listener, mechanism, sessionSuffix), 10, 64) // it was checked when it was read
	return duration(count, time.Millisecond)
}
