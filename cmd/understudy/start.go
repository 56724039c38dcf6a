package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy"
	"understudy/internal/process/config"
	"understudy/internal/process/web"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/cli"
)

const defaultData = "understudy-data"

func startCommand() *cobra.Command {
	var log logging
	var options understudy.Config
	var page, background bool
	var timeout time.Duration
	var overrides []string
	var follow string
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start a coordinator and a broker in one process, without configuration",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && options.SchemaRegistry != "" && strings.Contains(args[0], ":") {
				return fmt.Errorf("the address of the schema registry needs an equals sign: write --schema-registry=%s", args[0])
			}
			return cobra.NoArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if options.Properties, err = properties(overrides); err != nil {
				return err
			}
			if !cmd.Flags().Changed("brokers") {
				options.Brokers = 0
			} else if options.Brokers < 1 {
				return fmt.Errorf("--brokers %d: give 1 or more", options.Brokers)
			}
			if background {
				if err := config.CheckClusterFolders(options.Data, options.Tier); err != nil { // before the log is created
					return err
				}
				return startInBackground(cmd.Context(), cmd.OutOrStdout(), options.Data, timeout)
			}
			return withUnitRemedy(runStart(cmd.Context(), options, log, page, follow))
		},
	}
	log.register(cmd)
	cmd.Flags().StringVar(&options.Kafka, "kafka", "localhost:9092", "address of the first broker (localhost is 127.0.0.1 and ::1); brokers 2..N take the next ports; port 0 takes free ones")
	cmd.Flags().StringVar(&options.ZooKeeper, "zookeeper", "localhost:2181", "address of the coordinator; port 0 takes a free one")
	cmd.Flags().StringVar(&options.SchemaRegistry, "schema-registry", "", "also run a schema registry, at this `address`; see docs/schema-registry.md")
	cmd.Flag("schema-registry").NoOptDefVal = "localhost:8081"
	cmd.Flags().StringVar(&options.Data, "data", defaultData, "data directory")
	cmd.Flags().StringVar(&options.Tier, "tier", "", "directory for the old segments of topics with remote.storage.enable=true")
	cmd.Flags().IntVar(&options.Brokers, "brokers", 1, "number of brokers; without the flag, a used data directory keeps its own")
	cmd.Flags().BoolVar(&page, "page", true, "serve a page that shows the cluster, on this machine only")
	cmd.Flags().StringArrayVar(&overrides, "override", nil, "key=value, a setting of all brokers, with Kafka's key; can be repeated")
	cmd.Flags().StringVar(&follow, "follow", "", "be the standby of a cluster: HOST:PORT, or a file with client properties; see docs/standby.md")
	cmd.Flags().BoolVar(&options.Faults, "faults", false, "let programs on this machine kill brokers and provoke other failures, for tests; see docs/faults.md")
	cmd.Flags().BoolVar(&background, "background", false, `return when the cluster serves, and leave it running until "understudy stop"`)
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Minute, "with --background: give up if the cluster does not serve by then")
	return cmd
}

// properties returns the settings of --override.
func properties(overrides []string) (map[string]string, error) {
	set := map[string]string{}
	for _, override := range overrides {
		key, value, found := strings.Cut(override, "=")
		if !found {
			return nil, fmt.Errorf("--override %s: give key=value", override)
		}
		set[key] = value
	}
	return set, nil
}

func runStart(ctx context.Context, options understudy.Config, log logging, page bool, follow string) error {
	stop := prepareToServe()
	logger, err := log.logger()
	if err != nil {
		return err
	}
	options.Logger = logger
	if err := checkFolders("--data", []string{options.Data}, logger); err != nil {
		return err
	}
	if address := options.Properties[web.Setting]; address != "" {
		const effect = `none: "start" serves no metrics or health checks; "understudy broker" and "understudy coordinator" do`
		config.Warn(logger, []config.Warning{{Key: web.Setting, Value: address, Message: effect}})
	}
	starting, stop, cancel := interruptible(ctx, stop)
	defer cancel()
	cluster, err := understudy.Start(starting, options)
	if err != nil {
		if starting.Err() != nil && ctx.Err() == nil {
			logger.Info("interrupted while starting")
			return nil
		}
		return err
	}
	if follow != "" {
		if err := cli.Follow(starting, strings.Join(cluster.Kafka(), ","), follow, os.Stderr); err != nil {
			return errors.Join(fmt.Errorf("--follow: %w", err), stopWithin(logger, shutdownBound, cluster))
		}
	}
	var running service = cluster
	shown := registryField(cluster.SchemaRegistry().URL)
	if page || options.Faults {
		shownCluster, routes := "", map[string]http.Handler{}
		if page {
			shownCluster = cluster.ZooKeeper()
		}
		if options.Faults {
			routes[faultsPath] = faultsHandler(cluster)
			routes[faultsPath+"/"] = routes[faultsPath]
		}
		opened, err := openPage(shownCluster, cluster.SchemaRegistry().URL, routes, logger)
		if err != nil {
			return errors.Join(err, stopWithin(logger, shutdownBound, cluster))
		}
		running = withPage{cluster, opened}
		if page {
			shown += " page=" + opened.URL()
		}
		if options.Faults {
			shown += " faults=" + strings.TrimSuffix(opened.URL(), "/") + faultsPath
		}
	}
	addrs := cluster.Kafka()
	try := "kcat -b " + addrs[0] + " -P -t hello"
	if role := announceRole(logger, plan.Role(cluster.Role()), follow != ""); role != "" {
		shown += role
		try = "understudy standby status -c " + addrs[0]
	}
	ready("kafka=%s zookeeper=%s data=%s%s  try: %s", strings.Join(addrs, ","), cluster.ZooKeeper(), options.Data, shown, try)
	return serve(logger, stop, running)
}

// registryField returns the field of the ready line for the URL of a schema registry, or "" without one.
func registryField(url string) string {
	if url == "" {
		return ""
	}
	return " schema-registry=" + url
}

// announceRole returns the field of the ready line for a cluster that takes no writes, or "". It also warns, unless the user
// has just asked for a standby.
func announceRole(logger *slog.Logger, role plan.Role, asked bool) string {
	if role == plan.Active {
		return ""
	}
	why := "the data are those of a standby, so clients cannot write"
	if role == plan.Fenced {
		why = "this cluster is fenced for a switch to its standby, so clients cannot use it"
	}
	if !asked {
		config.Warn(logger, []config.Warning{{Key: "role", Value: string(role), Message: why + `; see "understudy standby status"`}})
	}
	return " role=" + string(role)
}
