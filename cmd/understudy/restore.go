package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/member"
	"understudy/internal/process/config"
)

func restoreCommand() *cobra.Command {
	var options configured
	cmd := &cobra.Command{
		Use:   "restore FILE --config zoo.cfg",
		Short: "Let stopped coordinators begin a new ensemble with a backup",
		Long: `FILE is from "understudy znode backup", or from the admin server of Apache ZooKeeper 3.9.

Stop all members, run this on each with the same FILE, and start them. The files from before are kept in
the folder replaced-TIME.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			settings, _, err := config.LoadZoo(options.file, options.overrides, options.strict)
			if err != nil {
				return err
			}
			backup, err := os.ReadFile(args[0])
			if err != nil {
				return err
			}
			members := firstMembers(settings)
			state, aside, err := member.Restore(settings.DataDir, backup)
			if err != nil {
				return err
			}
			fmt.Printf("%s begins with %d znodes, up to zxid %#x; the files from before are in %s\n", settings.DataDir, state.NodeCount(), int64(state.LastZxid()), aside)
			fmt.Print(members)
			return nil
		},
	}
	options.register(cmd, "the coordinator's zoo.cfg")
	return cmd
}
