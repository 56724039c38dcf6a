package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/member"
	"understudy/internal/process/config"
	"understudy/internal/process/container"
	"understudy/internal/process/server"
)

func containerCommand() *cobra.Command {
	var log logging
	cmd := &cobra.Command{
		Use:   "container [kafka|zookeeper]",
		Short: "Start the servers of a container, with the variables of Apache's images",
		Long: `Starts a broker, a coordinator, or both, as the variables KAFKA_* or ZOO_* say. The container image runs this command:
see docs/containers.md.`,
		Args: cobra.MatchAll(cobra.MaximumNArgs(1), func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && !slices.Contains(cmd.ValidArgs, args[0]) {
				return unknownCommand(cmd, args[0])
			}
			return nil
		}),
		ValidArgs: []string{container.Kafka, container.ZooKeeper},
		RunE: func(cmd *cobra.Command, args []string) error {
			err := runContainer(cmd.Context(), strings.Join(args, ""), log)
			if errors.Is(err, fs.ErrPermission) {
				return fmt.Errorf("%w: this container runs as user %d; if the volume belongs to another one, run it as that user (--user)", err, os.Getuid())
			}
			return err
		},
	}
	log.register(cmd)
	cmd.AddCommand(locateCommand(), shrinkCommand())
	return cmd
}

func runContainer(ctx context.Context, role string, log logging) error {
	stop := prepareToServe()
	logger, err := log.logger()
	if err != nil {
		return err
	}
	limitMemory(os.DirFS("/"))
	environment := variables()
	plan, err := container.Read(role, environment, os.DirFS("/"))
	if err != nil {
		return err
	}
	if !inContainer(runtime.GOOS, os.DirFS("/")) {
		keepLocal(&plan, environment)
	} else {
		writeClientFiles(plan.ClientFiles, logger)
	}
	config.Warn(logger, plan.Warnings)
	var broker *config.Broker
	var member *config.Zoo
	var unused []config.Warning
	if plan.Broker != nil {
		if broker, unused, err = config.ParseBroker(plan.Broker, false); err != nil {
			return err
		}
		broker.InitialUsers = plan.Users
		if broker.ZooKeeperTLS != nil {
			broker.ZooKeeperTLS.Keys.KeyPEM = plan.EnsembleKey
		}
		config.Warn(logger, unused)
		if err := checkContainerRegistry(plan.SchemaRegistry, broker); err != nil {
			return err
		}
	}
	if plan.Member != nil {
		if member, unused, err = config.ParseZoo(plan.Member, false); err != nil {
			return err
		}
		config.Warn(logger, unused)
	}
	switch {
	case member == nil:
		return serveBroker(ctx, stop, broker, nil, plan.SchemaRegistry, logger, os.Stdout)
	case broker == nil:
		return serveMember(ctx, stop, member, logger, os.Stdout)
	}
	return serveBoth(ctx, stop, broker, member, plan.SchemaRegistry, logger)
}

// variables returns the environment of the process.
func variables() map[string]string {
	environment := map[string]string{}
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		environment[name] = value
	}
	return environment
}

// writeClientFiles writes the files that are not mounted. The servers do not need them, and so they
// also run on a read-only file system.
func writeClientFiles(contents map[string]string, logger *slog.Logger) {
	for path, content := range contents {
		if _, err := os.Stat(path); err == nil {
			continue
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			logger.Info("cannot write the settings for the tools in this container", "error", err)
		}
	}
}

// serveBoth runs a member and a broker in this process. The broker stops first, because it
// transfers its leaderships through the ensemble.
func serveBoth(ctx context.Context, stop <-chan os.Signal, settings *config.Broker, zoo *config.Zoo, registryAddress string, logger *slog.Logger) (err error) {
	starting, stop, cancel := interruptible(ctx, stop)
	defer cancel()
	own, err := member.Start(starting, server.Member(zoo, logger))
	if err != nil {
		return err
	}
	defer func() {
		stopping, cancel := context.WithTimeout(context.Background(), shutdownBound)
		defer cancel()
		err = errors.Join(err, own.Stop(stopping))
	}()
	if err := own.AwaitServing(starting); err != nil {
		if starting.Err() != nil && ctx.Err() == nil {
			return nil // interrupted
		}
		return err
	}
	return serveBroker(ctx, stop, settings, own, registryAddress, logger, os.Stdout)
}

// dependent is a broker that cannot continue without the member in its process.
type dependent struct {
	*server.Broker
	own  *member.Server
	done chan struct{}
}

func dependOn(broker *server.Broker, own *member.Server) dependent {
	d := dependent{broker, own, make(chan struct{})}
	go func() {
		select {
		case <-broker.Done():
		case <-own.Done():
		}
		close(d.done)
	}()
	return d
}

func (d dependent) Done() <-chan struct{} { return d.done }

// Err returns the reason after Done is closed.
func (d dependent) Err() error {
	select {
	case <-d.own.Done():
		return d.own.Err()
	default:
		return d.Broker.Err()
	}
}
