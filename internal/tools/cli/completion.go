package cli

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"understudy/internal/tools/admin"
)

// completionBound is how long the user waits for names after pressing Tab.
const completionBound = 2 * time.Second

// complete makes the shell complete names of the cluster.
func (t *target) complete(list func(ctx context.Context, client *admin.Client) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		s, err := t.connect(cmd)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		defer s.Close()
		ctx, cancel := context.WithTimeout(cmd.Context(), completionBound)
		defer cancel()
		names, err := list(ctx, s.Client)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) || slices.Contains(args, name) })
		return inert(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFlag makes the shell complete the value of a flag, after a space or an equals sign.
func (t *target) completeFlag(cmd *cobra.Command, flag string, list func(ctx context.Context, client *admin.Client) ([]string, error)) {
	complete := t.complete(list)
	_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, nil, prefix) // an argument with the same name is another kind of thing
	}) // the flag exists
}

func groupNames(ctx context.Context, client *admin.Client) ([]string, error) {
	groups, err := admin.ListGroups(ctx, client)
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = group.Name
	}
	return names, err
}

func topicNames(ctx context.Context, client *admin.Client) ([]string, error) {
	return admin.ListTopics(ctx, client, true)
}

// inert leaves out the names that a shell or a command could take for more than a word. Any client can choose the name
// of a group or a znode. Cobra's scripts put the common beginning of several names on the command line without quotes,
// and evaluate that line at the next Tab.
func inert(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		return name == "" || strings.ContainsAny(name[:1], "-@=") || strings.ContainsFunc(name, func(r rune) bool {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-/:@=+", r)
		})
	})
}
