package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func configCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use: "config", Short: "Show and change the settings of topics and brokers while they run",
		Long: `Shows and changes settings while the servers run. RESOURCE is topic/NAME, broker/ID, or brokers for the default of all brokers.`,
	}
	t.register(cmd)
	complete := t.complete(func(ctx context.Context, client *admin.Client) ([]string, error) {
		names, err := topicNames(ctx, client)
		for i := range names {
			names[i] = "topic/" + names[i]
		}
		if err != nil {
			return nil, err
		}
		brokers, err := brokerNames(ctx, client)
		for _, id := range brokers {
			names = append(names, "broker/"+id)
		}
		return append(names, "brokers"), err
	})
	var all, dry bool
	show := &cobra.Command{
		Use: "show RESOURCE", Short: "Show the settings that were made for a resource", Args: cobra.ExactArgs(1), ValidArgsFunction: complete,
		RunE: t.do(func(ctx context.Context, s *session, args []string) error { return showSettings(ctx, s, args[0], all) }),
	}
	show.Flags().BoolVar(&all, "all", false, "show all settings in effect")
	set := &cobra.Command{
		Use: "set RESOURCE KEY=VALUE…", Short: "Change settings", Args: cobra.MinimumNArgs(2), ValidArgsFunction: complete,
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			values, err := parsePairs(args[1:], false) // the wrong one could delete records
			if err != nil {
				return err
			}
			return changeSettings(ctx, s, args[0], values, nil, dry)
		}),
	}
	unset := &cobra.Command{
		Use: "unset RESOURCE KEY…", Short: "Return to the defaults", Args: cobra.MinimumNArgs(2), ValidArgsFunction: complete,
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			return changeSettings(ctx, s, args[0], nil, distinct(args[1:]), dry)
		}),
	}
	for _, change := range []*cobra.Command{set, unset} {
		change.Flags().BoolVar(&dry, "dry-run", false, "only show the values that would be replaced")
	}
	cmd.AddCommand(show, set, unset)
	return cmd
}

func parseResource(text string) (admin.Resource, error) {
	kind, name, found := strings.Cut(text, "/")
	switch {
	case text == "brokers":
		return admin.Resource{Kind: "broker", Name: ""}, nil
	case found && name != "" && (kind == "topic" || kind == "broker"):
		return admin.Resource{Kind: kind, Name: name}, nil
	}
	return admin.Resource{}, fmt.Errorf("%s: write topic/NAME, broker/ID or brokers", text)
}

// describeSettings names the resource in its errors.
func (s *session) describeSettings(ctx context.Context, of admin.Resource, all bool) ([]kadm.Config, error) {
	settings, err := admin.DescribeSettings(ctx, s.Client, of, all)
	switch {
	case err == nil || of.Name == "":
		return settings, err
	case of.Kind == "topic":
		return nil, aboutTopic(of.Name, err)
	}
	if state, unread := admin.ReadTopicMetadata(ctx, s.Client); unread == nil {
		id, wrong := strconv.ParseInt(of.Name, 10, 32)
		if found := state.Replaced(int32(id)); wrong == nil && found != nil {
			return nil, fmt.Errorf("broker %s does not tell its settings. %s", of.Name, found)
		}
		if wrong != nil || !state.Runs(int32(id)) {
			return nil, fmt.Errorf("no broker with the id %s runs", of.Name)
		}
	}
	return nil, fmt.Errorf("broker %s: %w", of.Name, err)
}

// shownSetting is a setting as the command shows it.
type shownSetting struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

func showSettings(ctx context.Context, s *session, name string, all bool) error {
	of, err := parseResource(name)
	if err != nil {
		return err
	}
	settings, err := s.describeSettings(ctx, of, all)
	if err != nil {
		return err
	}
	if all && of.Kind == "topic" {
		s.warnUnequalRetention(ctx, of.Name)
	}
	shown := []shownSetting{}
	var rows [][]string
	for _, setting := range settings {
		value := setting.MaybeValue()
		if setting.Sensitive {
			value = "(hidden)"
		}
		source := strings.ReplaceAll(strings.ToLower(strings.TrimSuffix(setting.Source.String(), "_CONFIG")), "_", " ")
		shown = append(shown, shownSetting{setting.Key, value, source})
		rows = append(rows, []string{setting.Key, source, value})
	}
	if len(rows) == 0 {
		hint := "--all"
		if of.Name == "" {
			hint = "`config show broker/ID --all`"
		}
		s.say("No settings were made for %s. %s shows those in effect.", name, hint)
		if !s.json {
			return nil
		}
	}
	return s.show(shown, "KEY SOURCE VALUE", rows)
}

// changeSettings says first which values it replaces.
func changeSettings(ctx context.Context, s *session, name string, set map[string]string, unset []string, dry bool) error {
	of, err := parseResource(name)
	if err != nil {
		return err
	}
	keys := append(slices.Sorted(maps.Keys(set)), unset...)
	if slices.Contains(keys, "") {
		return errors.New("the name of a setting is empty")
	}
	current, unread := s.describeSettings(ctx, of, true)
	// Not every user who may change settings may see them.
	if unread != nil && (dry || !admin.IsAny(unread, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed)) {
		return unread
	}
	effects := admin.PreviewSettings(ctx, s.Client, of, current, set, unset)
	complete := unread == nil && (of.Name != "" || len(effects.ByBroker) > 0) // the default of all lists only those that are set
	for _, key := range keys {
		_, isSet := set[key]
		// Brokers accept any key for themselves, and the removal of any key.
		if complete && (of.Kind == "broker" || !isSet) && !effects.Knows(of, key) {
			return fmt.Errorf("%s has no setting %s", name, key)
		}
	}
	if err := admin.ValidateSettings(ctx, s.Client, of, set, unset); err != nil {
		return err
	}
	for _, key := range keys {
		_, isSet := set[key]
		s.noteChange(&effects, key, isSet)
	}
	if unread != nil {
		s.note("WARN: this user may not see the values that are replaced")
	}
	if len(effects.Unknown) > 0 {
		s.note("WARN: there is no answer from %s, where the change can have other effects", admin.BrokerList(effects.Unknown))
	}
	for _, loss := range effects.Losses {
		s.note("WARN: %s", loss)
	}
	if dry {
		return s.done(map[string]string{"wouldChange": name}, "Would change the settings of %s.", name)
	}
	if err := admin.AlterSettings(ctx, s.Client, of, set, unset); err != nil {
		return err
	}
	return s.done(map[string]string{"changed": name}, "Changed the settings of %s.", name)
}

// noteChange shows the old and the new value of a setting: for each broker, if they differ.
func (s *session) noteChange(effects *admin.SettingsPreview, key string, isSet bool) {
	describe := func(values *admin.SettingsPreview) string {
		before, after := values.Before[key], values.After[key]
		switch {
		case values.Own[key]:
			return fmt.Sprintf("stays %q, the broker's own value", before)
		case isSet:
			return fmt.Sprintf("from %q to %q", before, after)
		case after == "":
			return fmt.Sprintf("from %q to the default", before)
		}
		return fmt.Sprintf("from %q to the default, %q", before, after)
	}
	if _, known := effects.Before[key]; !known || effects.Sensitive[key] {
		return
	}
	brokers := map[string][]int32{}
	for id, values := range effects.ByBroker {
		text := describe(&values)
		brokers[text] = append(brokers[text], id)
	}
	if len(brokers) < 2 {
		s.note("%s: %s", key, describe(effects))
		return
	}
	for _, text := range slices.Sorted(maps.Keys(brokers)) {
		s.note("%s on %s: %s", key, admin.BrokerList(brokers[text]), text)
	}
}
