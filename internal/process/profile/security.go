package profile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/platform/socket"
	"understudy/internal/process/config"
	"understudy/internal/security/authentication"
	"understudy/internal/security/keystore"
)

// The properties that are understood. Those that begin like unsafe are refused otherwise,
// because without them a client would use another protection than the user wants.
var (
	understood = []string{
		"bootstrap.servers", "client.id", "security.protocol", "sasl.mechanism", "sasl.jaas.config", "sasl.kerberos.service.name",
		"ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates", "ssl.truststore.type",
		"ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.keystore.type",
		"ssl.key.password", "ssl.endpoint.identification.algorithm", "ssl.protocol", "ssl.enabled.protocols", "ssl.cipher.suites",
	}
	// Those that begin like harmless tune Java's classes, or how a program that runs for long renews its login.
	harmless = []string{
		"sasl.login.refresh.", "sasl.login.retry.", "sasl.login.connect.", "sasl.login.read.", "sasl.oauthbearer.",
		"sasl.kerberos.kinit.", "sasl.kerberos.ticket.", "sasl.kerberos.min.",
		"ssl.keymanager.", "ssl.trustmanager.", "ssl.secure.random.",
		// These are for brokers. Java's clients ignore them.
		"ssl.client.auth", "ssl.principal.", "sasl.enabled.", "sasl.mechanism.", "sasl.kerberos.principal.", "security.inter.",
	}
	unsafe = []string{"ssl.", "sasl.", "security."}
)

// Security is how a client connects and logs in.
type Security struct {
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Login  sasl.Mechanism // nil: none
	Unused []string       // the names of the properties that have no effect on these
}

// SecurityOf reads the key stores that the properties name. Its errors have no secret.
func SecurityOf(properties map[string]string, logger *slog.Logger) (s Security, err error) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		switch {
		case slices.Contains(understood, name), properties[name] == "", slices.ContainsFunc(harmless, begins):
		case slices.ContainsFunc(unsafe, begins):
			return s, fmt.Errorf("the client property %s is not supported; remove it, or use Apache's tool", name)
		default:
			s.Unused = append(s.Unused, name)
		}
	}
	s.Dial = socket.Dial
	protocol := strings.ToUpper(properties["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		endpoint, err := encrypted(properties, logger)
		if err != nil {
			return s, err
		}
		s.Dial = endpoint.Dial
	default:
		return s, fmt.Errorf("security.protocol=%s: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if strings.HasPrefix(protocol, "SASL_") {
		s.Login, err = login(properties)
	}
	return s, err
}

// encrypted returns the endpoint that connects with TLS.
func encrypted(properties map[string]string, logger *slog.Logger) (*keystore.Endpoint, error) {
	text := func(name string) string { return properties[name] }
	encryption := keystore.TLS{Keys: keystore.Files{
		KeyPath: text("ssl.keystore.location"), KeyPassword: text("ssl.keystore.password"), EntryPassword: text("ssl.key.password"),
		TrustPath: text("ssl.truststore.location"), TrustPassword: text("ssl.truststore.password"), TrustPEM: text("ssl.truststore.certificates"),
	}}
	if key := text("ssl.keystore.key"); key != "" {
		encryption.Keys.KeyPEM = key + "\n" + text("ssl.keystore.certificate.chain")
	}
	algorithm, given := properties["ssl.endpoint.identification.algorithm"]
	encryption.SkipHostname = given && algorithm == ""
	if err := config.ClientTLS(properties, &encryption); err != nil {
		return nil, err
	}
	return keystore.NewEndpoint(encryption, logger)
}

func login(properties map[string]string) (sasl.Mechanism, error) {
	module, err := config.ClientLogin(properties["sasl.jaas.config"], os.Getenv)
	if err != nil {
		return nil, fmt.Errorf(`sasl.jaas.config: %w; write MODULE required username="NAME" password="PASSWORD";`, err)
	}
	mechanism := properties["sasl.mechanism"]
	if mechanism == "GSSAPI" || mechanism == "" && module["username"] == "" { // Java's default
		return ticketsOf(properties, module)
	}
	if mechanism == "OAUTHBEARER" {
		return unsignedTokens(&authentication.Unsigned{Options: module})
	}
	user, password := module["username"], module["password"]
	if user == "" {
		return nil, errors.New(`sasl.jaas.config: write MODULE required username="NAME" password="PASSWORD";`)
	}
	byScram := scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(module["tokenauth"], "true")}
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return byScram.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return byScram.AsSha512Mechanism(), nil
	default:
		return nil, fmt.Errorf("sasl.mechanism=%s: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or GSSAPI", mechanism)
	}
}

func unsignedTokens(source *authentication.Unsigned) (sasl.Mechanism, error) {
	if source.User() == "" {
		return nil, errors.New(`sasl.mechanism=OAUTHBEARER: only unsigned tokens are supported, with unsecuredLoginStringClaim_sub="NAME"`)
	}
	return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		token, err := source.Token()
		if err != nil {
			return oauth.Auth{}, err
		}
		return oauth.Auth{Token: token.AccessToken}, nil
	}), nil
}
