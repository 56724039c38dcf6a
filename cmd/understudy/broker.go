package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/member"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
	"understudy/internal/process/web"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/console"
	"understudy/internal/tools/schemaregistry"
)

func brokerCommand() *cobra.Command {
	var options configured
	cmd := &cobra.Command{
		Use:   "broker --config server.properties",
		Short: "Start a broker with Kafka's server.properties; list and show the brokers of a cluster",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return withUnitRemedy(runBroker(cmd.Context(), options)) },
	}
	options.register(cmd, "a server.properties, Kafka's own (ZooKeeper mode)")
	cmd.AddCommand(cli.BrokerCommands()...)
	return cmd
}

func runBroker(ctx context.Context, options configured) error {
	stop := prepareToServe()
	logger, err := options.logger()
	if err != nil {
		return err
	}
	settings, warnings, err := config.LoadBroker(options.file, options.overrides, options.strict)
	if err != nil {
		return err
	}
	config.Warn(logger, warnings)
	if err := checkFolders("log.dirs", settings.LogDirs, logger); err != nil {
		return err
	}
	showStatus("checks its logs, and connects to the ensemble")
	return serveBroker(ctx, stop, settings, nil, "", logger, io.Discard)
}

// serveBroker runs a broker until a signal arrives. own is the member in the same process, or
// nil; the broker ends if it fails. registryAddress is that of a schema registry in the process, or "". cues gets the
// lines of cues.go.
func serveBroker(
	ctx context.Context, stop <-chan os.Signal, settings *config.Broker, own *member.Server, registryAddress string, logger *slog.Logger, cues io.Writer,
) error {
	starting, stop, cancel := interruptible(ctx, stop)
	defer cancel()
	running, err := server.StartBroker(starting, settings, logger)
	if err != nil {
		if starting.Err() != nil && ctx.Err() == nil {
			logger.Info("interrupted while starting")
			return nil
		}
		return err
	}
	var whole service = running
	monitoring := web.Monitoring(running, nil)
	if own != nil {
		whole, monitoring = dependOn(running, own), web.Monitoring(running, own)
	}
	whole, registryURL, err := addRegistry(whole, registryAddress, settings, running, logger)
	if err != nil {
		return err
	}
	page := console.Config{Address: settings.HTTPAddress, Ensemble: running.ZooKeeper(), TLS: keysOf(settings), Routes: monitoring}
	if page.SchemaRegistry, err = schemaregistry.New(registryURL, nil); err != nil {
		return errors.Join(err, stopWithin(logger, shutdownBound, whole))
	}
	serving, err := addPage(whole, page, logger)
	if err != nil {
		return err
	}
	role := announceRole(logger, running.Role(), false)
	ready("kafka=%s id=%d cluster=%s data=%s%s%s", addresses(running.Endpoints()), running.ID(), running.ClusterID(), strings.Join(settings.LogDirs, ","),
		registryField(registryURL), role)
	go keepProgramCached(ctx)
	logger.Info(brokerStarted(running.ID()))
	defer cueBroker(cues, running.ID()).Stop()
	return serve(logger, stop, serving)
}

// keysOf returns the keys of the listener on which users log in, or else of another one; nil: none has TLS.
func keysOf(settings *config.Broker) *keystore.TLS {
	for _, protocol := range []string{"SASL_SSL", "SSL"} {
		for _, endpoint := range settings.Listeners {
			if keys, found := settings.TLS[endpoint.Listener]; found && endpoint.Protocol == protocol {
				return &keys.TLS
			}
		}
	}
	return nil
}

func addresses(endpoints []cluster.Endpoint) string {
	texts := make([]string, len(endpoints))
	for i, endpoint := range endpoints {
		texts[i] = endpoint.Address()
	}
	return strings.Join(texts, ",")
}
