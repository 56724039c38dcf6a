package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/member"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/process/server"
)

// firstMembers says with which members a new ensemble begins, if there are two lists.
func firstMembers(settings *config.Zoo) string {
	converted := server.Member(settings, nil)
	return converted.FirstMembers(settings.Members)
}

// lastTransaction says how far the state in a directory goes; "" if it has none that can be read.
func lastTransaction(dataDir string) string {
	machine, err := ensemble.ReadState(vfs.OS(), dataDir)
	if err != nil || machine.LastZxid() == 0 {
		return ""
	}
	return fmt.Sprintf("This member's state ends at transaction 0x%016x. A member with a higher number has later writes.\n", int64(machine.LastZxid()))
}

func newEnsembleCommand() *cobra.Command {
	var options configured
	cmd := &cobra.Command{
		Use:   "new-ensemble keep|copy|import|empty --config zoo.cfg",
		Short: "Let stopped coordinators begin a new ensemble with the state of one of them",
		Long: `Prepares the dataDir of a stopped coordinator for a new ensemble, which has an id of its own.

  keep   the ensemble begins with this member's state; it must be a participant
  copy   this member copies the state of the others, and does not begin without it
  import the ensemble begins with the folder import or version-2 in this member's dataDir
  empty  a first start without some listed members, none of which has data; run it on each member that starts

Stop all members. Run it with keep on one member, and with copy on each other one. Then start all of them.

  - Too many members have lost their disks: keep the state of the one that is left. What only the others
    had acknowledged is lost.
  - The coordinators were cloned, or restored from a backup, while the original ones exist: run it on the
    clones, so that the members of the two ensembles refuse each other.
  - The server.N lines have changed: stop the followers first and the leader last, and keep the leader's state.
  - Several servers with data of their own were configured as one ensemble: keep the data that counts.
  - Apache ZooKeeper has run again after understudy: import its data on every member.

The command prints the member's last transaction, and keeps its files in the folder replaced-TIME. To begin with
those after all, copy that folder to import with cp -rL, and run the command with import. Run it with copy on each
other member; where keep has run, first move the folder import away.`,
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"keep", "copy", "import", "empty"},
		RunE: func(_ *cobra.Command, args []string) error {
			settings, err := options.memberToReplace()
			if err != nil {
				return err
			}
			part, converted := member.Part(args[0]), server.Member(settings, nil)
			if err := converted.CheckPart(part); err != nil {
				return err
			}
			members := lastTransaction(settings.DataDir) + firstMembers(settings)
			aside, err := member.BeginAgain(settings.DataDir, part)
			if err != nil {
				return err
			}
			if aside != "" {
				aside = "; the files from before are in " + aside
			}
			fmt.Printf("%s is ready for a new ensemble%s\n%s", settings.DataDir, aside, members)
			if part == member.KeepState {
				fmt.Println("Run new-ensemble copy on every other member of the old ensemble, also on those that leave: " +
					"otherwise they can continue it.")
			}
			return nil
		},
	}
	options.register(cmd, "the coordinator's zoo.cfg")
	return cmd
}
