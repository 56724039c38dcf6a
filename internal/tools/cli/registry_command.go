package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/process/profile"
	"understudy/internal/schemas/catalog"
	"understudy/internal/schemas/service"
	"understudy/internal/security/keystore"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/schemaregistry"
)

// registryNotice is how often a registry that cannot read its topic yet says why.
const registryNotice = 10 * time.Second

func registryCommand() *cobra.Command {
	var t target
	var passwords string
	var keys keystore.Files
	config := service.Config{}
	cmd := &cobra.Command{
		Use: "registry", Short: "Run a schema registry for a cluster",
		Long: `Serves Confluent's REST interface for Avro, Protobuf and JSON Schema until you press Ctrl-C. It is a client of the cluster,
and keeps the schemas in a topic, which its first write creates. Several instances can share that topic.
If the client properties have a login or a certificate, the registry needs --passwords.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			config.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			if err := t.reachFromRegistry(&config); err != nil {
				return err
			}
			if config.Passwords, err = readPasswords(passwords); err != nil {
				return fmt.Errorf("--passwords: %w", err)
			}
			switch {
			case cmd.Flags().Changed("passwords") && len(config.Passwords) == 0:
				return errors.New("--passwords names no user: give a file with lines of the form USER=PASSWORD")
			case cmd.Flags().Changed("keystore"):
				config.TLS = &keystore.TLS{Keys: keys}
			case keys.KeyPasswordPath != "":
				return errors.New("--keystore-password-file needs --keystore")
			}
			return runRegistry(cmd, config)
		},
	}
	t.registerCluster(cmd)
	flags := cmd.Flags()
	flags.StringVar(&config.Address, "listen", service.DefaultAddress, "the address of the registry; port 0 takes a free one")
	flags.StringVar(&config.Topic, "topic", service.DefaultTopic, "the topic with the schemas")
	flags.StringVar(&config.Group, "group", "", "the group of Confluent's server or Karapace on the topic; by default, the registry looks for it")
	flags.StringVar(&passwords, "passwords", "", "a file with lines of the form USER=PASSWORD; every request then needs one of these logins")
	flags.StringVar(&keys.KeyPath, "keystore", "", "a file with the key and the certificate for HTTPS: PEM, PKCS#12 or JKS")
	flags.StringVar(&keys.KeyPasswordPath, "keystore-password-file", "", "a file with the password of the key store")
	flags.BoolVar(&config.ClearPasswords, "clear-passwords", false, "accept passwords without TLS from other machines, such as a proxy that has the TLS")
	return cmd
}

// byteOrderMark begins the files of some editors for Windows.
const byteOrderMark = "\ufeff"

// readPasswords takes all that follows a line's first = for the password. Java's properties would change backslashes, and
// take the roles in Jetty's "USER: PASSWORD,ROLE" for a part of it.
func readPasswords(path string) (map[string]string, error) {
	passwords := map[string]string{}
	if path == "" {
		return passwords, nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(data), byteOrderMark), "\n") {
		if text := strings.TrimSpace(line); text == "" || text[0] == '#' {
			continue
		}
		user, password, found := strings.Cut(strings.TrimSuffix(line, "\r"), "=")
		if !found || strings.ContainsAny(user, ": \t\x00") {
			return nil, fmt.Errorf("%s, line %d: write USER=PASSWORD in UTF-8, without a colon or a space before the =", path, i+1)
		}
		passwords[user] = password
	}
	return passwords, nil
}

// reachFromRegistry adds how the registry reaches the cluster. Unlike the other commands, it does not name itself as one of
// our tools, which a fenced cluster would still serve.
func (t *target) reachFromRegistry(config *service.Config) error {
	t.format = "text" // it has no --output
	if err := t.check(); err != nil {
		return err
	}
	to, err := admin.ConnectionTo(t.cluster)
	if err != nil {
		return err
	}
	if to.Servers == "" {
		return errors.New("add the addresses of brokers to the client properties, bootstrap.servers=HOST:PORT")
	}
	security, err := profile.SecurityOf(to.Properties, config.Logger)
	if err != nil {
		return err
	}
	for _, name := range security.Unused {
		if !schemaregistry.IsProperty(name) {
			config.Logger.Warn("a client property has no effect here", "property", name)
		}
	}
	config.Client = []kgo.Opt{kgo.SeedBrokers(profile.Addresses(to.Servers)...), kgo.Dialer(security.Dial)}
	if id := to.Properties["client.id"]; id != "" {
		config.Client = append(config.Client, kgo.ClientID(id))
	}
	if security.Login != nil {
		config.Client = append(config.Client, kgo.SASL(security.Login))
	}
	encrypts := strings.HasSuffix(strings.ToUpper(to.Properties["security.protocol"]), "SSL")
	config.Secured = encrypts && to.Properties["ssl.keystore.location"]+to.Properties["ssl.keystore.key"] != ""
	return nil
}

func runRegistry(cmd *cobra.Command, config service.Config) error {
	ctx, stop := tools.UntilStopped(cmd.Context())
	defer stop()
	registry, err := service.Start(config)
	switch {
	case errors.Is(err, service.ErrOpensCluster):
		return fmt.Errorf("%w: add --passwords FILE", err)
	case errors.Is(err, service.ErrClearPasswords):
		return fmt.Errorf("%w: add --keystore FILE, or else --clear-passwords", err)
	case err != nil:
		return err
	}
	if err = awaitRegistry(ctx, registry, config.Logger); err == nil && ctx.Err() == nil {
		fmt.Fprintln(cmd.OutOrStdout(), "The schema registry is at", registry.URL())
		<-ctx.Done()
	}
	return errors.Join(err, registry.Close())
}

// awaitRegistry waits for brokers that are away, because a supervisor may start them later. A refusal is an error.
func awaitRegistry(ctx context.Context, registry *service.Service, logger *slog.Logger) error {
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, registryNotice)
		err := registry.Ready(limited)
		cancel()
		if late := new(catalog.Error); !errors.As(err, &late) || late.Code != catalog.StoreTimedOut {
			return err
		}
		if ctx.Err() == nil {
			logger.Warn("the schema registry has not read its topic yet", "why", err)
		}
	}
	return nil
}
