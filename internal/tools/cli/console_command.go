package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/security/keystore"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/console"
	"understudy/internal/tools/schemaregistry"
)

// consoleAddress is where the console is, unless the user names another address.
const consoleAddress = "localhost:9091"

func consoleCommand() *cobra.Command {
	var t target
	var registry string
	config := console.Config{}
	cmd := &cobra.Command{
		Use: "console", Short: "Look at a cluster in the browser",
		Long: `Serves pages about a cluster until you press Ctrl-C: what is wrong and what to do, topics, records, groups with their lag,
elections, znodes and settings. On localhost, they show what the user of --cluster may see. At an address that other machines can
reach, everybody logs in as a user of the cluster, with TLS: the client properties need ssl.keystore.location.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			to, err := admin.ConnectionTo(t.cluster)
			if err != nil {
				return err
			}
			config.Cluster = to
			config.Name = cmp.Or(config.Name, clusterName(t.cluster, to))
			if config.SchemaRegistry, err = consoleRegistry(cmd.Context(), registry, to); err != nil {
				return err
			}
			if path := to.Properties["ssl.keystore.location"]; path != "" {
				config.TLS = &keystore.TLS{Keys: keystore.Files{KeyPath: path, KeyPassword: to.Properties["ssl.keystore.password"], EntryPassword: to.Properties["ssl.key.password"]}}
			}
			return runConsole(cmd, config)
		},
	}
	t.registerCluster(cmd)
	cmd.Flags().StringVar(&config.Address, "listen", consoleAddress, "the address of the console; port 0 takes a free one")
	cmd.Flags().BoolVar(&config.Changes, "changes", false, "let the pages change the cluster, as far as its ACLs allow that")
	cmd.Flags().StringVar(&config.Name, "name", "", "the name of the cluster on every page; default: the profile, or the first address")
	cmd.Flags().StringVar(&registry, "schema-registry", "",
		"the URL of a schema registry, for records in Avro, Protobuf and JSON Schema; default: schema.registry.url of the profile, "+
			"or the one that the brokers report; none: no registry")
	return cmd
}

// consoleRegistry returns the registry of the flag, of the client properties, or of the brokers. The console also starts
// while they are down, so it asks them only briefly.
func consoleRegistry(ctx context.Context, flag string, to admin.Connection) (*schemaregistry.Client, error) {
	if flag == noRegistry {
		return nil, nil
	}
	if named, err := schemaregistry.New(flag, to.Properties); named != nil || err != nil {
		return named, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var reported *schemaregistry.Client
	if client, err := to.ConnectUntil(ctx, io.Discard); err == nil { // the pages say why the brokers do not answer
		defer client.Close()
		reported, _ = admin.FindSchemaRegistry(ctx, client) // without it, a page of records names the flag
	}
	return reported, nil
}

// clusterName returns the name of a profile or file, or the first address.
func clusterName(cluster string, to admin.Connection) string {
	if to.Properties != nil {
		return strings.TrimSuffix(filepath.Base(cluster), ".properties")
	}
	first, _, _ := strings.Cut(to.Servers, ",")
	return first
}

func runConsole(cmd *cobra.Command, config console.Config) error {
	ctx, stop := tools.UntilStopped(cmd.Context())
	defer stop()
	server, err := console.Start(config)
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), "The console is at", server.URL())
	<-ctx.Done()
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	_ = server.Stop(stopping) // a browser that still reads is no failure
	return nil
}
