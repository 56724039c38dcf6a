package cli

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/zkclient"
)

func znodeCommand() *cobra.Command {
	var t target
	var zookeeper string
	var dry bool
	cmd := &cobra.Command{
		Use: "znode COMMAND PATH…", Short: "Read and change the znodes of the coordinators", Args: cobra.MinimumNArgs(1),
		Long: `Runs one of zkCli's commands, for example ls, get, set, create, delete, deleteall or stat. The options of that command follow
its name: understudy znode ls -R /brokers. The cluster's brokers say where the coordinators are.

"understudy znode backup FILE" saves all znodes of a running ensemble; "understudy coordinator restore" returns to them.`,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return tools.ZnodeCommands(), cobra.ShellCompDirectiveNoFileComp
			}
			paths, err := t.completeZnode(cmd.Context(), zookeeper, prefix)
			if err != nil {
				return nil, cobra.ShellCompDirectiveError
			}
			return inert(paths), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if usage, known := tools.ZnodeUsage(args[0]); known && len(args) == 2 && (args[1] == "--help" || args[1] == "-h") {
				fmt.Fprintf(cmd.OutOrStdout(), "understudy znode %s %s\n\n", args[0], usage)
				return cmd.Help()
			}
			if err := cmp.Or(t.check(), misplaced(args)); err != nil {
				return err
			}
			session, err := t.connectZooKeeper(cmd.Context(), zookeeper)
			if err != nil {
				return err
			}
			defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
			out := &tools.Output{To: cmd.OutOrStdout()}
			call, terminal := tools.ZnodeCall{Words: args, Dry: dry}, tools.Terminal{Out: out, Err: cmd.ErrOrStderr()}
			if t.format != "json" {
				return cmp.Or(call.Run(cmd.Context(), terminal, session), out.Err())
			}
			data, err := call.Data(cmd.Context(), terminal, session)
			if err != nil {
				return err
			}
			return PrintJSON(out, data)
		},
	}
	t.register(cmd)
	cmd.Flags().StringVar(&zookeeper, "zookeeper", "", "the coordinators, HOST:PORT,HOST:PORT/CHROOT; default: those of the cluster")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show what the command would delete or replace")
	cmd.Flags().SetInterspersed(false)
	return cmd
}

// misplaced returns an error for a flag that names the servers after the command, where it would be taken for a
// word of the command, and the command would work on other servers.
func misplaced(args []string) error {
	for i := 2; i+1 < len(args); i++ {
		if flag := args[i]; flag == "--cluster" || flag == "--zookeeper" || flag == "-c" && args[0] != "create" { // create -c makes a container
			return fmt.Errorf("%s belongs before the command: understudy znode %s %s %s", flag, flag, args[i+1], strings.Join(args[:i], " "))
		}
	}
	return nil
}

// connectZooKeeper connects to the ensemble that is named, or to that of the cluster.
func (t *target) connectZooKeeper(ctx context.Context, named string) (*zkclient.Client, error) {
	to, err := admin.ConnectionTo(t.cluster)
	if err != nil {
		return nil, err
	}
	if named != "" {
		to.ZooKeeper["zookeeper.connect"] = named
	}
	ensemble, err := to.FindEnsemble(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	return zkclient.Connect(ctx, ensemble)
}

// completeZnode returns the paths that begin with a prefix, up to the next slash.
func (t *target) completeZnode(ctx context.Context, zookeeper, prefix string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, completionBound)
	defer cancel()
	session, err := t.connectZooKeeper(ctx, zookeeper)
	if err != nil {
		return nil, err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	parent := path.Dir("/" + strings.TrimPrefix(prefix, "/"))
	result := session.Do(ctx, zkclient.Children(parent, false))
	var paths []string
	for _, child := range result.Children {
		if full := path.Join(parent, child); strings.HasPrefix(full, prefix) {
			paths = append(paths, full)
		}
	}
	slices.Sort(paths)
	return paths, result.Err
}
