package main

import (
	"context"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/member"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
	"understudy/internal/process/web"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/console"
)

func coordinatorCommand() *cobra.Command {
	var options configured
	cmd := &cobra.Command{
		Use:   "coordinator --config zoo.cfg",
		Short: "Start a coordinator, a member of an ensemble, with ZooKeeper's zoo.cfg",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withUnitRemedy(runCoordinator(cmd.Context(), options))
		},
	}
	options.register(cmd, "a zoo.cfg, ZooKeeper's own")
	cmd.AddCommand(newEnsembleCommand(), restoreCommand(), cli.TakeoverCommand())
	return cmd
}

func runCoordinator(ctx context.Context, options configured) error {
	stop := prepareToServe()
	logger, err := options.logger()
	if err != nil {
		return err
	}
	settings, warnings, err := config.LoadZoo(options.file, options.overrides, options.strict)
	if err != nil {
		return err
	}
	config.Warn(logger, warnings)
	if err := checkFolders("dataDir", []string{settings.DataDir}, logger); err != nil {
		return err
	}
	if settings.DataLogDir != "" && settings.DataLogDir != settings.DataDir {
		if err := checkFolders("dataLogDir", []string{settings.DataLogDir}, logger); err != nil {
			return err
		}
	}
	return serveMember(ctx, stop, settings, logger, io.Discard)
}

// serveMember runs a member until a signal arrives. cues gets the lines of cues.go.
func serveMember(ctx context.Context, stop <-chan os.Signal, settings *config.Zoo, logger *slog.Logger, cues io.Writer) error {
	starting, stop, cancel := interruptible(ctx, stop)
	defer cancel()
	running, err := member.Start(starting, server.Member(settings, logger))
	if err != nil {
		return err
	}
	var serving service = running
	page := console.Config{
		Address: settings.HTTPAddress, TLS: settings.TLS, Routes: web.Monitoring(nil, running),
		Ensemble: zkclient.Config{Servers: here(running.Addr()), Dial: running.Dial},
		Logins:   console.EnsembleLogins{Required: settings.RequiredSchemes != nil, SuperUsers: settings.SuperUsers, Passwords: settings.Passwords},
	}
	if serving, err = addPage(serving, page, logger); err != nil {
		return err
	}
	if serving, err = addPage(serving, console.Config{Address: settings.MetricsAddress, Routes: web.Monitoring(nil, running)}, logger); err != nil {
		return err
	}
	waiting := time.AfterFunc(majorityWaitMax, func() { reportStarted("serves no clients yet: it waits for the other coordinators") })
	err = running.AwaitServing(starting)
	waiting.Stop()
	if err != nil {
		if starting.Err() == nil {
			return err
		}
	} else {
		ready("zookeeper=%s data=%s id=%d", running.Addr(), settings.DataDir, max(settings.MyID, 1))
		cueMember(cues, running.Addr())
	}
	return serve(logger, stop, serving)
}
