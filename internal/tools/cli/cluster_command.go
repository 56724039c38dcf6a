package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/spf13/cobra"
)

func clusterCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use: "cluster", Short: "Show the brokers, what they lead and store, and the coordinators", Args: cobra.NoArgs,
		RunE: t.do(func(ctx context.Context, s *session, _ []string) error { return showCluster(ctx, s) }),
	}
	t.register(cmd)
	cmd.AddCommand(balanceCommand(&t))
	return cmd
}

func showCluster(ctx context.Context, s *session) error {
	state, err := admin.ReadCluster(ctx, s.Client, s.to)
	if err != nil {
		return err
	}
	s.warnHidden(state)
	if err := s.checkActive(ctx); err != nil {
		s.note("WARN: %v", err)
	}
	addresses, versions := []string{}, map[string]string{}
	var rows [][]string
	for _, member := range state.Members {
		addresses = append(addresses, member.Address)
		versions[member.Address] = member.ShownVersion()
		rows = append(rows, []string{member.Address, member.ShownVersion()})
	}
	texts, leader := shownMembers(state.Members)
	s.say("Cluster %s, coordinators: %s\n", state.Metadata.Cluster, cmp.Or(strings.Join(texts, ", "), "unknown"))
	brokers := shownBrokers(state, state.ReadVersions(ctx, s.Client))
	err = s.showBrokers(brokers, struct {
		ID       string            `json:"id"`
		Brokers  []*shownBroker    `json:"brokers"`
		Members  []string          `json:"coordinators"`
		Leader   string            `json:"leadingCoordinator,omitempty"`
		Versions map[string]string `json:"coordinatorVersions"` // by address
	}{state.Metadata.Cluster, brokers, addresses, leader, versions})
	if !s.json && len(rows) > 0 {
		s.say("")
		table(s.out, []string{"COORDINATOR", "VERSION"}, rows)
	}
	return err
}

// shownMembers describes each member, and returns the address of the leader.
func shownMembers(ensemble []admin.MemberState) (texts []string, leader string) {
	for _, member := range ensemble {
		text := member.Address
		switch {
		case !member.Reached:
			text += " (does not answer)"
		case member.Foreign: // its mode is not known
		case !member.Serving:
			text += " (does not serve)"
		case member.Mode == "leader":
			text, leader = text+" (leader)", member.Address
		}
		texts = append(texts, text)
	}
	return texts, leader
}

// bytesText writes a size for people: 1.5 GiB.
func bytesText(bytes int64) string {
	size, unit := float64(bytes), "B"
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size < 1024 {
			break
		}
		size, unit = size/1024, larger
	}
	if unit == "B" || size >= 100 {
		return fmt.Sprintf("%.0f %s", size, unit)
	}
	return fmt.Sprintf("%.1f %s", size, unit)
}
