package main

import (
	"slices"

	"github.com/spf13/cobra"

	"understudy/internal/tools/cli"
)

const serverGroup = "Run servers:"

// groups are the headings in the list of commands, with the commands below each.
var groups = []struct {
	title string
	names []string
}{
	{serverGroup, []string{"start", "stop", "broker", "coordinator", "registry", "container", "demo"}},
	{"See how a cluster is:", []string{"console", "cluster", "doctor", "explain", "verify"}},
	{"Work with a cluster:", []string{"topic", "partition", "group", "config", "produce", "consume", "tier", "standby", "znode", "roll"}},
	{"Other commands:", []string{"tool", "completion", "help"}},
}

func command() *cobra.Command {
	root := &cobra.Command{
		Use:                   "understudy",
		Short:                 "Apache Kafka 3.9 (ZooKeeper mode) and Apache ZooKeeper 3.9 in one program",
		Version:               version(),
		SilenceUsage:          true,
		SilenceErrors:         true,
		Args:                  cobra.ArbitraryArgs,
		RunE:                  runGroup,
		DisableFlagsInUseLine: true,
	}
	root.AddCommand(startCommand(), stopCommand(), coordinatorCommand(), brokerCommand(), containerCommand(), verifyCommand(), toolCommand(), versionCommand(), fixtureCommand())
	root.AddCommand(cli.StrictFlags(demoCommand(), explainCommand())...)
	root.AddCommand(cli.Commands()...)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, group := range groups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(group.names, cmd.Name()) {
				cmd.GroupID = group.title
			}
		}
	}
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"broker", "coordinator", "cluster"}, cmd.Name()) {
			cmd.Args = onlyCommands
		}
		switch {
		case cmd.GroupID == serverGroup:
			cmd.PreRunE = prepareServers
		case cmd.Name() == "console":
			cmd.PreRun = func(*cobra.Command, []string) { outliveLogReader() }
		case cmd.Name() == "help":
			cmd.RunE = help
		case cmd.HasSubCommands() && !cmd.Runnable():
			cmd.RunE, cmd.DisableFlagsInUseLine = runGroup, true
		}
	}
	root.SetFlagErrorFunc(explainFlagError)
	return root
}

// runGroup runs a command that only has commands below it. Cobra would show the help for a mistyped
// one, too, and report success.
func runGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	return unknownCommand(cmd, args[0])
}

// onlyCommands is cobra.NoArgs with hints, for a command that runs and also has commands below it.
func onlyCommands(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return unknownCommand(cmd, args[0])
}

func help(cmd *cobra.Command, args []string) error {
	about, rest, err := cmd.Root().Find(args)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return unknownCommand(about, rest[0])
	}
	about.InitDefaultHelpFlag()
	about.InitDefaultVersionFlag()
	return about.Help()
}
