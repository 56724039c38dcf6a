package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/platform/socket"
	"understudy/internal/process/config"
	"understudy/internal/security/keystore"
	"understudy/internal/tools/schemaregistry"
)

// RequestTimeout is how long a request is repeated while the cluster does not answer it.
const RequestTimeout = 15 * time.Second

// Connection says how to reach a cluster: its brokers, and the properties of a Java client, which
// Apache's tools read from a file.
type Connection struct {
	Servers    string
	Properties map[string]string
	ZooKeeper  map[string]string // the properties for the connections to its ensemble
	Profile    string            // the absolute path of the file that has all this, or ""
	unnamed    bool              // the user has named no cluster
}

// ConnectionTo returns how to reach a cluster. It is given by addresses, or by a file with client
// properties, among them bootstrap.servers. A profile is such a file in the user's configuration folder.
func ConnectionTo(cluster string) (Connection, error) {
	if cluster == "" {
		return Connection{Servers: "127.0.0.1:9092", ZooKeeper: map[string]string{}, unnamed: true}, nil
	}
	path := cluster
	if _, err := os.Stat(path); err != nil {
		if strings.Contains(cluster, ":") {
			return Connection{Servers: cluster, ZooKeeper: map[string]string{}}, nil
		}
		if errors.Is(err, fs.ErrPermission) && filepath.Base(cluster) != cluster { // a path, not a profile
			return Connection{}, err
		}
		dir, err := os.UserConfigDir()
		if err != nil {
			return Connection{}, err
		}
		path = filepath.Join(dir, "understudy", cluster+".properties")
	}
	properties, err := ReadProperties(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Connection{}, fmt.Errorf("there is no cluster %s: give HOST:PORT, a file with client properties, or write a profile into %s", cluster, path)
	}
	if err != nil {
		return Connection{}, err
	}
	profile, err := filepath.Abs(path)
	if err != nil {
		return Connection{}, err
	}
	to := Connection{Servers: properties["bootstrap.servers"], Properties: properties, ZooKeeper: map[string]string{}, Profile: profile}
	delete(properties, "bootstrap.servers")
	for name, value := range properties {
		if config.IsZooKeeperClientKey(name) {
			to.ZooKeeper[name] = value
			delete(properties, name)
		}
	}
	if to.Servers == "" && to.ZooKeeper["zookeeper.connect"] == "" {
		return Connection{}, fmt.Errorf("%s: add the addresses of brokers, bootstrap.servers=HOST:PORT", path)
	}
	return to, nil
}

// ReadProperties reads a file of client properties. No file has none.
func ReadProperties(path string) (map[string]string, error) {
	if path == "" {
		return map[string]string{}, nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	properties, err := config.ParseProperties(data)
	if err == nil {
		err = config.ResolveProviders(properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for name, value := range properties {
		properties[name] = TrimProperty(name, value)
	}
	return properties, nil
}

// TrimProperty removes the spaces around a value as Java's ConfigDef does, also with passwords. The console tools take
// their separators and markers as they are.
func TrimProperty(name, value string) string {
	if strings.HasSuffix(name, ".separator") || slices.Contains([]string{"headers.delimiter", "null.marker", "null.literal"}, name) {
		return value
	}
	return strings.TrimSpace(value)
}

// Client is a connection to a cluster, with kadm's functions for administration.
type Client struct {
	*kadm.Client
	Requests *kgo.Client
	warnings io.Writer  // may be nil
	dials    *impatient // may be nil
	source   atomic.Pointer[source]
}

// ErrNoBroker means that none of the brokers that the user has named answers.
var ErrNoBroker = errors.New("no broker answers")

// Connect connects to the brokers.
func (c Connection) Connect(warnings io.Writer, more ...kgo.Opt) (*Client, error) {
	if c.Servers == "" {
		return nil, errors.New("add the addresses of brokers to the client properties, bootstrap.servers=HOST:PORT")
	}
	options, dial, err := c.options(warnings)
	if err != nil {
		return nil, err
	}
	_ = socket.Await(context.Background(), addresses(c.Servers)) // ping reports a failure
	requests, dials, err := newRequests(dial, append(options, more...))
	if err != nil {
		return nil, err
	}
	seeds, err := ping(requests, addresses(c.Servers))
	if err != nil {
		requests.Close()
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			return nil, fmt.Errorf("the broker at %s refuses the login: %w", c.Servers, err)
		}
		if c.unnamed {
			err = fmt.Errorf("%w; name another cluster with --cluster or UNDERSTUDY_CLUSTER", err)
		}
		return nil, fmt.Errorf("%w at %s: %w", ErrNoBroker, c.Servers, err)
	}
	client := &Client{Client: kadm.NewClient(requests), Requests: requests, warnings: warnings, dials: dials}
	if err := client.meet(context.Background(), seeds); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// retryTimeout lets a question that another broker can take over outlast one that hangs, for which kgo waits up to 20 s.
func retryTimeout(key int16) time.Duration {
	if slices.Contains([]kmsg.Key{kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.OffsetFetch}, kmsg.Key(key)) {
		return RequestTimeout + 10*time.Second
	}
	return RequestTimeout
}

// The properties that a tool understands. Those that begin like unsafe are refused otherwise,
// because without them the tool would use another protection than the user wants.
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

func (c Connection) options(warnings io.Writer) ([]kgo.Opt, dialer, error) {
	for _, name := range slices.Sorted(maps.Keys(c.Properties)) {
		begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		switch {
		case slices.Contains(understood, name), c.Properties[name] == "", slices.ContainsFunc(harmless, begins), schemaregistry.IsProperty(name):
		case slices.ContainsFunc(unsafe, begins):
			return nil, nil, fmt.Errorf("the client property %s is not supported; remove it, or use Apache's tool", name)
		default:
			fmt.Fprintf(warnings, "WARN: the client property %s has no effect here\n", name)
		}
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(addresses(c.Servers)...), kgo.RetryTimeoutFn(retryTimeout), kgo.RequestRetries(30),
	}
	if id := c.Properties["client.id"]; id != "" {
		options = append(options, kgo.ClientID(id))
	}
	dial := socket.Dial
	protocol := strings.ToUpper(c.Properties["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		encrypted, err := c.encrypted(slog.New(slog.NewTextHandler(warnings, nil)))
		if err != nil {
			return nil, nil, err
		}
		dial = encrypted.Dial
	default:
		return nil, nil, fmt.Errorf("security.protocol=%s: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if strings.HasPrefix(protocol, "SASL_") {
		login, err := c.login()
		if err != nil {
			return nil, nil, err
		}
		options = append(options, login)
	}
	return options, dial, nil
}

// addresses splits bootstrap.servers. Java's clients take an empty item, and a protocol before the host.
func addresses(servers string) []string {
	items := strings.FieldsFunc(servers, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	for i, item := range items {
		if _, address, found := strings.Cut(item, "://"); found {
			items[i] = address
		}
	}
	return items
}

// encrypted returns the endpoint that connects with TLS.
func (c Connection) encrypted(logger *slog.Logger) (*keystore.Endpoint, error) {
	text := func(name string) string { return c.Properties[name] }
	encryption := keystore.TLS{Keys: keystore.Files{
		KeyPath: text("ssl.keystore.location"), KeyPassword: text("ssl.keystore.password"), EntryPassword: text("ssl.key.password"),
		TrustPath: text("ssl.truststore.location"), TrustPassword: text("ssl.truststore.password"), TrustPEM: text("ssl.truststore.certificates"),
	}}
	if key := text("ssl.keystore.key"); key != "" {
		encryption.Keys.KeyPEM = key + "\n" + text("ssl.keystore.certificate.chain")
	}
	algorithm, given := c.Properties["ssl.endpoint.identification.algorithm"]
	encryption.SkipHostname = given && algorithm == ""
	if err := config.ClientTLS(c.Properties, &encryption); err != nil {
		return nil, err
	}
	return keystore.NewEndpoint(encryption, logger)
}

func (c Connection) login() (kgo.Opt, error) {
	module, err := config.ClientLogin(c.Properties["sasl.jaas.config"], os.Getenv)
	if err != nil {
		return nil, fmt.Errorf(`sasl.jaas.config: %w; write MODULE required username="NAME" password="PASSWORD";`, err)
	}
	mechanism := c.Properties["sasl.mechanism"]
	if mechanism == "GSSAPI" || mechanism == "" && module["username"] == "" { // Java's default
		login, err := c.tickets(module)
		if err != nil {
			return nil, err
		}
		return kgo.SASL(login), nil
	}
	user, password := module["username"], module["password"]
	if user == "" {
		return nil, errors.New(`sasl.jaas.config: write MODULE required username="NAME" password="PASSWORD";`)
	}
	byScram := scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(module["tokenauth"], "true")}
	switch mechanism {
	case "PLAIN":
		return kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()), nil
	case "SCRAM-SHA-256":
		return kgo.SASL(byScram.AsSha256Mechanism()), nil
	case "SCRAM-SHA-512":
		return kgo.SASL(byScram.AsSha512Mechanism()), nil
	default:
		return nil, fmt.Errorf("sasl.mechanism=%s: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or GSSAPI", mechanism)
	}
}
