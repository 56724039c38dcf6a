package main

import (
	"fmt"
	"os"

	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
)

// toolCommand has a command for each of Apache's tools, and one that creates links with their names.
func toolCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tool",
		Short: "Run Apache's command-line tools: kafka-topics, zkCli and others",
		Long: `Runs one of Apache's command-line tools, with its options and output. "understudy tool link DIRECTORY" makes them
available under their own names.`,
	}
	for _, tool := range tools.All() {
		cmd.AddCommand(&cobra.Command{
			Use: tool.Name, Short: tool.About, DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, args []string) error {
				terminal := tools.Terminal{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Version: version()}
				if status := tool.Run(cmd.Context(), args, terminal); status != 0 {
					return exitStatus(status)
				}
				return nil
			},
		})
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "link DIRECTORY",
		Short: "Create links to this program with the names of the tools",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := os.Executable()
			if err != nil {
				return err
			}
			links, err := tools.Link(args[0], program)
			for _, link := range links {
				fmt.Fprintln(cmd.OutOrStdout(), link)
			}
			return err
		},
	})
	return cmd
}
