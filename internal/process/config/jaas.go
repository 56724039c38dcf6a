package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"understudy/internal/security/authentication"
	"understudy/internal/security/jaas"
)

// Java reads these files from properties of the JVM only.
const (
	jaasFile = "java.security.auth.login.config"
	krb5File = "java.security.krb5.conf"
)

// JAASText is the content of a JAAS file, for programs that make one. No file has this key, and it is not
// among the values that a server describes.
const JAASText = "\x00jaas"

// jaasPath returns the path in a value of java.security.auth.login.config. For Java, it can be a URL, and
// a second equals sign before it excludes other files.
func jaasPath(value string) string {
	path := strings.TrimPrefix(value, "=")
	if address, isURL := strings.CutPrefix(path, "file:"); isURL {
		path = strings.TrimPrefix(address, "//")
	}
	return path
}

// readJAAS reads the modules in the sections of the JAAS file, or of the text in its place.
func (s *settings) readJAAS(text string) {
	path := s.str(jaasFile)
	if path == "" && text == "" {
		return
	}
	if text == "" {
		content, err := os.ReadFile(jaasPath(path))
		if err != nil {
			s.problems.add(jaasFile, path, "cannot be read: "+err.Error(), "correct the path, or remove it")
			return
		}
		text = string(content)
	}
	var err error
	if s.logins, err = jaas.ParseFile(text); err != nil {
		s.problems.add(jaasFile, path, err.Error(), "correct the file; see docs/security.md")
	}
	maps.DeleteFunc(s.logins, func(_ string, modules []jaas.Module) bool { return len(modules) == 0 }) // as Java does
}

// hasLogins reports whether there is a JAAS file, even one that cannot be read.
func (s *settings) hasLogins() bool { return s.str(jaasFile) != "" || s.logins != nil }

// loginsUnreadable reports whether the JAAS file has a problem. Then it is not known which logins are missing.
func (s *settings) loginsUnreadable() bool { return s.hasLogins() && s.logins == nil }

const writeValue = "write its value"

// optionsOf returns the options of a module that is in use.
func (s *settings) optionsOf(section string, login jaas.Module) map[string]string {
	if login.Unresolved != nil {
		problem := Problem{Key: jaasFile, Value: s.str(jaasFile), Reason: "section " + section + ": " + login.Unresolved.Error(), Remedy: writeValue}
		if !slices.Contains(s.problems, problem) { // several listeners can use it
			s.problems = append(s.problems, problem)
		}
	}
	return login.Options
}

// parseJAAS returns the options of the module in a value of sasl.jaas.config.
func parseJAAS(text string) (map[string]string, error) {
	modules, err := jaas.Parse(text)
	if err != nil {
		return nil, err
	}
	if len(modules) > 1 {
		return nil, fmt.Errorf("it has %d login modules, and one is possible", len(modules))
	}
	return modules[0].Options, nil
}

// ClientLogin returns the options with which a client of Kafka logs in: those in the value of
// sasl.jaas.config, or else in the section KafkaClient of the JAAS file that KAFKA_OPTS names.
func ClientLogin(text string, environment func(name string) string) (map[string]string, error) {
	path := jvmOptions(BrokerVariables, environment)[jaasFile]
	if text != "" || path == "" {
		return parseJAAS(text)
	}
	content, err := os.ReadFile(jaasPath(path))
	if err != nil {
		return nil, err
	}
	sections, err := jaas.ParseFile(string(content))
	if err == nil && len(sections["KafkaClient"]) != 1 {
		err = errors.New("there is no section KafkaClient with one login module")
	}
	if err == nil && sections["KafkaClient"][0].Unresolved != nil {
		err = fmt.Errorf("%w; %s", sections["KafkaClient"][0].Unresolved, writeValue)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return sections["KafkaClient"][0].Options, nil
}

// zookeeperLogin returns the options in the section of a server of ZooKeeper, and reports whether they are those of
// Kerberos. ZooKeeper takes its users from all modules, whatever their classes.
func (s *settings) zookeeperLogin(section string) (options map[string]string, isKerberos bool) {
	if s.logins == nil { // the file cannot be read
		return nil, false
	}
	if s.logins[section] == nil {
		s.problems.add(jaasFile, s.str(jaasFile), "has no section "+section, "see docs/security.md")
		return nil, false
	}
	options = map[string]string{}
	for _, login := range s.logins[section] {
		if login.Name() == kerberosModule {
			return s.optionsOf(section, login), true
		}
		maps.Copy(options, s.optionsOf(section, login))
	}
	return options, false
}

// passwordModules all give ZooKeeper's client their options username and password.
var passwordModules = []string{"DigestLoginModule", "PlainLoginModule", "ScramLoginModule"}

// zookeeperClientLogin is zookeeperLogin for the section of a client. There, the class decides what the options mean.
func (s *settings) zookeeperClientLogin(section string) (options map[string]string, isKerberos bool) {
	options, isKerberos = s.zookeeperLogin(section)
	if isKerberos || options == nil {
		return options, isKerberos
	}
	first := s.logins[section][0]
	if !slices.Contains(passwordModules, first.Name()) {
		s.problems.add(jaasFile, s.str(jaasFile), "has the Java class "+first.Class+" in its section "+section,
			"use DigestLoginModule with username and password, or "+kerberosModule+" with a keytab")
	}
	return first.Options, false
}

// brokerLogin returns the options of the module that serves a mechanism on a listener, or nil if
// there is none. The key is that of the listener, which replaces the JAAS file.
func (s *settings) brokerLogin(key, listener, mechanism string) map[string]string {
	if text, given := s.values[key]; given {
		options, err := parseJAAS(text)
		if err != nil {
			s.problems.add(key, "[hidden]", err.Error(), "write MODULE required KEY=\"VALUE\" …; as in docs/security.md")
			return map[string]string{}
		}
		return options
	}
	for _, section := range []string{strings.ToLower(listener) + ".KafkaServer", "KafkaServer"} {
		options, found := map[string]string{}, false
		for _, login := range slices.Backward(s.logins[section]) { // the first module with an option counts
			if login.Name() == brokerModules[mechanism] {
				maps.Copy(options, s.optionsOf(section, login))
				found = true
			}
		}
		if found {
			return options
		}
	}
	return nil
}

const kerberosModule = "Krb5LoginModule"

// brokerModules are the modules for the mechanisms of brokers.
var brokerModules = map[string]string{
	authentication.Plain: "PlainLoginModule", authentication.ScramSHA256: "ScramLoginModule", authentication.ScramSHA512: "ScramLoginModule",
	authentication.OAuthBearer: "OAuthBearerLoginModule", authentication.GSSAPI: kerberosModule,
}

// usersOf returns the users whom the options of a module name, with their passwords. Nobody can log in
// without a password, so such a user gets a warning.
func (s *settings) usersOf(source string, options map[string]string) map[string]string {
	passwords := map[string]string{}
	for _, name := range sortedKeys(options) {
		user, found := strings.CutPrefix(name, "user_")
		if !found {
			continue
		}
		passwords[user] = options[name]
		if options[name] == "" {
			s.warnings = append(s.warnings, Warning{Key: source, Message: "the password of " + name + " is empty, so that this user cannot log in"})
		}
	}
	return passwords
}
